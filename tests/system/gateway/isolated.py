"""For proofs with outside programs, which `run` starts in a network namespace with only loopback."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from install import find_node, install_node, install_python
from support.bed import Bed, print_logs
from support.client import request
from support.launcher import ROOT, free_port, wait_for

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
        "gateway_guide": [HERE / "assistants", HERE / "servers"],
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
            print_logs(bed.folder)
            raise


def start_hosted(bed: Bed, script: str, *arguments: object) -> int:
    """Starts a server of the folder `hosted`, and returns its port."""
    packages = install_node(HERE / "hosted", script)
    port = free_port()
    command = [find_node(packages), packages / script, str(port), *map(str, arguments)]
    bed.spawn(script, command)
    wait_for(script, lambda: request(port, "/"))
    return port


if __name__ == "__main__":
    install(sys.argv[1])
