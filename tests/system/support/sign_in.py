"""Signs people in to the pages, without a real browser or a real OpenID provider."""

import base64
import http.client
import json
import subprocess
import time
import urllib.parse
from dataclasses import dataclass
from pathlib import Path

from support import client
from support.client import Json
from support.stand_ins import serve


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Provider:
    """An OpenID provider that signs in anybody. Its code is the JSON of the claims."""

    def __init__(self, folder: Path) -> None:
        self.key = folder / "provider.pem"
        subprocess.run(["openssl", "genrsa", "-out", self.key, "2048"], check=True, capture_output=True)
        self.url = serve(self.answer)

    def settings(self) -> Json:
        modulus = subprocess.check_output(["openssl", "rsa", "-in", self.key, "-noout", "-modulus"], text=True)
        key = {"kty": "RSA", "kid": "k", "e": "AQAB", "n": encode(bytes.fromhex(modulus.split("=")[1]))}
        rule = {
            "name": "people",
            "kind": "human",
            "clients": {"pointer": "/azp", "one_of": ["pages"]},
            "organization": {"value": "demo"},
            **{name: {"pointer": f"/{name}"} for name in ["email", "groups"]},
            "id": {"pointer": "/email"},
        }
        return {
            "issuer": self.url,
            "audience": ["pages"],
            "algorithms": ["RS256"],
            "jwks": {"keys": [key]},
            "sign_in": {"client_id": "pages", "client_secret_env": "PAGES_SECRET"},
            "identities": [rule],
        }

    def answer(self, method: str, _url: str, body: str) -> tuple[int, object]:
        if method == "GET":
            return 200, {"issuer": self.url, "authorization_endpoint": self.url, "token_endpoint": self.url}
        claims = json.loads(urllib.parse.parse_qs(body)["code"][0])
        claims |= {"iss": self.url, "aud": "pages", "azp": "pages", "exp": int(time.time()) + 8 * 3600}
        signed = ".".join(encode(json.dumps(part).encode()) for part in [{"alg": "RS256", "kid": "k"}, claims])
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key], input=signed.encode())
        token = f"{signed}.{encode(signature)}"
        return 200, {"id_token": token, "access_token": token, "token_type": "Bearer"}


@dataclass
class Browser:
    """One person at one node."""

    port: int
    cookie: str = ""

    def send(self, path: str, form: list[tuple[str, str]] | None = None) -> tuple[http.client.HTTPResponse, str]:
        headers = {"cookie": self.cookie, "content-type": "application/x-www-form-urlencoded", "accept-language": "en"}
        method = "POST" if form else "GET"
        body = urllib.parse.urlencode(form or [])
        response, text = client.send(f"127.0.0.1:{self.port}", method, path, headers, body, timeout_s=60)
        if response.status >= 500:
            raise OSError(f"{path}: {response.status}")
        return response, text

    def sign_in(self, email: str, groups: list[str]) -> None:
        def go(path: str) -> str:
            response, text = self.send(path)
            assert response.status == 303, text
            self.cookie = "; ".join(line.split(";")[0] for line in response.headers.get_all("set-cookie", []))
            return response.headers["location"]

        asked = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(go("/sign-in?to=/")).query))
        claims = {"sub": email, "email": email, "email_verified": True, "groups": groups, "nonce": asked["nonce"]}
        go("/sign-in/callback?" + urllib.parse.urlencode({"code": json.dumps(claims), "state": asked["state"]}))
