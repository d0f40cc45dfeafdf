"""Measures the loss and the duration of a restore. Run it with `make bench NAME=restore`.

One node takes uploads until it has the wanted size, and then runs at a steady rate. It is killed at a random moment,
and restored from its backup, which has the default interval.
"""

import argparse
import contextlib
import http.client
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support.client import request
from support.launcher import Cluster, Node

FILE_MIB = 8
KEY = {"BACKUP_KEY": "a key for the benchmark, with 32 characters"}


def upload(cluster: Cluster, number: int) -> None:
    headers = {"authorization": f"Bearer {cluster.agent}", "content-type": "application/octet-stream"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", cluster.nodes[0].port, timeout=120)) as connection:
        connection.request("POST", f"/api/v1/files?name={number}", os.urandom(FILE_MIB << 20), headers)
        response = connection.getresponse()
        assert response.status == 201, response.read()
    if number % 128 == 127:
        print(f"uploaded {(number + 1) * FILE_MIB} MiB", file=sys.stderr)


def catch_up(cluster: Cluster) -> None:
    """The uploads are faster than their backup."""
    end = time.monotonic() + 3600
    while time.monotonic() < end:
        with contextlib.suppress(subprocess.TimeoutExpired):
            if cluster.run("backup", "now").returncode == 0:
                return
        print("waiting for the backup", file=sys.stderr)
        time.sleep(5)
    raise SystemExit("the backup did not catch up")


def start_runs(cluster: Cluster, seconds: float) -> list[tuple[str, float]]:
    """Returns each run with the time of its answer."""
    runs, end = [], time.monotonic() + seconds
    while time.monotonic() < end:
        status, answer = request(cluster.nodes[0].port, "/api/v1/processes/p/runs", {"text": "t"}, cluster.agent)
        assert status == 201, answer
        runs.append((json.loads(answer)["run"]["id"], time.monotonic()))
        time.sleep(0.1)
    return runs


def measure(cluster: Cluster, node: Node, gib: float) -> dict[str, float]:
    cluster.set(backup={"url": f"file://{cluster.folder}/backup", "key_env": "BACKUP_KEY"})
    node.environment |= KEY
    node.start()
    node.wait_until_ready()
    cluster.publish()
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda number: upload(cluster, number), range(int(gib * 1024 / FILE_MIB))))
    catch_up(cluster)
    runs = start_runs(cluster, random.uniform(30, 90))
    node.kill()
    shutil.rmtree(node.data)

    start = time.monotonic()
    restore: list[str | Path] = [node.binary, "restore", "--config", node.folder / "quorate.yaml"]
    subprocess.run(restore, env=KEY, stdout=sys.stderr, check=True, timeout=3600)
    restored = time.monotonic()
    node.start()
    node.wait_until_ready()
    ready = time.monotonic()
    assert cluster.run("retention", "resume", "--yes").returncode == 0
    released = time.monotonic()
    lost = [at for run, at in runs if request(node.port, f"/api/v1/runs/{run}", token=cluster.agent)[0] == 404]
    times = {"restore_s": restored - start, "start_s": ready - restored, "release_s": released - ready}
    return {"gib": gib, "runs": len(runs), "lost_runs": len(lost), "lost_s": lost[-1] - lost[0] if lost else 0, **times}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--gib", type=float, default=10, help="needs 2.5 times as much space in TMPDIR")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(arguments.binary.resolve(), Path(folder) / "cluster", 1)
        try:
            figures = measure(cluster, cluster.nodes[0], arguments.gib)
        finally:
            cluster.kill()
    print(json.dumps({name: round(value, 1) for name, value in figures.items()}))


if __name__ == "__main__":
    main()
