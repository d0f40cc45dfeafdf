"""Finds the possible mutants, and plants some in a copy of the repository.

A mutant makes one condition always true or always false, or leaves out one statement. Its name has no line number,
and its rank in a draw is a hash of its name. So an edit elsewhere changes neither.
"""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import tree_sitter_rust  # type: ignore[import-not-found]
from tree_sitter import Language, Node, Parser  # type: ignore[import-not-found]

HERE = Path(__file__).parent
# The code from which one draw takes its mutants.
SUBJECTS = {
    "cluster": [
        "node/raft/src/**/*.rs",
        "node/cluster/src/**/*.rs",
        "statemachine/src/shard/request_ids/*.rs",
        "node/service/src/api/calls/write.rs",
        "node/service/src/jobs/homes.rs",
    ],
    "effects": [
        f"statemachine/src/shard/{folder}/**/*.rs"
        for folder in ("actions", "effects", "limits", "questions", "pauses", "restored")
    ],
}
# Tests, their stand-in for Raft, and the migration of a release that the simulation does not run.
EXCLUDED = re.compile(r"/tests/|tests\.rs$|/memory\.rs$|/format1/")
COMPARISONS = {"==", "!=", "<", "<=", ">", ">="}
CALLS = {"call_expression", "await_expression", "try_expression"}
STATEMENTS = CALLS | {"assignment_expression", "compound_assignment_expr"}
PROBE = "quorate_statemachine::mutant"
# What goes before and after the code.
WRAPPERS = {
    "true": (PROBE + "::condition({}, true, ", ")"),
    "false": (PROBE + "::condition({}, false, ", ")"),
    "skip": ("if " + PROBE + "::executes({}) {{ ", " }"),
}
NAME_CODE_CHARS = 70
MUTANTS_MAX = 1000


@dataclass(frozen=True)
class Mutant:
    name: str
    file: Path
    line: int
    start: int
    end: int
    # The code that goes before and after it. `{}` in the first stands for the number of the mutant.
    wrapper: tuple[str, str]


def text(node: Node | None) -> str:
    return " ".join(node.text.decode().split()) if node and node.text else ""


def is_condition(node: Node) -> bool:
    parent = node.parent
    if node.type in ("let_condition", "let_chain", "parenthesized_expression") or node.is_extra:
        return False
    return bool(
        node == parent.child_by_field_name("condition")
        or parent.type == "let_chain"
        or text(parent.child_by_field_name("operator")) in ("&&", "||")
        or (node.type == "binary_expression" and text(node.child_by_field_name("operator")) in COMPARISONS)
    )


def is_statement(node: Node, function: Node) -> bool:
    if node.type != "expression_statement" or node.children[0].type not in STATEMENTS:
        return False
    # The code would not compile without the end of a borrow, or without the first value of a variable.
    variable = re.escape(text(node.children[0].child_by_field_name("left")))
    is_first_value = re.search(rf"\blet (mut )?{variable}(:[^=;]*)?;", text(function))
    return not (re.fullmatch(r"drop\(\w+\);", text(node)) or is_first_value)


def find_changes(parent: Node, function: Node | None = None) -> Iterator[tuple[Node, Node, str]]:
    """Yields each possible change below `parent`, with its function and its code."""
    is_test = False
    for node in parent.named_children:
        if node.type == "attribute_item" or node.is_extra:
            is_test |= text(node) == "#[cfg(test)]"
            continue
        is_const = node.type == "const_item" or re.match(r"(pub\S* )?const fn ", text(node))
        if not is_test and not is_const:
            if function and is_condition(node):
                yield from ((function, node, change) for change in ("true", "false"))
            if function and is_statement(node, function):
                yield function, node, "skip"
            yield from find_changes(node, node if node.type == "function_item" else function)
        is_test = False


def find_mutants(tree: Path, subject: str) -> Iterator[Mutant]:
    parser = Parser(Language(tree_sitter_rust.language()))
    seen: Counter[str] = Counter()
    for file in sorted({file.relative_to(tree) for pattern in SUBJECTS[subject] for file in tree.glob(pattern)}):
        if EXCLUDED.search(file.as_posix()):
            continue
        for function, node, change in find_changes(parser.parse((tree / file).read_bytes()).root_node):
            code = text(node)[:NAME_CODE_CHARS].rstrip().replace("'", "")
            name = f"{file} {text(function.child_by_field_name('name'))} {change}: {code}"
            seen[name] += 1
            name += f" #{seen[name]}" if seen[name] > 1 else ""
            line = (tree / file).read_bytes().count(b"\n", 0, node.start_byte) + 1
            yield Mutant(name, file, line, node.start_byte, node.end_byte, WRAPPERS[change])


def plant(tree: Path, mutants: list[Mutant]) -> None:
    for file in {mutant.file for mutant in mutants}:
        insertions = []
        for number, mutant in enumerate(mutants):
            if mutant.file == file:
                # At one place, inner mutants end first and outer ones start first.
                before, after = mutant.wrapper
                insertions.append(((mutant.start, 1, -mutant.end, number), before.format(number)))
                insertions.append(((mutant.end, 0, -mutant.start, -number), after))
        source = (tree / file).read_bytes()
        for (at, *_), code in sorted(insertions, reverse=True):
            source = source[:at] + code.encode() + source[at:]
        (tree / file).write_bytes(source)
    (tree / "statemachine/src/mutant.rs").write_text((HERE / "probe.rs").read_text())
    with (tree / "statemachine/src/lib.rs").open("a") as library:
        library.write("extern crate self as quorate_statemachine;\npub mod mutant;\n")
