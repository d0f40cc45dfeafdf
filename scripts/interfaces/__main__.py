"""Checks that this tree has the interfaces of the last release, except for what the changelog lists.

    python3 scripts/interfaces check BINARY
    python3 scripts/interfaces freeze BINARY SOURCE COMMIT

Each interface is a set of lines, such as `dev --nodes VALUE`. `freeze` writes those of a release, from its binary and
its source folder, to tests/released/COMMIT/interfaces, and deletes those of the release before it. `check` fails if
this tree lacks a released line. New lines pass, except `X requires Y` for a released X: old callers do not send Y.
changelog.py says how to list a wanted change.
"""

import hashlib
import shutil
import sys
from pathlib import Path

import changelog
import command_line
import definitions
import dev_server
import library
import rust_items

ROOT = Path(__file__).resolve().parents[2]
REQUIRES = " requires "

# The lines of each interface, by its name.
Interfaces = dict[str, set[str]]


def describe(binary: Path, source: Path, released_flags: set[str]) -> Interfaces:
    """All interfaces but the library's."""
    return {
        "flags": command_line.flags(binary, released_flags),
        "settings": command_line.settings(binary),
        "chart": definitions.chart(source),
        "peers": definitions.peers(source),
        "make": definitions.make_targets(source),
        **dev_server.describe(binary, source),
    }


def last_release() -> Path:
    folders = list(ROOT.glob("tests/released/*/interfaces"))
    if len(folders) != 1:
        sys.exit("only the last release must have a folder tests/released/COMMIT/interfaces; restore it with git")
    return folders[0]


def freeze(binary: Path, source: Path, commit: str) -> None:
    folder = ROOT / "tests/released" / commit / "interfaces"
    if folder.exists():
        sys.exit(f"{folder} exists, and a release never changes; name the commit of a new release")
    previous = last_release()
    interfaces = describe(binary, source, read_release(previous)["flags"])
    interfaces["library"] = rust_items.Items(library.documentation(ROOT, source)).lines()
    folder.mkdir(parents=True)
    sums = ""
    for name, lines in sorted(interfaces.items()):
        if lines:
            content = "".join(f"{line}\n" for line in sorted(lines)).encode()
            (folder / f"{name}.txt").write_bytes(content)
            sums += f"{hashlib.sha256(content).hexdigest()}  {name}.txt\n"
    (folder / "SHA256SUMS").write_text(sums)
    shutil.rmtree(previous)


def read_release(folder: Path) -> Interfaces:
    interfaces = {}
    for entry in (folder / "SHA256SUMS").read_text().splitlines():
        checksum, name = entry.split()
        content = (folder / name).read_bytes()
        if hashlib.sha256(content).hexdigest() != checksum:
            sys.exit(f"{folder / name} has changed, but a release never does; restore the file with git")
        interfaces[Path(name).stem] = set(content.decode().splitlines())
    return interfaces


def breaking_changes(released: set[str], current: set[str]) -> list[str]:
    lost = [f"lost: {line}" for line in released - current if REQUIRES not in line]
    stricter = [f"new: {line}" for line in current - released if line.partition(REQUIRES)[0] in released]
    return sorted(lost + stricter)


def check(binary: Path) -> None:
    folder = last_release()
    released = read_release(folder)
    current = describe(binary, ROOT, released["flags"])
    current["library"] = library.lines_that_compile(ROOT, released["library"])
    changes = [
        changelog.Change(name, line)
        for name, lines in released.items()
        for line in breaking_changes(lines, current[name])
    ]
    listed = changelog.listed_breaks((ROOT / "CHANGELOG.md").read_text(encoding="utf-8"))
    if errors := changelog.differences(changes, listed):
        fix = "Keep each released name, or list its change in CHANGELOG.md (docs/contributors/formats.md)."
        sys.exit("\n".join([*errors, fix]))
    print(f"This tree has the interfaces of {folder.parent.name}, except for the changelog's breaking changes.")


def main(arguments: list[str]) -> None:
    if len(arguments) == 2 and arguments[0] == "check":
        check(Path(arguments[1]).resolve())
    elif len(arguments) == 4 and arguments[0] == "freeze":
        freeze(Path(arguments[1]).resolve(), Path(arguments[2]).resolve(), arguments[3])
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
