"""FastMCP's proxy in front of the bank, whose folder is the argument. Writes its own URL to proxy-url."""

import socket
import sys
from pathlib import Path

import uvicorn
from fastmcp.server import create_proxy

folder = Path(sys.argv[1])
app = create_proxy((folder / "bank-url").read_text(), mode="legacy").http_app()
listener = socket.create_server(("127.0.0.1", 0))
(folder / "proxy-url").write_text(f"http://127.0.0.1:{listener.getsockname()[1]}/mcp")
uvicorn.Server(uvicorn.Config(app, log_level="warning")).run(sockets=[listener])
