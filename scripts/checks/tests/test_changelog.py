"""The check `interfaces` accepts exactly the breaking changes that the newest section of the changelog lists."""

import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "interfaces"))

from changelog import Change, differences, listed_breaks

CHANGELOG = """# Changelog

## 2.0.0

### Breaking changes

| Interface | Removed or changed | Do this |
|---|---|---|
{row}

### Fixed

| flags | `quorate dev` | This is another table. |

## 1.0.0

### Breaking changes

| Interface | Removed or changed | Do this |
|---|---|---|
| make | `week` | It is in an earlier release. |
"""


def errors(row: str, *changes: Change) -> list[str]:
    return differences(list(changes), listed_breaks(CHANGELOG.format(row=row)))


class BreakingChanges(unittest.TestCase):
    def test_a_name_covers_its_changes(self) -> None:
        lost = [Change("make", "lost: bench-idle"), Change("make", "lost: week")]
        self.assertEqual(errors("| make | `bench-*`, `week` | Use `make check`. |", *lost), [])

    def test_other_names_and_interfaces_are_not_covered(self) -> None:
        row = "| openapi | `GET /cluster wanted` | Read `planned`. |"
        listed = Change("openapi", "lost: GET /cluster 200.groups[].wanted: array")
        for other in (
            Change("openapi", "lost: GET /cluster/plan 200.shards[].wanted: array"),
            Change("openapi", "lost: GET /cluster 200.wantedBy: string"),
            Change("http", listed.line),
            Change("make", "lost: week"),
        ):
            self.assertEqual(errors(row, listed, other), [f"not in the changelog: {other.interface} {other.line}"])

    def test_a_listed_name_needs_a_change_and_a_step(self) -> None:
        self.assertEqual(errors("| make | `sim` | Wait. |"), ["in the changelog, but no breaking change: make `sim`"])
        without_step = errors("| make | `sim` | |", Change("make", "lost: sim"))
        self.assertEqual(without_step, ["in the changelog without an upgrade step: make `sim`"])
