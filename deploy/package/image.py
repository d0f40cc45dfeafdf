#!/usr/bin/env python3
"""Writes a folder as a container image: an OCI archive, without a container engine.

Everything belongs to root, except the data folder. Its group is 0, which a container with any other user id has.
The same folder always gives the same bytes.
"""
import argparse
import gzip
import hashlib
import io
import json
import os
import tarfile
import time
from pathlib import Path

USER = 10001
DATA = "var/lib/quorate"
MEDIA_TYPE = "application/vnd.oci.image."
NODE = {
    "Cmd": ["serve", "--config", "/etc/quorate/quorate.yaml"],
    "Env": ["PATH=/usr/bin"],
    "WorkingDir": "/" + DATA,
    "Volumes": {"/" + DATA: {}},
    "ExposedPorts": {"8080/tcp": {}, "8081/tcp": {}, "7000/tcp": {}},
}
TOOLS = {"Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin"], "WorkingDir": "/opt"}


def add(archive, name, data=None, mode=0o644, owner=0, link=None):
    """Adds a file or a symbolic link, or a folder if there are no data."""
    member = tarfile.TarInfo(name)
    member.mode, member.uid, member.gid = mode, owner, 0
    member.mtime = int(os.environ["SOURCE_DATE_EPOCH"])
    if link:
        member.type = tarfile.SYMTYPE
        member.linkname = link
    elif data is None:
        member.type = tarfile.DIRTYPE
    else:
        member.size = len(data)
    archive.addfile(member, io.BytesIO(data or b""))


def layer(folder):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path in sorted(folder.rglob("*")):
            name = str(path.relative_to(folder))
            if path.is_symlink():
                add(archive, name, mode=0o777, link=os.readlink(path))
            elif path.is_file():
                add(archive, name, path.read_bytes(), path.stat().st_mode & 0o755)
            elif name == DATA:
                add(archive, name, mode=0o770, owner=USER)
            else:
                add(archive, name, mode=0o755)
    return packed.getvalue()


def diff_id(compressed):
    return "sha256:" + hashlib.sha256(gzip.decompress(compressed)).hexdigest()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ["--name", "--version", "--architecture", "--revision"]:
        parser.add_argument(option, required=True)
    parser.add_argument("--tools-base", type=Path, help="the first layer of an image for tool servers, as .tar.gz")
    parser.add_argument("folder", type=Path)
    parser.add_argument("archive", type=Path)
    options = parser.parse_args()

    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"])))
    labels = {
        "org.opencontainers.image.created": created,
        "org.opencontainers.image.description": "Process server for agents and people",
        "org.opencontainers.image.licenses": "Apache-2.0",
        "org.opencontainers.image.revision": options.revision,
        "org.opencontainers.image.title": "Quorate",
        "org.opencontainers.image.version": options.version,
    }
    blobs = {}

    def blob(kind, data, **more):
        """Stores the data, and returns what other blobs say about them."""
        digest = hashlib.sha256(data).hexdigest()
        blobs["blobs/sha256/" + digest] = data
        return {"mediaType": MEDIA_TYPE + kind, "digest": "sha256:" + digest, "size": len(data), **more}

    layers = [options.tools_base.read_bytes()] if options.tools_base else []
    layers.append(gzip.compress(layer(options.folder), 6, mtime=0))
    config = {
        "architecture": options.architecture,
        "os": "linux",
        "created": created,
        "config": {
            "User": f"{USER}:{USER}",
            "Entrypoint": ["/usr/bin/quorate"],
            **(TOOLS if options.tools_base else NODE),
            "Labels": labels,
        },
        "rootfs": {"type": "layers", "diff_ids": [diff_id(data) for data in layers]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": MEDIA_TYPE + "manifest.v1+json",
        "config": blob("config.v1+json", json.dumps(config).encode()),
        "layers": [blob("layer.v1.tar+gzip", data) for data in layers],
        "annotations": labels,
    }
    names = {
        "io.containerd.image.name": f"{options.name}:{options.version}",
        "org.opencontainers.image.ref.name": options.version,
    }
    index = {
        "schemaVersion": 2,
        "mediaType": MEDIA_TYPE + "index.v1+json",
        "manifests": [blob("manifest.v1+json", json.dumps(manifest).encode(), annotations=names)],
    }
    with tarfile.open(options.archive, "w") as archive:
        add(archive, "oci-layout", b'{"imageLayoutVersion":"1.0.0"}')
        add(archive, "index.json", json.dumps(index).encode())
        for folder in ["blobs", "blobs/sha256"]:
            add(archive, folder, mode=0o755)
        for name, data in sorted(blobs.items()):
            add(archive, name, data)


if __name__ == "__main__":
    main()
