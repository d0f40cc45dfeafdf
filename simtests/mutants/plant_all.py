"""Plants the chosen bugs, the switches of the guards and the drawn mutants in a copy of the repository.

One build then serves all three. A bug acts only if the variable BUG has its name, and a guard or a mutant only if
MUTANT has its number. The guards have the first numbers. Prints the draw as JSON.
"""

import argparse
import hashlib
import json
import subprocess
import sys
import tomllib
from pathlib import Path

from guard_list import GUARDS
from plant import HERE, MUTANTS_MAX, SUBJECTS, find_mutants, plant
from plant_guards import check_list, switch

ROOT = HERE.resolve().parents[1]
BUG_SWITCH = """pub fn planted(bug: &str) -> bool {
    static BUG: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| std::env::var("BUG").unwrap_or_default());
    *BUG == bug
}
"""


def plant_bugs(tree: Path) -> None:
    for patch in sorted(ROOT.glob("simtests/bugs/*.patch")):
        subprocess.run(["git", "apply", patch], cwd=tree, check=True, timeout=60)
    with (tree / "proto/src/lib.rs").open("a") as library:
        library.write(BUG_SWITCH)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tree", type=Path, help="the copy to change")
    parser.add_argument("--draw", type=int, required=True, help="the seed of the draw")
    parser.add_argument("--mutants", type=int, required=True, help="how many to draw")
    parser.add_argument("--subject", choices=SUBJECTS, required=True, help="the code to draw from")
    options = parser.parse_args()
    if not 1 <= options.mutants <= MUTANTS_MAX - len(GUARDS):
        parser.error(f"--mutants must be from 1 to {MUTANTS_MAX - len(GUARDS)}")
    check_list()
    lines = {mutant.name: mutant.line for mutant in find_mutants(options.tree, options.subject)}
    reasons = tomllib.loads((HERE / "survivors.toml").read_text())[options.subject]
    for name in sorted(reasons.keys() - lines.keys()):
        print(f"survivors.toml: delete or correct this name, since its code has changed: {name}", file=sys.stderr)

    plant_bugs(options.tree)
    # The code that the bugs add is no part of the product.
    possible = [mutant for mutant in find_mutants(options.tree, options.subject) if mutant.name in lines]
    possible.sort(key=lambda mutant: hashlib.sha256(f"{options.draw} {mutant.name}".encode()).digest())
    drawn = possible[: options.mutants]
    plant(options.tree, [switch(options.tree, guard) for guard in GUARDS] + drawn)
    mutants = [
        {"number": number, "name": mutant.name, "line": lines[mutant.name], "reason": reasons.get(mutant.name)}
        for number, mutant in enumerate(drawn, start=len(GUARDS))
    ]
    print(json.dumps({"draw": options.draw, "possible": len(possible), "mutants": mutants}))


if __name__ == "__main__":
    main()
