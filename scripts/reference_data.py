"""Finds the outside data that some tests compare with. tests/README.md lists the files."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
VARIABLE = "QUORATE_REFERENCE_DATA"


def find_or_skip(name: str) -> Path | None:
    """Returns the path of a file or folder of the reference data. Without it, the calling check counts as skipped."""
    folder = os.environ.get(VARIABLE)
    if folder and (path := ROOT / folder / name).exists():
        return path
    print(f"skipped: {VARIABLE} names no folder that has {name}")
    return None
