"""What surrounds a node in the alert cases: services that can fail, certificates, and damage to its disk."""

import contextlib
import json
import socketserver
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from support.launcher import Cluster, free_port

WAL_BLOCK_BYTES = 32 << 10
# Checksum, length and type of a record.
WAL_HEADER = struct.Struct("<IHB")


class Skipped(Exception):
    """This machine cannot cause the fault."""


class HttpHandler(BaseHTTPRequestHandler):
    """Accepts each notification, and calls each opaque token valid."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        body = json.dumps({"active": True, "client_id": "agent-2", "exp": int(time.time()) + 3600}).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        pass


class ArchivedChannel(HttpHandler):
    """Answers as Slack does."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(410)
        self.end_headers()
        self.wfile.write(b"channel_is_archived")


class SmtpHandler(socketserver.StreamRequestHandler):
    """Accepts each e-mail."""

    def handle(self) -> None:
        self.wfile.write(b"220 localhost\r\n")
        for line in self.rfile:
            if line == b"DATA\r\n":
                self.wfile.write(b"354 continue\r\n")
                while self.rfile.readline() not in (b".\r\n", b""):
                    pass
            self.wfile.write(b"221 bye\r\n" if line == b"QUIT\r\n" else b"250 ok\r\n")


class Service:
    """Refuses connections unless it is started."""

    def __init__(self, handler: type[socketserver.BaseRequestHandler] = HttpHandler) -> None:
        self.handler, self.port = handler, free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.server: socketserver.ThreadingTCPServer | None = None

    def start(self) -> None:
        self.server = socketserver.ThreadingTCPServer(("127.0.0.1", self.port), self.handler)
        self.server.daemon_threads = True
        threading.Thread(target=self.server.serve_forever).start()

    def stop(self) -> None:
        if self.server:
            self.server.shutdown()
            self.server.server_close()
        self.server = None


def new_certificate(folder: Path, name: str, days: int, *options: str) -> None:
    """Reuses the key, so that only one file changes."""
    if not (folder / f"{name}.key").exists():
        key = ["openssl", "genpkey", "-algorithm", "ed25519", "-out", f"{name}.key"]
        subprocess.run(key, cwd=folder, check=True, capture_output=True)
    command = ["openssl", "req", "-x509", "-key", f"{name}.key", "-subj", f"/CN={name}", "-days", str(days)]
    subprocess.run([*command, "-out", "new.pem", *options], cwd=folder, check=True, capture_output=True)
    (folder / "new.pem").replace(folder / f"{name}.pem")


def renew_certificate(cluster: Cluster, days: int) -> None:
    extensions = ["-addext", "basicConstraints=critical,CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1"]
    new_certificate(cluster.folder, "node", days, "-CA", "ca.pem", "-CAkey", "ca.key", *extensions)


def use_tls(cluster: Cluster, days: int) -> None:
    new_certificate(cluster.folder, "ca", 365)
    renew_certificate(cluster, days)
    files = {"certificate": "node.pem", "key": "node.key", "authority": "ca.pem"}
    tls = {setting: str(cluster.folder / name) for setting, name in files.items()}
    cluster.set_initial_nodes(len(cluster.nodes), replication_factor=len(cluster.nodes), insecure=False, tls=tls)


@contextlib.contextmanager
def small_disk(folder: Path, size_mib: int) -> Iterator[None]:
    folder.mkdir()
    command = ["mount", "-t", "tmpfs", "-o", f"size={size_mib}m", "tmpfs", str(folder)]
    if subprocess.run(command, capture_output=True, check=False).returncode != 0:
        raise Skipped("cannot mount a file system (requires root or CAP_SYS_ADMIN)")
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


def wal_checksum(data: bytes) -> int:
    """CRC-32C, masked as in RocksDB."""
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    crc ^= 0xFFFFFFFF
    return ((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF


def flip_bit(data: Path, text: str) -> None:
    """Changes the last copy of the text in the store of a killed node. All checksums are valid, as with bad memory."""
    path = max(path for path in (data / "store").glob("*.log") if text.encode() in path.read_bytes())
    wal = bytearray(path.read_bytes())
    position = wal.rindex(text.encode())
    wal[position] ^= 1
    end = position - position % WAL_BLOCK_BYTES
    while end <= position:
        start = end
        end += WAL_HEADER.size + WAL_HEADER.unpack_from(wal, start)[1]
    # The checksum covers the type and the content.
    struct.pack_into("<I", wal, start, wal_checksum(bytes(wal[start + WAL_HEADER.size - 1 : end])))
    path.write_bytes(wal)
