"""A `quorate dev` for the tests of one class."""

import json
import os
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

SECRETS = {
    "s": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
    "old": "C2FVsBQIhrscChlQIMV+b5sSYspob7oDC2FVsBQIhrs=",
    "unpadded": "whsec_MDEyMzQ1Njc4OWFiY2RlZg",
    "published": "It's a Secret to Everybody",
    "gateway": "Bearer the-token-of-a-gateway-in-Zürich",
}
WAIT = [{"id": "pay", "wait_for": "paid"}, {"id": "end", "finish": "paid"}]
OPERATOR = "ops@example.com"


class Dev(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="quorate-connections-")))
        data = cls.folder / ".quorate-dev"
        (data / "secrets").mkdir(parents=True)
        for name, value in SECRETS.items():
            (data / "secrets" / name).write_text(value)
        options = ["--listen", "127.0.0.1:0", "--shards", "3", "--test-clock", *(f"--secret={it}" for it in SECRETS)]
        log = cls.enterClassContext((cls.folder / "log").open("w"))
        server = subprocess.Popen([os.environ["BINARY"], "dev", *options], cwd=cls.folder, stdout=log, stderr=log)
        cls.addClassCleanup(server.wait)
        cls.addClassCleanup(server.kill)
        cls.until(lambda: (data / "dev.json").exists() or server.poll() is not None)
        assert server.poll() is None, (cls.folder / "log").read_text()
        cls.dev = json.loads((data / "dev.json").read_text())
        cls.url = cls.dev["web"][0].rstrip("/")

    @staticmethod
    def until(condition):
        deadline = time.monotonic() + 90
        while not condition():
            assert time.monotonic() < deadline, "the wait has timed out"
            time.sleep(0.1)

    def command(self, *arguments, status=0):
        """Returns both outputs."""
        command = [os.environ["BINARY"], *arguments]
        done = subprocess.run(
            command, cwd=self.folder, input="", capture_output=True, text=True, timeout=60, check=False
        )
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def write(self, name, inputs, bindings, steps=WAIT):
        folder = self.folder / name
        folder.mkdir(exist_ok=True, parents=True)
        front = {"name": folder.name, "description": "A test.", "inputs": inputs, "steps": steps}
        lines = [f"{field}: {json.dumps(value)}" for field, value in front.items() if value]
        (folder / "PROCESS.md").write_text("\n".join(["---", *lines, "---", "A test.", ""]))
        (folder / "bindings.yaml").write_text(json.dumps(bindings))

    def apply(self, name, inputs, bindings, *options, status=0):
        self.write(name, inputs, bindings)
        return self.command("process", "apply", name, *options, status=status)

    def send(self, url, body=None, headers=None, method=None):
        """Returns the status and the answer."""
        data = body.encode() if isinstance(body, str) else body
        request = urllib.request.Request(url, data, headers or {}, method=method)
        try:
            response = urllib.request.urlopen(request, timeout=90)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
            return response.status, json.loads(text) if text.startswith("{") else text

    def api(self, path, body=None, headers=None, who=OPERATOR):
        base = self.dev["admin"][0] if path.startswith("/admin") else self.url
        return self.send(base + path, body, {"Authorization": f"Bearer {self.dev['tokens'][who]}", **(headers or {})})

    def runs(self, process):
        """Each has its state and its inputs."""
        items = self.api(f"/api/v1/runs?process={process}&limit=100")[1]["items"]
        runs = [self.api(f"/api/v1/runs/{item['id']}")[1] for item in items]
        return [run["run"] | {"inputs": run["data"]["inputs"]} for run in runs]

    def webhooks(self, process):
        return self.api(f"/admin/v1/processes/{process}/webhooks")[1]
