"""A mail server for tests/system/services/mail-proof. It stores the last message in a folder, and can check it there."""

import email
import email.policy
import socket
import ssl
import sys
import threading
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

FOLDER = Path(sys.argv[1])
MESSAGE = FOLDER / "message"


class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("nobody@"):
            return "550 no such mailbox"
        envelope.rcpt_tos.append(address)
        return "250 fine"

    async def handle_DATA(self, server, session, envelope):
        MESSAGE.write_bytes(envelope.content)
        return "250 kept"


def authenticate(server, session, envelope, mechanism, data):
    return AuthResult(success=data.password == b"secret", handled=False)


def serve():
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(FOLDER / "server.pem", FOLDER / "key.pem")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    controller = Controller(Handler(), hostname="127.0.0.1", port=port, tls_context=tls, require_starttls=True,
                            auth_required=True, authenticator=authenticate)
    controller.start()
    (FOLDER / "port").write_text(str(port))
    threading.Event().wait()


def check():
    message = email.message_from_bytes(MESSAGE.read_bytes(), policy=email.policy.default)
    assert message["To"] == "fin@example.com" and message["Message-ID"] == "<0.1.2@q.example.com>", message.items()
    assert message["List-Unsubscribe"] == "<https://q.example.com/me>" and message["Date"], message.items()
    assert "Approve: Pay" in message["Subject"], message["Subject"]
    for kind in ["plain", "html"]:
        text = message.get_body([kind]).get_content()
        assert "Ümläut" in text and "https://q.example.com/runs/r_" in text, text
    print("the mail server got the message:", message["Subject"])


check() if sys.argv[2:] == ["check"] else serve()
