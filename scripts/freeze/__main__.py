"""Freezes what a release stores. See tests/released/README.md."""

import argparse
import hashlib
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from held_restore import HeldRestore
from nodes import SECRET, TIMEOUT_S, Release
from purged_log import PurgedLog
from sample import Sample

# RocksDB's text logs describe the machine. The other files have access tokens.
LEFT_OUT = ("LOG", "dev.json", "conformance.json")
CERTIFICATE = (
    "openssl req -x509 -newkey ed25519 -nodes -keyout node.key -out node.pem -days 365000 -subj /CN=node"
    " -addext subjectAltName=DNS:n1.example.com -addext basicConstraints=critical,CA:FALSE"
)
# The name of each sample, its class, and its number of nodes.
SAMPLES = (
    ("one-node", Sample, 1),
    ("three-nodes", Sample, 3),
    ("purged-log", PurgedLog, 3),
    ("held-restore", HeldRestore, 1),
)


def pack(folder: Path, archive: Path, scratch: Path) -> None:
    """Keeps the modes of the files, which git does not."""

    def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return entry

    with tarfile.open(archive, "x:gz") as tar:
        for path in sorted(folder.rglob("*")):
            if path.name.startswith(LEFT_OUT) or (path.is_dir() and not any(path.iterdir())):
                continue
            if path.is_file() and scratch.name.encode() in path.read_bytes():
                raise RuntimeError(f"{path} contains a path of this machine")
            tar.add(path, path.relative_to(folder), recursive=False, filter=without_owner)


def write_settings(release: Release, folder: Path) -> None:
    shutil.copytree(Path(__file__).parent / "settings", folder)
    (folder / "secret").write_text(SECRET)
    subprocess.run(CERTIFICATE.split(), cwd=folder, env=release.environment, check=True, timeout=TIMEOUT_S)
    for file in folder.glob("*.yaml"):
        release.run("config", "check", "--config", file.name, cwd=folder)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 scripts/freeze", description=__doc__)
    parser.add_argument("binary", type=Path, help="the quorate binary of the release")
    parser.add_argument("folder", type=Path, help="the folder to create: tests/released/COMMIT/data")
    arguments = parser.parse_args()
    if arguments.folder.exists():
        raise SystemExit(f"{arguments.folder} exists, and frozen data never changes; name the folder of a new release")
    scratch = Path(tempfile.mkdtemp(prefix="quorate-freeze-"))
    print(f"After a failure, the nodes' logs stay in {scratch}")
    release = Release(arguments.binary, scratch)
    frozen = scratch / "frozen"
    frozen.mkdir()
    write_settings(release, scratch / "settings")
    pack(scratch / "settings", frozen / "settings.tar.gz", scratch)
    for name, kind, size in SAMPLES:
        (scratch / name).mkdir()
        sample = kind(release, scratch / name, size)
        sample.create()
        pack(sample.out, frozen / f"{name}.tar.gz", scratch)
    sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(frozen.iterdir())]
    (frozen / "SHA256SUMS").write_text("".join(sums))
    shutil.copytree(frozen, arguments.folder)
    shutil.rmtree(scratch)


if __name__ == "__main__":
    main()
