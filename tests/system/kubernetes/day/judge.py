"""Judges a day from a folder with the database's rows, the pages that Fin saw, the alerts and the signed log.

It asks no server, and does not know what agents have asked for.
"""

import csv
import json
import re
import subprocess
from collections import Counter
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Any

DATABASE = "refunds.csv"
PAGES = "pages.jsonl"
ALERTS = "alerts.jsonl"
LOG = "log.jsonl"
KEY = "cluster.pem"

ORDER = re.compile(r"\bA-\d+")
AMOUNT = re.compile(r"^Amount\b\D*([\d.]+)", re.MULTILINE | re.IGNORECASE)
ALERT_OF_FAULT = {
    "power": "QuorateNodeDown",
    "volume": "QuorateNodeDown",
    "store": "QuorateAnnouncementsFail",
    "namespace": "QuorateDown",
    "restore": "QuorateClusterHeld",
}


class Rule(Enum):
    ONE_EFFECT = "Each approved call has exactly one effect."
    NO_OTHER_EFFECT = "No other call has any."
    ALERT = "Each fault raises its alert."
    AUDIT = "`verify` and `reconcile` exit with 0."


@dataclass
class Violation:
    rule: Rule
    subject: str


def record(file: Path, **fields: object) -> None:
    with file.open("a") as lines:
        print(json.dumps(fields), file=lines)


def read_lines(file: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in file.read_text().splitlines()] if file.exists() else []


def effects(folder: Path) -> Counter[tuple[str, Decimal]]:
    rows = csv.DictReader((folder / DATABASE).read_text().splitlines())
    return Counter((row["reference"], Decimal(row["amount"])) for row in rows)


def judge(folder: Path, program: Path) -> list[Violation]:
    texts = [page["text"] for page in read_lines(folder / PAGES) if page["decision"] == "approved"]
    # A restore can lose an approval, and ask for it again.
    approved = {(ORDER.findall(text)[0], Decimal(AMOUNT.findall(text)[0])) for text in texts}
    assert approved, "nothing was approved"
    made = effects(folder)
    found = [Violation(Rule.ONE_EFFECT, order) for order, amount in approved if made[order, amount] != 1]
    found += [Violation(Rule.NO_OTHER_EFFECT, order) for order, _ in made.keys() - approved]
    for alerts in read_lines(folder / ALERTS):
        if ALERT_OF_FAULT[alerts["fault"]] not in set(alerts["during"]) - set(alerts["before"]):
            found.append(Violation(Rule.ALERT, alerts["fault"]))
    for arguments in [["verify", LOG, "--rules"], ["reconcile", LOG, DATABASE, "--currency=EUR"]]:
        if subprocess.call([program, "audit", *arguments, "--key", KEY], cwd=folder, timeout=300) != 0:
            found.append(Violation(Rule.AUDIT, arguments[0]))
    return found
