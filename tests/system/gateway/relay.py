"""Stands between a gateway and a node, so that a fault can hit a call at a known point."""

import re
import socket
import socketserver
import threading
from collections.abc import Callable
from contextlib import suppress

# Gets the run and the account of a call that the cluster has permitted. The gateway gets the permit when it returns.
OnPermit = Callable[[str, str], None]

RUN = re.compile(rb'"requestId":"(r_[0-9a-z]+)')
ACCOUNT = re.compile(rb'"account":"(\w+)"')


def pipe(source: socket.socket, target: socket.socket, watch: Callable[[bytes], None]) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            watch(data)
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def relay(node_port: int, on_permit: OnPermit) -> int:
    """Returns its own port. It misses a permit whose text arrives in parts."""

    class Handler(socketserver.BaseRequestHandler):
        asked = b""

        def watch_request(self, data: bytes) -> None:
            self.asked = data

        def watch_answer(self, data: bytes) -> None:
            is_permit = b'"quorate_begin_' in self.asked and b'"key":"' in data and b'"recorded":{' not in data
            # The arguments of an action are in the answer, and those of any other call in the request.
            if is_permit and (run := RUN.search(self.asked)) and (account := ACCOUNT.search(self.asked + data)):
                on_permit(run[1].decode(), account[1].decode())

        def handle(self) -> None:
            with suppress(OSError), socket.create_connection(("127.0.0.1", node_port)) as node:
                for end in [node, self.request]:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=pipe, args=(self.request, node, self.watch_request), daemon=True).start()
                pipe(node, self.request, self.watch_answer)

    class Server(socketserver.ThreadingTCPServer):
        daemon_threads = True
        request_queue_size = 128

    server = Server(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]
