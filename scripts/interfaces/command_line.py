"""Asks a binary for its commands, flags and settings."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

TIMEOUT_S = 120
# In the path of a setting: any element of a list, and any key of a map.
ELEMENT, KEY = "[0]", "NAME"


def run(binary: Path, *arguments: str) -> "subprocess.CompletedProcess[str]":
    """Runs without environment variables, since they could name a server or change settings."""
    return subprocess.run(
        [binary, *arguments], env={}, input="", capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


def flags(binary: Path, released: set[str]) -> set[str]:
    """The help does not show hidden aliases, so this also tries the commands and flags in `released`."""
    lines = set(command_lines(binary, []))
    for line in sorted(released - lines):
        match = re.fullmatch(r"quorate((?: \w[\w-]*)*)( --?[\w-]+)?( VALUE)?", line)
        if not match or "requires" in line.split():
            continue
        command, flag = match[1].split(), match[2]
        if not flag:
            lines.update(command_lines(binary, command))
            continue
        tried = run(binary, *command, flag.strip(), "--help")
        if "a value is required" in tried.stderr if match[3] else tried.returncode == 0:
            lines.add(line)
    return lines


def command_lines(binary: Path, command: list[str]) -> Iterator[str]:
    """The lines of a command and its subcommands."""
    shown = run(binary, *command, "-h")
    if shown.returncode != 0:
        return
    name = " ".join(["quorate", *command])
    yield name
    usage, _, text = shown.stdout.partition("Usage: ")[2].partition("\n\n")
    for flag in re.findall(r" (--[\w-]+)", usage):
        yield f"{name} requires {flag}"
    position = 0
    for entry in re.split(r"\n {2,6}(?=\S)", text)[1:]:
        entry = " ".join(entry.split())
        if option := re.match(r"(?:(-\w), )?(--[\w-]+)( \[?<)?", entry):
            if option[2] == "--help":
                continue
            yield from (f"{name} {flag}{' VALUE' if option[3] else ''}" for flag in option.group(1, 2) if flag)
            yield from value_lines(f"{name} {option[2]}", entry)
        elif entry[0] in "<[":
            position += 1
            yield f"{name} ${position}"
            yield from value_lines(f"{name} ${position}", entry)
            if entry[0] == "<":
                yield f"{name} requires ${position}"
        elif not entry.startswith("help "):
            yield from command_lines(binary, [*command, entry.split()[0]])


def value_lines(name: str, help_text: str) -> Iterator[str]:
    for kind, values in re.findall(r"\[(default|env|possible value)s?: ([^]]*?)=?\]", help_text):
        yield from (f"{name} {kind}: {value}" for value in values.split(", "))


def settings(binary: Path) -> set[str]:
    """`quorate config check` names the expected type, keys or values of a wrong setting. This follows its answers."""
    with tempfile.TemporaryDirectory() as folder:
        return set(setting_lines(binary, Path(folder) / "settings.yaml", []))


def setting_lines(binary: Path, file: Path, path: list[str]) -> Iterator[str]:
    def errors(value: object) -> str:
        for key in reversed(path):
            value = [value] if key == ELEMENT else {key: value}
        file.write_text(json.dumps(value))
        return run(binary, "config", "check", "--config", str(file)).stderr

    def offered(text: str) -> list[str]:
        return re.findall(r"`(\w+)`", "".join(re.findall(r"wrong_name.*?expected (.*)", text)))

    name = ".".join(path).replace(".[", "[") or "(file)"
    yield name
    refused = re.search(r"invalid type: .*?, expected ([^;\n]+)", errors(0.5))
    expected = refused[1] if refused else "accepts a fraction"
    # A section that can also be `none` names no type.
    if not path or expected.startswith("struct ") or (not refused and offered(errors({"wrong_name": 0}))):
        answer = errors({"wrong_name": 0})
        for key in offered(answer):
            yield from setting_lines(binary, file, [*path, key])
            if f"\n{name}.{key}: required".replace("(file).", "") in f"\n{answer}":
                yield f"{name} requires {key}"
    elif expected in ("a sequence", "a map"):
        yield from setting_lines(binary, file, [*path, KEY if expected == "a map" else ELEMENT])
    elif expected == "string or map":
        yield from (f"{name} = {value}" for value in offered(errors("wrong_name")))
    else:
        yield f"{name}: {expected}"
