"""Reads guards.toml."""

import tomllib
from dataclasses import dataclass
from pathlib import Path

LIST = tomllib.loads(Path(__file__).with_name("guards.toml").read_text())


@dataclass(frozen=True)
class Guard:
    file: str
    # Such as "admit: lacking.is_empty()".
    name: str
    off: str
    case: str | None = None


# The position of a guard is its number as a mutant.
GUARDS = [Guard(file, name, **fields) for file, guards in LIST["guards"].items() for name, fields in guards.items()]
# By file: the conditions and whole functions that guard no effect, each with the reason.
OTHERS: dict[str, dict[str, str]] = LIST["others"]
