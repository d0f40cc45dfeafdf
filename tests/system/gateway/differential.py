"""Plays seeded plans directly and through two gateways, and compares each answer and the state after each round.

    differential.py BINARY [--rounds N] [--mongodb] [SEED...]

With an odd seed, the servers are marked as stateless. With an even one, each agent has its own sessions.
"""

import argparse
import json
import re
import signal
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path

from gateway import Answer
from held_workday import HeldWorkday
from mongo import start_mongodb
from support.bed import Bed
from workday import FOLDER, Call, plan
from workplace import Postgres, StdioClient, Workplace, start_postgres

LEASE_S = 30
# The server of MongoDB makes one for each answer.
RANDOM_TAG = re.compile(r"untrusted-user-data-[0-9a-f-]{36}")
MUST_OCCUR = ["failed writes", "retries", "calls with quorate_again", "approved singly", "approved together"]
# Enough for both ways to approve. Each kind of job and of restart needs three.
ROUNDS_MIN = 2


def comparable(answer: Answer, workplace: Workplace) -> str:
    """Keeps the order of keys and the digits of numbers. Only the fields of a block have no order."""
    blocks = [sorted(block.items()) for block in answer.result["content"]]
    structured = answer.result.get("structuredContent")
    # A deferred error without structured content gets the call's id and state there.
    if answer.held and structured and structured.get("id") == answer.held["id"]:
        structured = None
    text = repr([answer.is_error, blocks, structured])
    return RANDOM_TAG.sub("tag", text).replace(str(workplace.folder), FOLDER)


def expect_same(what: Call | str, direct: str, held: str) -> None:
    assert direct == held, f"{what}\n  directly: {direct}\n  through the gateways: {held}"


def play(binary: Path, folder: Path, postgres: Postgres, seed: int, options: argparse.Namespace) -> Counter[str]:
    with ExitStack() as stack:
        direct, held = (
            Workplace(folder / name, postgres, stack.enter_context(start_mongodb()) if options.mongodb else None)
            for name in [f"direct_{seed}", f"held_{seed}"]
        )
        clients = {
            name: stack.enter_context(closing(StdioClient(entry, folder / "direct.log")))
            for name, entry in direct.servers().items()
        }
        bed = Bed(binary, folder, 1, LEASE_S)
        bed.cluster.set(shards=2)
        stack.enter_context(bed).cluster.wait_until_ready()
        day = HeldWorkday(bed, held, seed, has_sessions=seed % 2 == 0)
        for planned in plan(seed, options.rounds, has_mongodb=options.mongodb):
            answers = day.write(planned.writes)
            day.counts["failed writes"] += sum(answer.is_error for answer in answers)
            answers += map(day.call, planned.reads)
            for call, answer in zip(planned.writes + planned.reads, answers, strict=True):
                params = {"name": call.tool, "arguments": call.arguments_in(direct.folder)}
                expected = Answer(clients[call.server].request("tools/call", params))
                expect_same(call, comparable(expected, direct), comparable(answer, held))
            day.counts["equal answers"] += len(answers)
            held_state = held.state()
            for name, value in direct.state().items():
                expect_same(name, value, held_state[name])
        for gateway in day.gateways:
            gateway.stop()
    final = held.state()
    assert final["ada_archive"] and len(final["ada's commits"].split()) > 1, f"the servers have not worked: {final}"
    return day.counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("seeds", type=int, nargs="*", default=[1, 2])
    parser.add_argument("--rounds", type=int, default=8)
    parser.add_argument("--mongodb", action="store_true")
    options = parser.parse_intermixed_args()
    if options.rounds < ROUNDS_MIN:
        parser.error(f"--rounds must be at least {ROUNDS_MIN}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with start_postgres() as postgres:
        for seed in options.seeds:
            with tempfile.TemporaryDirectory(prefix="quorate-differential-") as name:
                try:
                    counts = play(options.binary.resolve(), Path(name).resolve(), postgres, seed, options)
                except Exception:
                    for log in Path(name).glob("*.log"):
                        print(f"Seed {seed}, the end of {log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
                    raise
            print(json.dumps({"seed": seed, **counts}), flush=True)
            assert all(counts[event] for event in MUST_OCCUR), f"each of these must occur: {MUST_OCCUR}"
            assert seed % 2 == 0 or counts["confirmed at another destination"], "no destination has changed"


if __name__ == "__main__":
    main()
