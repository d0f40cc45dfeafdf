"""Small HTTP servers that stand in for outside services, such as a model."""

import json
import sys
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from support.client import Json

# The name of a function, and its arguments.
Call = tuple[str, Json]
# Gets the step's input and the messages after it. Returns the calls of the next turn, or the result.
Model = Callable[[Json, list[Json]], list[Call] | Json]
# Gets the method, the URL with its host, and the body. Returns the status and the JSON of the answer.
Service = Callable[[str, str, str], tuple[int, object]]


def listen(service: Service, port: int = 0) -> ThreadingHTTPServer:
    """The caller starts it."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
            status, answer = service(self.command, f"{self.headers['host']}{self.path}", body)
            text = json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        def do_GET(self) -> None:
            self.do_POST()

        def do_PUT(self) -> None:
            self.do_POST()

        def log_message(self, *_: Any) -> None:
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

        def handle_error(self, *arguments: Any) -> None:
            # A killed worker leaves in the middle of a request.
            if not isinstance(sys.exception(), ConnectionError):
                super().handle_error(*arguments)

    return Server(("127.0.0.1", port), Handler)


def serve(service: Service) -> str:
    server = listen(service)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def serve_model(model: Model) -> str:
    """Returns the base URL of an OpenAI-compatible API."""

    def chat(method: str, _url: str, body: str) -> tuple[int, object]:
        if method == "GET":
            return 200, {"data": [{"id": "scripted"}]}
        messages = json.loads(body)["messages"]
        turn = model(json.loads(messages[1]["content"]), messages[2:]) if len(messages) > 1 else {}
        if isinstance(turn, dict):
            return 200, {"choices": [{"message": {"role": "assistant", "content": json.dumps(turn)}}]}
        functions = [{"name": name, "arguments": json.dumps(arguments)} for name, arguments in turn]
        calls = [{"id": f"c{n}", "type": "function", "function": function} for n, function in enumerate(functions)]
        return 200, {"choices": [{"message": {"role": "assistant", "content": None, "tool_calls": calls}}]}

    return f"{serve(chat)}/v1"
