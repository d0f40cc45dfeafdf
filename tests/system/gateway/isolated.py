"""For proofs with outside programs, which `run` starts in a network namespace with only loopback."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bed import ROOT, Bed, free_port, request, wait_for

sys.path.insert(0, str(ROOT / "scripts"))

from install import find_node, install_node, install_python

HERE = Path(__file__).resolve().parent
SUITE = ROOT / "tests/system/clients/conformance"
LEASE_S = 30

__all__ = ["HERE", "SUITE", "demand_isolation", "find_node", "install_node", "isolated_bed", "start_hosted"]


def install(proof: str) -> None:
    """Fills the cache, while there still is a network."""
    sources = {
        "assistants": [HERE / "assistants", HERE / "servers"],
        "gateway_conformance": [HERE / "hosted", SUITE],
        "gateway_login": [HERE / "hosted"],
        "gateway_readme": [HERE / "assistants", HERE / "servers"],
    }
    for source in sources[proof]:
        install_node(source)
        if (source / "requirements.txt").exists():
            install_python(source / "requirements.txt")


def demand_isolation() -> None:
    # Some kernels put unused tunnel devices into each namespace.
    links = json.loads(subprocess.check_output(["ip", "-json", "link", "show", "up"], timeout=60))
    if [link["ifname"] for link in links if link] != ["lo"]:
        raise SystemExit("this needs a network namespace with only loopback; start it with tests/system/gateway/run")


@contextmanager
def isolated_bed(binary: Path) -> Iterator[Bed]:
    """After a failure, it prints the end of each log."""
    demand_isolation()
    with tempfile.TemporaryDirectory(prefix="quorate-isolated-") as name:
        bed = Bed(binary, Path(name).resolve(), 1, LEASE_S)
        bed.cluster.set(shards=2)
        try:
            with bed:
                bed.cluster.wait_until_ready()
                yield bed
        except Exception:
            for log in bed.folder.glob("*.log"):
                print(f"The end of {log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
            raise


def start_hosted(bed: Bed, script: str, *arguments: object) -> int:
    """Starts a server of the folder `hosted`, and returns its port."""
    packages = install_node(HERE / "hosted", script)
    port = free_port()
    command = [find_node(packages), packages / script, str(port), *map(str, arguments)]
    environment = {"PATH": os.environ["PATH"]}
    with (bed.folder / f"{script}.log").open("a") as log:
        bed.workers.append(subprocess.Popen(command, cwd=bed.folder, env=environment, stdout=log, stderr=log))
    wait_for(script, lambda: request(port, "/"))
    return port


if __name__ == "__main__":
    install(sys.argv[1])
