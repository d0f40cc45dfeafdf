"""Writes one line of Rust for each public item, field, variant, method and trait in rustdoc's JSON of a crate."""

from collections.abc import Iterator
from typing import Any

# Modules of std whose main items need no path.
PRELUDE = ("boxed", "clone", "convert", "default", "marker", "option", "result", "string", "vec")


def tagged(value: Any) -> tuple[str, Any]:
    """The variant of an enum, and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def lifetime(name: Any) -> str:
    """All lifetimes but 'static become one."""
    return "'static" if name == "'static" else "'a"


class Items:
    def __init__(self, crate: Any) -> None:
        self.index = {int(key): item for key, item in crate["index"].items()}
        self.foreign_paths = {int(key): item["path"] for key, item in crate["paths"].items()}
        self.exports = sorted(self.exports_of(crate["root"], ""), key=lambda export: -len(export[1]))
        # The shortest path of each item.
        self.paths = dict(self.exports)
        # The meaning of `Self` in the item that is being written.
        self.self_type = ""

    def exports_of(self, module: int, prefix: str) -> Iterator[tuple[int, str]]:
        for item in (self.index[key] for key in self.index[module]["inner"]["module"]["items"]):
            kind, inner = tagged(item["inner"])
            if kind == "module":
                yield from self.exports_of(item["id"], f"{prefix}{item['name']}::")
            elif kind == "use" and inner["is_glob"]:
                yield from self.exports_of(inner["id"], prefix)
            else:
                named = inner if kind == "use" else item
                yield named["id"], prefix + named["name"]

    def lines(self) -> set[str]:
        lines = {f"use agentprocess::{path};" for _, path in self.exports}
        for key, path in self.paths.items():
            lines.update(self.item_lines(path, self.index[key]))
        return lines

    def item_lines(self, path: str, item: Any) -> Iterator[str]:
        kind, inner = tagged(item["inner"])
        if kind == "function":
            types = [self.type(each) for _, each in inner["sig"]["inputs"]]
            call = f"{path}({', '.join(f'x{n}' for n in range(len(types)))})"
            yield self.function(types, self.type(inner["sig"]["output"] or {"tuple": []}), call, inner["generics"])
        elif kind in ("constant", "assoc_const"):
            yield self.function([], self.type(inner["type"]), path)
        elif kind in ("struct", "enum", "type_alias"):
            self.self_type = path + ("<'a>" if inner["generics"]["params"] else "")
            if kind == "type_alias":
                yield self.function([self.self_type], self.type(inner["type"]), "x0")
            if kind == "struct":
                yield from (self.function([self.self_type], each, f"x0.{name}") for name, each in self.fields(inner))
            for variant in inner.get("variants", []):
                yield from self.variant_lines(path, self.index[variant])
            for block in inner.get("impls", []):
                yield from self.impl_lines(path, self.index[block]["inner"]["impl"])
        else:
            raise NotImplementedError(f"{path}: add items of the kind {kind} here")

    def variant_lines(self, enum: str, variant: Any) -> Iterator[str]:
        path = f"{enum}::{variant['name']}"
        yield self.function([self.self_type], "bool", f"matches!(x0, {path} {{ .. }})")
        for name, field_type in self.fields(variant["inner"]["variant"]):
            body = f"match x0 {{ {path} {{ {name}: y, .. }} => y, _ => loop {{}} }}"
            yield self.function([self.self_type], field_type, body)

    def fields(self, owner: Any) -> Iterator[tuple[str, str]]:
        _, content = tagged(owner["kind"])
        for key in content["fields"] if isinstance(content, dict) else content or []:
            if key is not None:
                yield self.index[key]["name"], self.type(self.index[key]["inner"]["struct_field"])

    def impl_lines(self, path: str, block: Any) -> Iterator[str]:
        if not block["trait"]:
            for item in (self.index[key] for key in block["items"]):
                yield from self.item_lines(f"{path}::{item['name']}", item)
        elif not block["blanket_impl"] and not block["is_negative"]:
            trait = self.path(block["trait"])
            # The other traits that the compiler adds are unstable, or rarely matter.
            if trait in ("Send", "Sync") or not (block["is_synthetic"] or trait == "StructuralPartialEq"):
                yield self.function([self.type(block["for"])], f"impl {trait}", "x0", block["generics"])

    def function(self, inputs: list[str], output: str, body: str, generics: Any = None) -> str:
        parameters = ["'a"]
        for parameter in generics["params"] if generics else []:
            kind, inner = tagged(parameter["kind"])
            if kind == "type" and not inner["is_synthetic"]:
                parameters.append(f"{parameter['name']}: {self.bounds(inner['bounds'])}")
        arguments = ", ".join(f"x{n}: {each}" for n, each in enumerate(inputs))
        return f"fn f<{', '.join(parameters)}>({arguments}) -> {output} {{ {body} }}"

    def type(self, value: Any) -> str:
        kind, inner = tagged(value)
        if kind in ("primitive", "generic"):
            return self.self_type if inner == "Self" else str(inner)
        if kind == "resolved_path":
            return self.path(inner)
        if kind == "borrowed_ref":
            return f"&{lifetime(inner['lifetime'])} {'mut ' if inner['is_mutable'] else ''}{self.type(inner['type'])}"
        if kind == "tuple":
            return f"({', '.join(map(self.type, inner))})"
        if kind == "slice":
            return f"[{self.type(inner)}]"
        if kind == "array":
            return f"[{self.type(inner['type'])}; {inner['len']}]"
        if kind == "impl_trait":
            return f"impl {self.bounds(inner)}"
        if kind == "function_pointer":
            inputs = ", ".join(self.type(each) for _, each in inner["sig"]["inputs"])
            # Without a name, a lifetime means that the function accepts every one.
            return f"fn({inputs}) -> {self.type(inner['sig']['output'] or {'tuple': []})}".replace("&'a ", "&")
        raise NotImplementedError(f"add types of the kind {kind} here")

    def bounds(self, bounds: Any) -> str:
        return " + ".join(self.path(bound["trait_bound"]["trait"]) for bound in bounds if "trait_bound" in bound)

    def path(self, path: Any) -> str:
        name = self.paths.get(path["id"]) or self.foreign_name(path["id"])
        if not path["args"]:
            return name
        given = path["args"]["angle_bracketed"]
        arguments = [self.type(arg["type"]) if "type" in arg else lifetime(arg["lifetime"]) for arg in given["args"]]
        for each in given["constraints"]:
            arguments.append(f"{each['name']} = {self.type(each['binding']['equality']['type'])}")
        return f"{name}<{', '.join(arguments)}>" if arguments else name

    def foreign_name(self, key: int) -> str:
        """rustdoc names the module that defines an item, which is often private."""
        path: list[str] = self.foreign_paths[key]
        if path[0] not in ("std", "core", "alloc"):
            return f"{path[0].removesuffix('_core')}::{path[-1]}"
        return path[-1] if path[1] in PRELUDE else f"std::{path[1]}::{path[-1]}"
