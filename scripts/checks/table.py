"""Reads the table of checks in scripts/test.

A row has a name, a time limit in seconds and a command. A heading applies to the rows below it:

    [ci]              the level
    [ci background]   the next checks do not wait for these, which use the CPU time that the others leave
    [all quiet]       these measure times, so they wait for all background checks
    [release worker]  the level, and the part of `make test-release`
"""

import sys
from dataclasses import dataclass

# Each level includes the ones before it.
LEVELS = ("quick", "ci", "all", "release")
DEFAULT_PART = "ci"


@dataclass(frozen=True)
class Heading:
    level: str = LEVELS[0]
    part: str = DEFAULT_PART
    is_background: bool = False
    is_quiet: bool = False

    def is_within(self, level: str) -> bool:
        return LEVELS.index(self.level) <= LEVELS.index(level)


@dataclass(frozen=True)
class Check:
    name: str
    limit_s: int
    command: str
    heading: Heading


def read_heading(line: str) -> Heading:
    level, *words = line.strip("[]").split()
    if level not in LEVELS:
        sys.exit(f"unknown level in {line}; choose from {', '.join(LEVELS)}")
    part = next((word for word in words if word not in ("background", "quiet")), DEFAULT_PART)
    return Heading(level, part, is_background="background" in words, is_quiet="quiet" in words)


def read_table(text: str) -> list[Check]:
    checks: dict[str, Check] = {}
    heading = Heading()
    for line in text.splitlines():
        if line.startswith("["):
            heading = read_heading(line)
        elif line.strip() and not line.startswith("#"):
            name, limit_s, command = line.split(None, 2)
            if name in checks:
                sys.exit(f"two checks have the name {name}; rename one")
            checks[name] = Check(name, int(limit_s), command, heading)
    return list(checks.values())
