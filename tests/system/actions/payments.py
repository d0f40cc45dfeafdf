"""What the proofs of refunds know of a run and its payments."""

from dataclasses import dataclass, field
from decimal import Decimal

import pages
from support.client import Json

THRESHOLD = 100

# The tool, the order, the account and the amount.
Payment = tuple[str, str, str, Decimal]


@dataclass
class Run:
    number: int
    id: str
    # The highest threshold while it was open.
    threshold: int = THRESHOLD
    # By approval: what the page showed on which somebody last chose to approve.
    shown: dict[str, list[Payment]] = field(default_factory=dict)
    rejected: set[str] = field(default_factory=set)
    escalated_at: dict[str, float] = field(default_factory=dict)
    returns: int = 0
    view: Json = field(default_factory=dict)


def from_page(actions: list[pages.Shown]) -> list[Payment]:
    assert all(values.keys() == {"/order", "/account", "/amount"} for _, values in actions), actions
    digits = str.maketrans({"€": "", ",": "", "\N{MINUS SIGN}": "-"})
    return [(tool, it["/order"], it["/account"], Decimal(it["/amount"].translate(digits))) for tool, it in actions]
