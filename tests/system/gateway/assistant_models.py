"""Serves a script as a model, over the streaming APIs of Anthropic (Messages) and OpenAI (Responses)."""

import json
import threading
from collections.abc import Generator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from support.client import Json
from support.stand_ins import Call

# Yields calls of the gateway's tools, and gets the text that the assistant shows to its model.
Script = Generator[Call, str, None]
NAMESPACE = "mcp__company"
LAST_WORDS = "The job is done."
USAGE = {"input_tokens": 1, "output_tokens": 1, "total_tokens": 2}


def text_of(content: str | list[Json]) -> str:
    return content if isinstance(content, str) else "\n".join(block.get("text", "") for block in content)


class ScriptedModel:
    def __init__(self, script: Script) -> None:
        self.script = script
        self.turns = 0

    @property
    def call_id(self) -> str:
        return f"call_{self.turns}"

    def next_call(self, results: dict[str, str]) -> Call | None:
        try:
            call = self.script.send(results[self.call_id]) if self.turns else next(self.script)
        except StopIteration:
            return None
        self.turns += 1
        return call

    def messages(self, request: Json) -> list[Json]:
        lists = [message["content"] for message in request["messages"] if isinstance(message["content"], list)]
        answers = [block for blocks in lists for block in blocks if block["type"] == "tool_result"]
        results = {answer["tool_use_id"]: text_of(answer["content"]) for answer in answers}
        # A request without tools asks for a title or the like.
        call = self.next_call(results) if request.get("tools") else None
        block: Json = {"type": "text", "text": ""}
        delta = {"type": "text_delta", "text": LAST_WORDS}
        if call:
            block = {"type": "tool_use", "id": self.call_id, "name": f"{NAMESPACE}__{call[0]}", "input": {}}
            delta = {"type": "input_json_delta", "partial_json": json.dumps(call[1])}
        message = {"id": f"msg_{self.turns}", "type": "message", "role": "assistant", "model": request["model"]}
        return [
            {"type": "message_start", "message": message | {"content": [], "usage": USAGE}},
            {"type": "content_block_start", "index": 0, "content_block": block},
            {"type": "content_block_delta", "index": 0, "delta": delta},
            {"type": "content_block_stop", "index": 0},
            {"type": "message_delta", "delta": {"stop_reason": "tool_use" if call else "end_turn"}, "usage": USAGE},
            {"type": "message_stop"},
        ]

    def responses(self, request: Json) -> list[Json]:
        call = self.next_call({it["call_id"]: text_of(it["output"]) for it in request["input"] if "output" in it})
        item: Json = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": LAST_WORDS}]}
        if call:
            item = {"type": "function_call", "call_id": self.call_id, "namespace": NAMESPACE}
            item |= {"name": call[0], "arguments": json.dumps(call[1])}
        response = {"id": f"resp_{self.turns}", "usage": USAGE}
        return [
            {"type": "response.created", "response": response},
            {"type": "response.output_item.done", "item": item},
            {"type": "response.completed", "response": response},
        ]

    def variables_of_claude(self) -> dict[str, str]:
        return {
            "ANTHROPIC_BASE_URL": self.serve(),
            "ANTHROPIC_API_KEY": "dummy",
            "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
        }

    def serve(self) -> str:
        """Returns its URL."""
        routes = {"/v1/messages": self.messages, "/v1/responses": self.responses}

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["content-length"]))
                route = routes.get(self.path.split("?")[0])
                events = route(json.loads(body)) if route else []
                self.send_response(200 if route else 404)
                self.send_header("content-type", "text/event-stream")
                self.end_headers()
                for event in events:
                    self.wfile.write(f"event: {event['type']}\ndata: {json.dumps(event)}\n\n".encode())

            def log_message(self, *_: Any) -> None:
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"http://127.0.0.1:{server.server_port}"
