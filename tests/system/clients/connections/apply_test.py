"""What `process apply` says beforehand, and the times of schedules."""

import json
import os
import pty
import socket
import subprocess

from dev_test import Dev

DAILY = {"cron": "0 23 * * *", "zone": "America/New_York"}


class Apply(Dev):
    def answer_in_terminal(self, answer, *arguments):
        ours, theirs = pty.openpty()
        with open(ours, "wb", buffering=0) as keyboard, open(theirs, "rb") as terminal:
            keyboard.write(answer)
            command = [os.environ["BINARY"], *arguments]
            subprocess.run(
                command, cwd=self.folder, stdin=terminal, stdout=terminal, stderr=terminal, timeout=60, check=False
            )
            return os.read(ours, 10_000).decode()

    def test_consequences_come_before_the_change(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        erp = {"url": f"http://127.0.0.1:{closed.getsockname()[1]}/", "secret": "s"}
        inputs, daily = {"bill": "string"}, DAILY | {"inputs": {"bill": "rent"}}
        self.apply(
            "plan",
            inputs,
            {
                "outbound": {"erp": erp},
                "schedules": {"daily": daily},
                "inbound": {"in": {"secret": "s", "event": "paid", "run": "/r"}},
            },
            "--strict",
        )
        self.command("schedules", "pause", "plan", "daily")
        runs = [self.api("/api/v1/processes/plan/runs", '{"bill": "1"}')[1]["run"]["id"] for _ in range(3)]
        for run in runs[:2]:
            self.api(f"/api/v1/runs/{run}/events/paid", "{}")
        self.write("plan", inputs | {"draft": "string"}, {})
        self.command("process", "import", "plan")

        inputs["note"] = {"type": "string", "optional": True}
        renamed = {"key": "bill", "outbound": {"erp2": erp}, "schedules": {"nightly": daily}}
        expected = [
            "drops 2 waiting messages",
            "schedules.daily is paused",
            "unpublished draft",
            "reach 1 open run",
            "gets 404",
        ]
        outputs = [
            self.apply("plan", inputs, renamed, "--dry-run"),
            self.apply("plan", inputs, renamed, "--strict", status=1),
        ]
        outputs.append(self.answer_in_terminal(b"n\n", "process", "apply", "plan"))
        for output in outputs:
            self.assertEqual([line for line in expected if line not in output], [], output)
        self.assertRegex(outputs[0], r"schedules.nightly: At 23:00.* Next: (20..-..-.. 23:00 -0[45]:00(, )?){3}")
        self.assertEqual(self.webhooks("plan")["outbound"][0]["waiting"], 2)
        self.assertIn("published version 2", self.apply("plan", inputs, renamed))
        self.assertIn("unchanged", self.apply("plan", inputs, renamed, "--strict"))

    def test_a_renamed_folder_is_noticed(self):
        self.apply("team/sibling", {}, {})
        bindings = {"schedules": {"report": DAILY}, "inbound": {"order": {"secret": "s"}}}
        self.apply("team/before", {}, bindings)
        (self.folder / "team/before/PROCESS.md").unlink()
        output = self.apply("team/after", {}, bindings, "--strict", status=1)
        self.assertIn("/hooks/demo/before/order", output)
        self.assertIn("before has no folder, and its schedule report also keeps starting runs", output)
        output = self.command("process", "apply", "team/after", "--retire-missing", "--dry-run")
        self.assertIn("before: would be retired", output)
        self.assertNotIn("before 1 retired", self.command("process", "list"))
        self.command("process", "apply", "team/after", "--retire-missing")
        self.assertRegex(self.command("process", "list"), r"(?s)after 1\n.*before 1 retired\n.*sibling 1\n")

    def test_binding_a_role_without_open_items_gives_no_warning(self):
        steps = [{"id": "sign", "approve": "Sign it.", "person": "lead"}, {"id": "end", "finish": "ok"}]
        self.write("signs", {}, {"roles": {"lead": "g_finance"}}, steps)
        self.command("process", "apply", "signs")
        self.assertNotIn("warning", self.command("process", "bind", "signs", "--version", "1", "--role", "lead=g_ops"))

    def test_a_late_or_missed_run_knows_its_time(self):
        forms = {"at": "datetime", "day": "date", "month": "month"}
        schedule = DAILY | {"inputs": {name: {"$scheduled": form} for name, form in forms.items()}}
        self.apply("late", {"at": "datetime", "day": "date", "month": "string"}, {"schedules": {"daily": schedule}})
        times = json.loads(self.command("schedules", "show", "late", "daily", "--json"))["next"]
        days = [time["local"][:10] for time in times]
        self.assertEqual(
            self.api("/admin/v1/test/clock", '{"advance": "3d"}', {"Content-Type": "application/json"})[0], 200
        )
        self.until(lambda: self.runs("late"))
        started = [self.command("schedules", "run", "late", "daily", "--at", it) for it in [days[0], times[0]["at"]]]
        self.assertEqual(started[0], started[1])
        inputs = sorted((run["inputs"] for run in self.runs("late")), key=lambda it: it["day"])
        self.assertEqual(
            inputs[0], {"at": f"{days[0]}T23:00:00{times[0]['local'][-6:]}", "day": days[0], "month": days[0][:7]}
        )
        self.assertEqual(len(inputs), 2)
        self.assertIn("no such missed", self.command("schedules", "run", "late", "daily", "--at=2019-01-01", status=1))
        self.assertIn(
            "has started a run", self.command("schedules", "run", "late", "daily", "--at", inputs[1]["day"], status=1)
        )
        for wrong in ["2999-01-01", f"{days[1]} 22:00", "yesterday", "３月３１日"]:
            self.assertIn("no past time", self.command("schedules", "run", "late", "daily", "--at", wrong, status=1))
