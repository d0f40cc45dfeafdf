"""An HTTP proxy that sends each request to the next node of a cluster, even on a reused connection."""

import http.client
import http.server
import itertools
import threading
import urllib.parse

HOP_BY_HOP_HEADERS = {"connection", "keep-alive", "transfer-encoding", "content-length", "host"}


class RoundRobinProxy:
    """Listens on a free loopback port until `close`. `requests` counts the requests to each node."""

    def __init__(self, urls):
        nodes = [urllib.parse.urlsplit(url) for url in urls]
        numbers, lock, self.requests = itertools.cycle(range(len(nodes))), threading.Lock(), [0] * len(nodes)

        def next_node():
            with lock:
                number = next(numbers)
                self.requests[number] += 1
                return nodes[number]

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def forward(self):
                node = next_node()
                body = self.rfile.read(int(self.headers.get("content-length") or 0))
                headers = {k: v for k, v in self.headers.items() if k.lower() not in HOP_BY_HOP_HEADERS}
                connection = http.client.HTTPConnection(node.hostname, node.port, timeout=60)
                connection.request(self.command, self.path, body, headers)
                response = connection.getresponse()
                response_body = response.read()
                self.send_response(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in HOP_BY_HOP_HEADERS:
                        self.send_header(name, value)
                self.send_header("content-length", str(len(response_body)))
                self.end_headers()
                self.wfile.write(response_body)
                connection.close()

            do_GET = do_POST = do_DELETE = do_PUT = forward

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{self.server.server_port}"

    def close(self):
        self.server.shutdown()
        self.server.server_close()
