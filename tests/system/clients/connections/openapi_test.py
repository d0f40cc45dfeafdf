"""Both OpenAPI documents are valid, generated clients work, and uploads arrive as real clients send them."""

import gzip
import importlib
import json
import subprocess
import sys

import openapi_spec_validator
from dev_test import OPERATOR, Dev


class OpenApi(Dev):
    def run_tool(self, *command):
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_generated_clients_start_and_read_a_run_that_waits_for_a_person(self):
        for name, path in [("public", "/api/v1/openapi.json"), ("admin", "/admin/v1/openapi.json")]:
            document = self.api(path)[1]
            openapi_spec_validator.validate(document)
            (self.folder / f"{name}.json").write_text(json.dumps(document))
            self.run_tool(
                "openapi-python-client", "generate", "--meta", "none", "--path", f"{name}.json", "--output-path", name
            )
            self.run_tool("openapi-typescript", f"{name}.json", "--output", f"{name}.ts")
        self.run_tool("tsc", "--noEmit", "--strict", "--skipLibCheck", "--lib", "es2022", "public.ts", "admin.ts")
        output = {"rows": {"type": "list", "items": {"type": "list", "items": "number"}}}
        steps = [
            {"id": "fill", "task": "Fill it in.", "person": "lead", "output": output},
            {"id": "end", "finish": "ok"},
        ]
        self.write("waits", {"bill": "string"}, {"roles": {"lead": "g_ops"}}, steps)
        self.command("process", "apply", "waits")
        sys.path.insert(0, str(self.folder))
        load, token = importlib.import_module, self.dev["tokens"][OPERATOR]

        with load("public").AuthenticatedClient(self.url, token) as client:
            inputs = load("public.models").StartRunJsonBody.from_dict({"bill": "4711"})
            started = load("public.api.default.start_run").sync("waits", client=client, body=inputs)
            view = load("public.api.default.get_run").sync(started.run.id, client=client)
        self.assertEqual(view.to_dict(), self.api(f"/api/v1/runs/{started.run.id}")[1])
        self.assertIn('"rows"', json.dumps(view.to_dict()))
        with load("admin").AuthenticatedClient(self.dev["admin"][0], token) as client:
            self.assertEqual(load("admin.api.runs.show_run").sync(started.run.id, client=client).state, "waiting")
        self.assertTrue(load("admin.api.drafts.import_"))

    def test_forms_and_files_arrive_as_they_were_meant(self):
        optional = {"type": "date", "optional": True}
        inputs = {"pdf": "string", "due": optional, "copy": optional | {"type": "string"}}
        self.apply("forms", inputs, {"files": ["pdf", "copy"]})
        for name in ["=?utf-8?B?UHLDvGZ1bmcgNy5wZGY=?=", "Pr%C3%BCfung%207.pdf"]:
            parts = [(f'pdf"; filename="{name}', "%PDF"), ("due", ""), ('copy"; filename="', "")]
            form = "".join(
                f'--b\r\nContent-Disposition: form-data; name="{field}"\r\n\r\n{value}\r\n' for field, value in parts
            )
            status, view = self.api(
                "/api/v1/processes/forms/runs", form + "--b--\r\n", {"Content-Type": "multipart/form-data; boundary=b"}
            )
            self.assertEqual(status, 201, view)
            self.assertEqual(list(view["data"]["inputs"]), ["pdf"])
            self.assertIn("Prüfung 7.pdf", str(self.api(f"/api/v1/runs/{view['run']['id']}/input-files")[1]))
        packed = self.api(
            "/api/v1/files?name=a.csv", gzip.compress(b"a,b"), {"Content-Encoding": "gzip", "Content-Type": "text/csv"}
        )
        self.assertEqual(packed[0], 415)
        refused = self.api("/api/v1/processes/forms/runs", json.dumps(view["data"]["inputs"] | {"due": None}))
        self.assertIn("leave it out", refused[1]["error"]["message"])
