"""Compares the breaking changes of this tree with those that the changelog lists.

The newest section of the changelog has them in a table below `### Breaking changes`:

    | Interface | Removed or changed | Do this |
    |---|---|---|
    | openapi | `GET /admin/v1/cluster asked` | Read `answeredBy`. |

The first column names files of the baseline. Each name in the second column covers the changes of these interfaces
that have its words in the same order. `*` stands for the rest of a word.
"""

import re
from dataclasses import dataclass

HEADING = "### Breaking changes"


@dataclass(frozen=True)
class Change:
    interface: str
    line: str


@dataclass(frozen=True)
class ListedBreak:
    interface: str
    name: str
    upgrade_step: str

    def covers(self, change: Change) -> bool:
        words = [re.escape(word).replace(r"\*", r"[\w-]*") for word in self.name.split()]
        pattern = ".*".join(rf"(?<![\w/-]){word}(?![\w/-])" for word in words)
        return change.interface == self.interface and re.search(pattern, change.line) is not None


def listed_breaks(changelog: str) -> list[ListedBreak]:
    newest = changelog.split("\n## ")[1]
    section = newest.partition(HEADING)[2].partition("\n#")[0]
    rows = [line.strip("|").split("|") for line in section.splitlines() if line.startswith("| ")]
    return [
        ListedBreak(interface.strip(), name, step.strip())
        for interfaces, names, step in rows[1:]
        for interface in interfaces.split(",")
        for name in re.findall(r"`([^`]+)`", names)
    ]


def differences(changes: list[Change], listed: list[ListedBreak]) -> list[str]:
    """Each change must be listed with its upgrade step, and each listed name must have a change."""
    errors = [
        f"not in the changelog: {change.interface} {change.line}"
        for change in changes
        if not any(entry.covers(change) for entry in listed)
    ]
    for entry in listed:
        if not any(entry.covers(change) for change in changes):
            errors.append(f"in the changelog, but no breaking change: {entry.interface} `{entry.name}`")
        if not entry.upgrade_step:
            errors.append(f"in the changelog without an upgrade step: {entry.interface} `{entry.name}`")
    return errors
