"""Compares the verdicts of the workflow validator and of agentd. Fails if a difference has no known reason."""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

from generate import Generator, Json

LIMIT_S = 60
# What the generated steps refer to. agentd connects to nothing while it validates.
SETTINGS = {
    "agent": {"name": "proof"},
    "store": {"kind": "file", "file": {"path": "state"}},
    "mcp": {"servers": [{"name": "srv", "endpoint": "http://127.0.0.1:9/mcp"}]},
    "intelligence": {"endpoints": "http://127.0.0.1:9/v1/chat/completions", "model": "m"},
    "streams": {"orders": {}},
}
# Errors of agentd that are about its installation, which a document does not show.
REASONS = {
    "agentd has no listener for webhooks": r"webhooks\.listen",
    "agentd's settings lack a server, stream or endpoint": r"is not declared under|is not an http\.endpoints entry",
    "agentd's model lacks a capability": r"is not a reasoning model|names no `escalate` model",
    "agentd was built without a feature": r"build with --features",
}


def agentd_errors(agentd: str, document: Json, folder: Path) -> list[str]:
    (folder / "settings.json").write_text(json.dumps({**SETTINGS, "workflows": [document]}))
    command = [agentd, "-c", "settings.json", "--validate-config"]
    result = subprocess.run(command, cwd=folder, env={}, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    if result.returncode == 0:
        return []
    if result.returncode != 2:
        sys.exit(f"agentd exited with {result.returncode} on {json.dumps(document)}: {result.stderr}")
    lines = (result.stdout + result.stderr).splitlines()
    return [json.loads(line)["msg"] for line in lines if '"config.invalid"' in line] or [result.stderr]


def reason(error: str) -> str | None:
    return next((name for name, pattern in REASONS.items() if re.search(pattern, error)), None)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("agentd")
    parser.add_argument("verdicts", help="the example of this crate")
    parser.add_argument("--count", type=int, default=1000)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    schema = json.loads(subprocess.check_output([args.agentd, "--workflow-schema"], timeout=LIMIT_S))
    generator = Generator(schema, args.seed)
    documents: dict[str, Json] = {}
    while len(documents) < args.count:
        document = generator.document(len(documents))
        documents[json.dumps(document)] = document
    verdicts = subprocess.check_output([args.verdicts], input="\n".join(documents), text=True, timeout=LIMIT_S)

    counts = Counter({"valid": 0, "invalid": 0, "unexplained": 0})
    differences: Counter[str | None] = Counter()
    with tempfile.TemporaryDirectory(prefix="quorate-workflows.") as folder:
        for (text, document), verdict in zip(documents.items(), verdicts.splitlines(), strict=True):
            errors = agentd_errors(args.agentd, document, Path(folder))
            # Also if both refuse a document, but agentd only because of its installation.
            if (verdict == "valid") != all(map(reason, errors)):
                counts["unexplained"] += 1
                print(f"UNEXPLAINED: {text}\n  ours: {verdict}\n  agentd: {errors or 'valid'}")
            elif verdict == "valid" and errors:
                differences[reason(errors[0])] += 1
                print(f"{reason(errors[0])}: {text}")
            else:
                counts["invalid" if errors else "valid"] += 1
    kinds = min(args.count, len(generator.kinds))
    print(json.dumps({"documents": args.count, "kinds": kinds, **counts, "differences": differences}))
    sys.exit(1 if counts["unexplained"] else 0)


if __name__ == "__main__":
    main()
