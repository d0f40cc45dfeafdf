"""Searches a seed that fails with each bug of simtests/bugs and passes without it. Prints a table and a line of JSON.

The seed in seeds.txt runs first. With UPDATE_GOLDENFILES=1, the seeds that were found are written to that file.
"""

import argparse
import json
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hunt import Result, Simulation

BUGS = Path(__file__).resolve().parents[1] / "bugs"
SEEDS_FILE = BUGS / "seeds.txt"
SEEDS_MAX = 500


def search(simulation: Simulation, bug: str, last_seed: int) -> Result | None:
    needs = ",".join(re.findall(r"^Needs: (.+)$", (BUGS / f"{bug}.patch").read_text(), re.MULTILINE))
    for seed in [last_seed, *range(1, SEEDS_MAX + 1)]:
        result = simulation.result(bug, seed, needs="" if seed == last_seed else needs)
        if result and result.invariant and (plain := simulation.result(None, seed)) and not plain.invariant:
            return result
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="has the program, and gets the results")
    parser.add_argument("bugs", nargs="*", type=Path, default=sorted(BUGS.glob("*.patch")), help="only these bugs")
    parser.add_argument("--limit", type=int, required=True, help="start no seed after this many seconds")
    options = parser.parse_intermixed_args()
    bugs = [path.stem for path in options.bugs]
    if unknown := [bug for bug in bugs if not (BUGS / f"{bug}.patch").exists()]:
        parser.error(f"simtests/bugs has no {unknown[0]}.patch")
    simulation = Simulation(options.folder, options.limit)
    last_seeds = {bug: int(seed) for bug, seed in map(str.split, SEEDS_FILE.read_text().splitlines())}
    found = {}
    print(f"{'BUG':32} {'SEED':>5}  INVARIANT")
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = pool.map(lambda bug: search(simulation, bug, last_seeds.get(bug, 1)), bugs)
        for bug, result in zip(bugs, results, strict=True):
            if result:
                found[bug] = result.seed
            print(f"{bug:32} {found.get(bug, '-'):>5}  {result.invariant if result else 'NOT FOUND'}", flush=True)
    seeds = last_seeds | found
    if os.environ.get("UPDATE_GOLDENFILES"):
        SEEDS_FILE.write_text("".join(f"{bug} {seed}\n" for bug, seed in sorted(seeds.items())))
    elif seeds != last_seeds:
        print("To try these seeds first next time, run: make check NAME=sim-bugs UPDATE_GOLDENFILES=1")
    missed = sum(bug not in found for bug in bugs)
    if missed and not simulation.has_time():
        print("The time is up. The same command continues from here.")
    print(json.dumps({"bugs": len(bugs), "missed": missed}, separators=(",", ":")))
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
