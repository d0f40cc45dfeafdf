"""The phases of the day: day.py [PHASE...]. `run` starts it."""

import json
import re
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from company import CLOSED_PORT, STORE, firing_alerts, route, sql
from guide import COMMANDS, COMMANDS_MAX, add_rule_of_success, command, replace, save_files
from judge import ALERT_OF_FAULT, ALERTS, DATABASE, KEY, LOG, Rule, Violation, effects, judge, read_lines, record
from people import People, ask_claude, is_paid, new_refund, settle_unknown_calls
from workstation import DAY, ENVIRONMENT, EVIDENCE, HERE, WORK, background, kubectl, log_of, say, shell, wait_for

CLUSTER = HERE.parent / "cluster"
HELM = command("helm upgrade")
STORE_OUTAGE_S = 60


def wait_until_settled() -> None:
    for name in ["statefulset/acme-quorate", "deployment/acme-quorate-gateway"]:
        kubectl(f"rollout status {name}")
    shell("quorate cluster wait --nodes 3")


def lose_namespace() -> None:
    """The nodes get no time for a last backup."""
    kubectl("delete statefulset --all --cascade=orphan")
    kubectl("delete pod --selector app.kubernetes.io/name=quorate --now")
    shell("kubectl delete namespace quorate --ignore-not-found")


def create_secrets() -> None:
    shell(command("secrets.yaml"))
    shell(command("secret tls"))


@contextmanager
def fault(name: str) -> Iterator[None]:
    """The block causes the fault. Its end waits for the alert."""
    alert = ALERT_OF_FAULT[name]
    wait_for(f"the end of {alert}", lambda: alert not in firing_alerts())
    before = firing_alerts()
    yield
    during = wait_for(alert, lambda: alerts if alert in (alerts := firing_alerts()) else None)
    record(EVIDENCE / ALERTS, fault=name, before=before, during=during)
    say(f"Alerts: {during}")


def guide(people: People) -> None:
    """A repeat continues with the command that has failed."""
    assert len(COMMANDS) <= COMMANDS_MAX, COMMANDS
    save_files()
    history = DAY / "history.jsonl"
    done = [command("npm install"), *(line["command"] for line in read_lines(history))]
    with ExitStack() as stack:
        for line in (line for line in COMMANDS if line not in done):
            say(f"$ {line}")
            if line.endswith("&"):
                stack.enter_context(background("forward", line.removesuffix("&")))
                assert "Forwarding" in wait_for("the forwarded port", lambda: log_of("forward")), log_of("forward")
                continue
            if line.startswith("quorate login"):
                people.sign_in_operator(line)
            elif line == "claude":
                people.sign_in_claude()
            else:
                shell(line)
            if line == command("gateway init"):
                add_rule_of_success()
            record(history, command=line)
        orders = people.ask()
        assert not any(map(is_paid, orders)), "paid before the approval"
        people.decide(orders)
        people.wait_until_paid(orders)
    # A forwarded port ends with its pod.
    people.sign_in_operator(command("quorate login").replace("127.0.0.1", "acme-quorate.quorate.svc"))


def last_release(people: People) -> None:
    """Starts again with the chart and the program of the last release, and an empty table and store."""
    lose_namespace()
    sql("TRUNCATE refunds")
    shell(f"rm -rf agent-calls tools/mcp.lock.json {EVIDENCE}/*")
    save_files()
    replace("values.yaml", "s3://backup/quorate", f"s3://backup/{time.time_ns()}")
    old_path = f"{DAY}/last-release:{ENVIRONMENT['PATH']}"
    shell(re.sub(r" --agents \S+", "", command("gateway init")), PATH=old_path)
    shell(command("push-images").replace("quorate:1", "quorate:0"), PATH=old_path)
    create_secrets()
    install = HELM.replace("~/quorate/", "~/last-release/tree/")
    shell(f"{install} --values {HERE}/last-release.yaml")
    shell(command("process apply"), PATH=old_path)
    people.decide(people.ask(), "rejected")
    people.refund()


def upgrade(people: People) -> None:
    with people.working():
        shell(HELM)
        wait_until_settled()


def power(people: People) -> None:
    """Spares the only worker, which Kubernetes would replace after five minutes."""

    def machines(application: str) -> set[str]:
        selector = f"--selector app.kubernetes.io/name={application}"
        return set(kubectl(f"get pods {selector} --output 'jsonpath={{..nodeName}}'").split())

    assert len(machines("quorate")) == 3, "two nodes share a machine"
    number = min(machines("quorate-gateway") - machines("quorate-worker")).removeprefix("node")
    try:
        with people.working(), fault("power"):
            shell(f"{CLUSTER} stop {number}")
        people.refund()
    finally:
        shell(f"{CLUSTER} start {number}")
    wait_until_settled()


def volume(people: People) -> None:
    with people.working():
        # Otherwise the new pod can be faster than the alert.
        shell("kubectl cordon node1 node2 node3")
        with fault("volume"):
            kubectl("delete pvc/data-acme-quorate-1 pod/acme-quorate-1 --now")
        shell("kubectl uncordon node1 node2 node3")
        wait_until_settled()


def store(people: People) -> None:
    end = time.monotonic() + STORE_OUTAGE_S
    try:
        with fault("store"):
            route("s3", CLOSED_PORT)
            status = "curl --silent --cacert ca.crt --output /dev/null --write-out %{http_code} https://s3.example.com"
            wait_for("the outage", lambda: shell(status) == "502")
            orders = people.ask()
            people.decide(orders)
        time.sleep(max(0, end - time.monotonic()))
        assert not any(map(is_paid, orders)), "paid without an announcement"
    finally:
        route("s3", STORE)
    people.wait_until_paid(orders)


def namespace(people: People) -> None:
    """The backup has two open approvals. Their refunds are paid after it."""
    orders = people.ask()
    wait_for("both approvals", lambda: sum(run["state"] == "waiting" for run in open_runs()) >= len(orders))
    shell("quorate backup now")
    people.decide(orders)
    people.wait_until_paid(orders)
    with fault("namespace"):
        lose_namespace()


def restore(_: People) -> None:
    """By docs/operators/kubernetes.md."""
    create_secrets()
    shell(HELM.replace("--wait", "--set restore.enabled=true"))
    kubectl("wait job/acme-quorate-restore-1 --for=condition=Complete --timeout=5m")
    assert "Restored in" in kubectl("logs job/acme-quorate-restore-1")
    with fault("restore"):
        shell(HELM)


def finish_restore(people: People) -> None:
    (WORK / "statement.csv").write_text(sql("SELECT * FROM refunds"))
    tasks = "--skip-repeats --release --statement statement.csv --confirm-limits --confirm-runs 'Asked Mira.'"
    say(shell(f"quorate cluster finish-restore {tasks}"))
    wait_until_settled()
    people.refund()
    people.decide(people.ask(), "rejected")


def open_runs() -> list[dict[str, object]]:
    runs = json.loads(shell("quorate runs list --limit 1000 --json"))["items"]
    return [run for run in runs if run["state"] in ("active", "waiting")]


def violations(people: People) -> list[Violation]:
    def is_all_done() -> bool:
        people.empty_inbox()
        settle_unknown_calls()
        return not open_runs()

    wait_for("the end of all runs", is_all_done)
    shell(f"quorate audit log >{EVIDENCE / LOG} && quorate audit key >{EVIDENCE / KEY}")
    (EVIDENCE / DATABASE).write_text(sql("SELECT * FROM refunds"))
    return judge(EVIDENCE, DAY / "bin/quorate")


def audit(people: People) -> None:
    found = violations(people)
    faults = [line["fault"] for line in read_lines(EVIDENCE / ALERTS)]
    print(json.dumps({"calls": effects(EVIDENCE).total(), "faults": faults, "violations": len(found)}))
    assert not found, found


def broken_rule(people: People) -> None:
    """The operator lets refunds pass without a person. The judge must find that one refund, and nothing else."""
    bindings = WORK / "agent-calls/bindings.yaml"
    rule = "{ amount: { at: /amount, currency: EUR }, approvals: { approve: { above: { EUR: 10000 } } },"
    rule += " success: { /success: { equals: true } } }"
    bindings.write_text(re.sub(r'(shop/refund"?:).*', rf"\1 {rule}", bindings.read_text()))
    shell("quorate process apply agent-calls --yes")
    refund = new_refund()
    ask_claude(refund)
    people.wait_until_paid([refund.order])
    found = violations(people)
    assert found == [Violation(Rule.NO_OTHER_EFFECT, refund.order)], found
    say(f"The judge has found the broken rule: {found}")


def main() -> None:
    faults = [upgrade, power, volume, store, namespace, restore, finish_restore]
    day = [guide, audit, last_release, *faults, audit, broken_rule]
    phases = {phase.__name__: phase for phase in day}
    if unknown := set(sys.argv[1:]) - set(phases):
        sys.exit(f"no phase {unknown.pop()}; choose from {', '.join(phases)}")
    with closing(People()) as people:
        for phase in [phases[name] for name in sys.argv[1:]] or day:
            say(f"Phase {phase.__name__}")
            phase(people)
    say("All phases have passed.")


if __name__ == "__main__":
    main()
