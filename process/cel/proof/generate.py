"""Generates workflow documents: a valid one of each kind, and then random changes of fields, graphs and nesting."""

import copy
import json
import random
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# A valid step of each kind.
STEPS: Json = json.loads(Path(__file__).with_name("steps.json").read_text())
# Right and wrong values by the names of fields. Those of "*" are for every field.
VALUES: Json = json.loads(Path(__file__).with_name("values.json").read_text())


def step(kind: str, **fields: Any) -> Json:
    return {"kind": kind, **copy.deepcopy(STEPS[kind]), **fields}


class Generator:
    def __init__(self, schema: Json, seed: int) -> None:
        """The kinds and fields come from agentd's `schema`, so that one that the validator lacks is a difference."""
        self.kinds: Json = schema["$defs"]["kinds"]
        self.common = list(schema["$defs"]["step"]["properties"])
        self.top_level = list(schema["properties"])
        self.random = random.Random(seed)

    def document(self, number: int) -> Json:
        kind = list(self.kinds)[number % len(self.kinds)]
        subject = step(kind) if self.kinds[kind]["start"] else step(kind, depends_on=["go"])
        steps = {"go": step("manual"), "x": subject, "end": step("finish", depends_on=["x"])}
        document: Json = {"name": "w", "steps": steps}
        if number < len(self.kinds):
            return document
        match self.random.choices(["own", "common", "top", "graph", "nest"], [10, 3, 2, 4, 2])[0]:
            case "own":
                for _ in range(self.random.randint(1, 2)):
                    self.change(subject, self.kinds[kind]["fields"] or self.common)
            case "common":
                self.change(subject, [*self.common, "colour"])
            case "top":
                self.change(document, [*self.top_level, "colour"])
            case "graph":
                self.add_steps(steps)
                if self.random.random() < 0.2:
                    self.change(document, ["state"])
            case _:
                steps["x"] = {**self.nest(step(kind)), "depends_on": ["go"]}
        return document

    def change(self, mapping: Json, fields: list[str]) -> None:
        field = self.random.choice(fields)
        fitting = [value for names, values in VALUES.items() if field in names.split() for value in values]
        if field in mapping and self.random.random() < 0.25:
            del mapping[field]
        else:
            mapping[field] = self.random.choice(fitting if fitting and self.random.random() < 0.7 else VALUES["*"])

    def add_steps(self, steps: Json) -> None:
        pick = self.random.choice
        new = [f"s{number}" for number in range(self.random.randint(2, 5))]
        for name in new:
            write = step(pick(["assign", "transform"]), writes="v", mode=pick(["overwrite", "overwrite", "append"]))
            others = [
                step("switch", cases={"a": pick(new)}, default=pick(new)),
                step("wait", on_timeout=pick(new)),
                step("noop", on_error=f"goto:{pick(new)}"),
            ]
            earlier = [pick(list(steps)) for _ in range(self.random.randint(1, 2))]
            depends_on = earlier if self.random.random() < 0.88 else pick([[], [pick(new)], [*earlier, "ghost"]])
            steps[name] = {**pick([write, write, *others]), "depends_on": depends_on}

    def nest(self, inner: Json) -> Json:
        for _ in range(self.random.randint(1, 5)):
            kind = self.random.choice(["foreach", "batch", "iterate", "subgraph", "parallel", "race"])
            body = {"steps": {"inner": inner}}
            if self.random.random() < 0.2:
                self.add_steps(body["steps"])
            inner = step(kind, body=body) if "body" in STEPS[kind] else step(kind, branches={"only": body})
        return inner
