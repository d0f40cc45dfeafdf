"""Reads from the HTML of a page what approving does, as a person does: from the visible text."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from html.parser import HTMLParser

from support.sign_in import Browser

# The tool, and the visible value of each argument by its JSON pointer.
Shown = tuple[str, dict[str, str]]
Form = list[tuple[str, str]]

VOID = {"br", "hr", "img", "input", "link", "meta", "wbr"}


def unquoted(value: str) -> str:
    """A page shows a text in quotation marks."""
    return value[1:-1] if value.startswith("“") and value.endswith("”") else value


@dataclass
class Element:
    tag: str
    attributes: dict[str, str]
    children: list["Element | str"] = field(default_factory=list)

    def find(self, tag: str = "", having: str = "", of_class: str = "") -> Iterator["Element"]:
        """Leaves out hidden elements."""
        for child in self.children:
            if isinstance(child, Element) and "hidden" not in child.attributes:
                has_class = of_class in ["", *child.attributes.get("class", "").split()]
                if tag in ("", child.tag) and having in ["", *child.attributes] and has_class:
                    yield child
                yield from child.find(tag, having, of_class)

    def text(self) -> str:
        """With each long value unfolded, and without the words that a rework has removed."""
        is_hidden = "hidden" in self.attributes or "off-screen" in self.attributes.get("class", "")
        parts = (child if isinstance(child, str) else child.text() for child in self.children)
        return "" if is_hidden or self.tag in ("summary", "del") else "".join(parts)

    def numbered_actions(self) -> list[tuple[str, Shown]]:
        def shown(action: Element) -> Shown:
            rows = action.find(having="data-pointer")
            values = {row.attributes["data-pointer"]: unquoted(next(row.find(of_class="shown")).text()) for row in rows}
            return action.attributes["data-tool"], values

        found = (action for box in self.find(of_class="allows") for action in box.find(having="data-action"))
        return [(action.attributes["data-action"], shown(action)) for action in found]

    def actions(self) -> list[Shown]:
        return [shown for _, shown in self.numbered_actions()]

    def fields(self, kind: str = "hidden") -> Form:
        inputs = (it.attributes for it in self.find("input", having="name"))
        return [(it["name"], it["value"]) for it in inputs if it.get("type") == kind]


class Parser(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.open = [Element("", {})]

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        element = Element(tag, {name: value or "" for name, value in attrs})
        self.open[-1].children.append(element)
        if tag not in VOID:
            self.open.append(element)

    def handle_endtag(self, tag: str) -> None:
        if self.open[-1].tag == tag:
            self.open.pop()

    def handle_data(self, data: str) -> None:
        self.open[-1].children.append(data)


def read_form(browser: Browser, path: str, of_class: str) -> Element | None:
    parser = Parser()
    parser.feed(browser.send(path)[1])
    return next(parser.open[0].find("form", of_class=of_class), None)


def read_item(browser: Browser, run: str, item: str) -> Element | None:
    """`None` unless this person can decide the item."""
    return read_form(browser, f"/runs/{run}/items/{item}", "decide")


def submit(browser: Browser, form: Element, fields: Form) -> int:
    """Returns the status."""
    return browser.send(form.attributes["action"], [*form.fields(), *fields])[0].status


def decide(browser: Browser, form: Element, decision: str) -> None:
    """The note of an approval would become a part of a gateway's answer."""
    submit(browser, form, [("decision", decision), ("note", "" if decision == "approved" else "Seen.")])
