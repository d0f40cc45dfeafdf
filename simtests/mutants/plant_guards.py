"""Gives each guard of guards.toml a switch in a copy of the repository.

Fails if the list lacks a condition of the repository, so that no new guard stays untested.
"""

import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import tree_sitter_rust  # type: ignore[import-not-found]
from guard_list import GUARDS, OTHERS, Guard
from plant import HERE, PROBE, Mutant, is_condition, text
from tree_sitter import Language, Node, Parser  # type: ignore[import-not-found]

SHARD = Path("statemachine/src/shard")
OF_DIRECT_CALLS = ["admit/direct", "announced", "call_state", "calls", "identity", "repeats", "tiers"]
SOURCES = [
    "tools/**/*.rs",
    *(f"effects/{name}.rs" for name in OF_DIRECT_CALLS),
    "../replay/backfill.rs",
    "run/facts.rs",
    "run/gates.rs",
    "blocking.rs",
    "command/take_step.rs",
]
TAKES_PREDICATE = re.compile(r"\.(filter|r?find|any|all|is_some_and|is_none_or)$")


def descendants(parent: Node) -> Iterator[Node]:
    for node in parent.named_children:
        if not node.is_extra and node.type != "token_tree":
            yield node
            yield from descendants(node)


def decides(node: Node) -> bool:
    """Whether it is a condition, the body of a predicate, or the receiver of `then`."""
    parent = node.parent
    if parent.type == "closure_expression" and node == parent.child_by_field_name("body"):
        arguments = parent.parent
        if arguments.named_child_count == 1 and TAKES_PREDICATE.search(text(arguments.prev_named_sibling)):
            return True
    if parent.type == "field_expression" and node == parent.child_by_field_name("value"):
        return text(parent.child_by_field_name("field")) in ("then", "then_some")
    return is_condition(node)


def expressions(file: Path) -> dict[str, Node]:
    """By name. The second expression with the same text in a function ends with " #2"."""
    root = Parser(Language(tree_sitter_rust.language())).parse(file.read_bytes()).root_node
    found = {}
    seen: Counter[str] = Counter()
    for function in (node for node in descendants(root) if node.type == "function_item"):
        for node in descendants(function):
            if node.type.endswith(("_expression", "boolean_literal")) or decides(node):
                name = f"{text(function.child_by_field_name('name'))}: {text(node)}"
                seen[name] += 1
                found[name + (f" #{seen[name]}" if seen[name] > 1 else "")] = node
    return found


def list_issues(shard: Path) -> Iterator[str]:
    for path in sorted(path for pattern in SOURCES for path in shard.glob(pattern)):
        file = path.relative_to(shard).as_posix()
        found = expressions(path)
        listed = {guard.name for guard in GUARDS if guard.file == file} | OTHERS.get(file, {}).keys()
        for name in sorted(listed - found.keys() - {name.partition(":")[0] for name in found}):
            yield f"{file} no longer has '{name}'"
        for name, node in found.items():
            is_smallest = decides(node) and not any(map(decides, descendants(node)))
            if is_smallest and listed.isdisjoint([name, name.partition(":")[0]]):
                yield f"add '{name}' to the guards of {file}, or to its others"


def switch(tree: Path, guard: Guard) -> Mutant:
    file = SHARD / guard.file
    node = expressions(tree / file)[guard.name]
    if node.type == "parenthesized_expression":
        node = node.named_children[0]
    line = (tree / file).read_bytes().count(b"\n", 0, node.start_byte) + 1
    wrapper = (PROBE + "::replace({}, ", f", |{'it' if guard.off.startswith('it.') else '_'}| {guard.off})")
    return Mutant(guard.name, file, line, node.start_byte, node.end_byte, wrapper)


def check_list() -> None:
    if issues := list(list_issues(HERE.parent.parent / SHARD)):
        sys.exit("\n".join(f"simtests/mutants/guards.toml: {issue}" for issue in issues))


if __name__ == "__main__":
    check_list()
