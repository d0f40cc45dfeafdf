"""Alert cases with one node. After the alert, each checks what the runbook tells the operator to look at."""

import json
import shutil
import time
import uuid
from typing import Any

from experiment import Cases, Experiment, Onset
from outside import ArchivedChannel, Service, SmtpHandler, renew_certificate, small_disk, use_tls
from support.client import request
from support.launcher import Cluster, Faults, Node, wait_for, wait_for_text

MINUTE_S, HOUR_S, DAY_S = 60, 3600, 86400
APPROVAL = "approve: decide it, person: lead", "--role", "lead=g_ops"

cases = Cases()


def single_node(experiment: Experiment, job: str = "quorate") -> tuple[Cluster, Node]:
    cluster = experiment.cluster(1, job)
    return cluster, cluster.nodes[0]


@cases.add(Onset.AT_START, "QuorateDiskSlow", "QuorateCallsSlow")
def disk_is_slow(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.set_faults(Faults(flush_ms=1100))
    experiment.start()
    node.wait_until_ready()
    cluster.publish()
    experiment.keep_calling(cluster.try_start_run)
    experiment.wait_for_alerts(instance=node.instance)
    wait_for_text(cluster.status, "its disk is slow: a flush takes ")


@cases.add(Onset.LATER, "QuorateCertificateExpires")
def certificate_becomes_short(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    use_tls(cluster, days=8)
    experiment.start_healthy()
    renew_certificate(cluster, days=6)
    experiment.wait_for_alerts(instance=node.instance)


@cases.add(Onset.AT_START, "QuorateCertificateExpires")
def certificate_is_short(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    use_tls(cluster, days=1)
    experiment.start()
    experiment.wait_for_alerts(instance=node.instance)
    renew_certificate(cluster, days=30)
    wait_for_text(node.log, "loaded the new certificate")
    experiment.wait_until_quiet()


@cases.add(Onset.LATER, "QuorateNodeCannotRestart")
def renewed_key_is_invalid(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    use_tls(cluster, days=30)
    experiment.start_healthy()
    (cluster.folder / "node.key").write_text("no key")
    experiment.wait_for_alerts(instance=node.instance)
    wait_for_text(cluster.status, "it cannot restart")
    (cluster.folder / "node.key").unlink()
    renew_certificate(cluster, days=30)
    experiment.wait_until_quiet()


@cases.add(Onset.AT_START, "QuorateNodeCannotRestart")
def key_is_invalid_before_prometheus_starts(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    use_tls(cluster, days=30)
    cluster.start()
    cluster.wait_until_ready()
    (cluster.folder / "node.key").write_text("no key")
    experiment.start_prometheus()
    experiment.wait_for_alerts(instance=node.instance)


def use_webhook(experiment: Experiment, node: Node) -> Service:
    webhook = experiment.service()
    node.settings["notifications"] = {"webhook_url": webhook.url, "secret_env": "SECRET", "private_addresses": True}
    node.environment["SECRET"] = "a secret for notifications"
    return webhook


def bind_webhook(experiment: Experiment, onset: Onset) -> Cluster:
    """Starts a node with a process that reports new work. With `LATER`, the receiver takes one message first."""
    cluster, node = single_node(experiment)
    receiver = experiment.service()
    node.settings["notifications"] = {"private_receivers": ["127.0.0.1"]}
    node.settings["organizations"] = {"demo": {"secrets": {"erp": {"secret_env": "SECRET"}}}}
    node.environment["SECRET"] = "a secret for the webhook of a process"
    experiment.start()
    cluster.publish(*APPROVAL)
    set_bindings(cluster, {"outbound": {"erp": {"url": receiver.url, "secret": "erp", "when": ["work_opened"]}}})
    if onset is Onset.LATER:
        receiver.start()
        cluster.start_run()
        wait_for_text(lambda: cluster.output("webhooks", "show", "p"), "1 sent")
        experiment.wait_until_quiet()
        receiver.stop()
    cluster.start_run()
    wait_for_text(node.log, "cannot send messages of a webhook")
    return cluster


def set_bindings(cluster: Cluster, bindings: object) -> None:
    file = cluster.folder / "bindings.json"
    file.write_text(json.dumps(bindings))
    result = cluster.run("process", "bindings", "p", "--yes", "--set", str(file))
    assert result.returncode == 0, result.stderr


def check_process_webhook(experiment: Experiment, onset: Onset) -> None:
    """Two messages wait too long, and an operator discards one."""
    cluster = bind_webhook(experiment, onset)
    cluster.start_run()
    cluster.nodes[0].set_faults(Faults(skipped_s=20 * MINUTE_S))
    status = json.loads(cluster.output("webhooks", "show", "p", "--json"))
    cluster.run("webhooks", "discard", "p", "erp", status["outbound"][0]["messages"][0]["id"])
    experiment.wait_for_alerts(process="p", webhook="erp")
    wait_for_text(cluster.nodes[0].log, "dropped a message of a webhook")
    set_bindings(cluster, {})
    wait_for_text(lambda: cluster.output("webhooks", "show", "p"), "0 waiting, 2 dropped")
    cluster.nodes[0].set_faults(Faults(skipped_s=2 * HOUR_S))
    experiment.wait_until_quiet()


@cases.add(Onset.LATER, "QuorateWebhookStuck", "QuorateWebhookDropped")
def receiver_of_a_process_stops(experiment: Experiment) -> None:
    check_process_webhook(experiment, Onset.LATER)


@cases.add(Onset.AT_START, "QuorateWebhookStuck", "QuorateWebhookDropped")
def receiver_of_a_process_never_answers(experiment: Experiment) -> None:
    check_process_webhook(experiment, Onset.AT_START)


def check_refusing_webhook(experiment: Experiment, onset: Onset) -> None:
    """A sender has the wrong token, and then the right one."""
    cluster, node = single_node(experiment)
    node.settings["organizations"] = {"demo": {"secrets": {"shop": {"secret_env": "SECRET"}}}}
    node.environment["SECRET"] = "the-token-of-a-sender"
    experiment.start()
    cluster.publish()
    token = {"header": "Authorization", "prefix": "Bearer "}
    webhook = {"secret": "shop", "token": token, "id": "/id", "fields": {"text": "/id"}}
    set_bindings(cluster, {"inbound": {"new": webhook}})
    if onset is Onset.LATER:
        assert request(node.port, "/hooks/demo/p/new", {"id": 1}, node.environment["SECRET"])[0] == 200
        experiment.wait_until_quiet()
    for _ in range(30):
        assert request(node.port, "/hooks/demo/p/new", {"id": 2}, "wrong")[0] == 401
    experiment.wait_for_alerts(process="p", webhook="new")
    assert request(node.port, "/hooks/demo/p/new", {"id": 2}, node.environment["SECRET"])[0] == 200
    experiment.wait_until_quiet()


@cases.add(Onset.LATER, "QuorateWebhookRefuses")
def sender_gets_a_wrong_token(experiment: Experiment) -> None:
    check_refusing_webhook(experiment, Onset.LATER)


@cases.add(Onset.AT_START, "QuorateWebhookRefuses")
def sender_never_has_the_token(experiment: Experiment) -> None:
    check_refusing_webhook(experiment, Onset.AT_START)


def use_mail_server(experiment: Experiment, node: Node) -> Service:
    server = experiment.service(SmtpHandler)
    email = {"server": f"smtp://127.0.0.1:{server.port}", "insecure": True, "from": "quorate@example.com"}
    node.settings["notices"] = {"email": email}
    node.settings["organizations"] = {"demo": {"members": {"g_ops": ["ops@example.com"]}}}
    return server


def cause_message(cluster: Cluster, skipped_s: int) -> None:
    """Lets a step become due, and the quiet time between two e-mails pass."""
    cluster.start_run()
    cluster.nodes[0].set_faults(Faults(skipped_s=skipped_s))


def check_stuck_message(experiment: Experiment, cluster: Cluster, log_line: str) -> None:
    node = cluster.nodes[0]
    cause_message(cluster, 20 * MINUTE_S)
    wait_for_text(node.log, log_line)
    node.set_faults(Faults(skipped_s=40 * MINUTE_S))
    experiment.wait_for_alerts(group="0")


@cases.add(Onset.LATER, "QuorateNotificationsStuck")
def webhook_stops(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    webhook = use_webhook(experiment, node)
    webhook.start()
    experiment.start_healthy()
    cluster.publish("agent: do it, due: 1m")
    cause_message(cluster, 10 * MINUTE_S)
    experiment.wait_for_series("quorate_notifications_sent_total > 0")
    webhook.stop()
    check_stuck_message(experiment, cluster, "cannot send operator alerts")


@cases.add(Onset.AT_START, "QuorateNotificationsStuck")
def webhook_never_answers(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    webhook = use_webhook(experiment, node)
    experiment.start()
    cluster.publish("agent: do it, due: 1m")
    check_stuck_message(experiment, cluster, "cannot send operator alerts")
    webhook.start()
    node.set_faults(Faults(skipped_s=45 * MINUTE_S))
    experiment.wait_until_quiet()


@cases.add(Onset.LATER, "QuorateNotificationsStuck")
def mail_server_stops(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    server = use_mail_server(experiment, node)
    server.start()
    experiment.start_healthy()
    cluster.publish(*APPROVAL)
    cause_message(cluster, 10 * MINUTE_S)
    experiment.wait_for_series("quorate_notice_messages_sent_total > 0")
    server.stop()
    check_stuck_message(experiment, cluster, "cannot send a notification")


@cases.add(Onset.AT_START, "QuorateNotificationsStuck")
def mail_server_never_answers(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    use_mail_server(experiment, node)
    experiment.start()
    cluster.publish(*APPROVAL)
    check_stuck_message(experiment, cluster, "cannot send a notification")


def check_unclaimed_step(experiment: Experiment, cluster: Cluster) -> None:
    cluster.nodes[0].set_faults(Faults(skipped_s=2 * HOUR_S))
    experiment.wait_for_alerts(process="p")
    experiment.wait_for_series('quorate_ready_steps{process="p"} == 1')
    status, stuck = request(cluster.nodes[0].admin_port, "/admin/v1/runs/stuck", token=cluster.operator)
    assert status == 200 and '"unclaimed"' in stuck, stuck


@cases.add(Onset.LATER, "QuorateWorkUnclaimed")
def no_agent_takes_a_new_step(experiment: Experiment) -> None:
    cluster, _ = single_node(experiment)
    experiment.start_healthy()
    cluster.publish("agent: do it, due: 90m")
    cluster.start_run()
    check_unclaimed_step(experiment, cluster)
    experiment.wait_for_series('quorate_stuck_steps{process="p", cause="overdue"} == 1')


@cases.add(Onset.AT_START, "QuorateWorkUnclaimed")
def node_starts_with_an_unclaimed_step(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.start()
    node.wait_until_ready()
    cluster.publish()
    cluster.start_run()
    node.kill()
    node.set_faults(Faults(skipped_s=2 * HOUR_S))
    experiment.start()
    check_unclaimed_step(experiment, cluster)


def lose_the_outcome_of_a_call(cluster: Cluster) -> None:
    def call(tool: str, /, **arguments: object) -> Any:
        params = {"name": tool, "arguments": {**arguments, "requestId": tool}}
        body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
        _, answer = request(cluster.nodes[0].port, "/mcp", body, cluster.agent)
        return json.loads(answer)["result"]["structuredContent"]["data"]

    cluster.publish()
    view = call("start_run", process="p", inputs={"text": "text"})
    token = call("claim", runId=view["run"]["id"], stepId=view["steps"][0]["id"])["token"]
    call("quorate_begin_call", token=token, tool="bank/pay", arguments={})
    call("quorate_end_call", token=token, call=1, outcome="unknown")


@cases.add(Onset.LATER, "QuorateCallUnsettled")
def call_loses_its_outcome(experiment: Experiment) -> None:
    cluster, _ = single_node(experiment)
    experiment.start_healthy()
    lose_the_outcome_of_a_call(cluster)
    experiment.wait_for_alerts(process="p")
    assert "bank/pay" in cluster.run("runs", "calls").stdout


@cases.add(Onset.AT_START, "QuorateCallUnsettled")
def node_starts_with_an_unsettled_call(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.start()
    node.wait_until_ready()
    lose_the_outcome_of_a_call(cluster)
    node.kill()
    experiment.start()
    experiment.wait_for_alerts(process="p")


def check_old_backup(experiment: Experiment, node: Node) -> None:
    experiment.wait_for_series("count(quorate_backup_age_seconds) == 2")
    node.set_faults(Faults(skipped_s=2 * HOUR_S))
    experiment.wait_for_alerts(group="catalog")
    experiment.wait_for_alerts(group="0")
    wait_for_text(node.readyz, "has had no new data since")


@cases.add(Onset.LATER, "QuorateBackupFails", "QuorateAnnouncementsFail")
def backup_store_fails(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    # A link changes at once, so the node cannot create the folder again meanwhile.
    link, store, file = cluster.folder / "link", cluster.folder / "store", cluster.folder / "file"
    store.mkdir()
    file.touch()

    def link_to(name: str) -> None:
        link.with_suffix(".new").symlink_to(name)
        link.with_suffix(".new").replace(link)

    link_to(store.name)
    cluster.set(backup={"url": f"file://{link}/backup", "key_env": "none", "interval_s": 1})
    experiment.start_healthy()
    experiment.wait_for_series("quorate_backup_bytes_total > 0")
    link_to(file.name)
    wait_for_text(node.log, "the backup failed")
    check_old_backup(experiment, node)
    link_to(store.name)
    experiment.wait_until_quiet()
    assert cluster.run("backup", "status").returncode == 0


@cases.add(Onset.AT_START, "QuorateBackupFails", "QuorateClusterUnconfirmed")
def node_restarts_without_its_backup_store(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.start()
    node.wait_until_ready()
    node.kill()
    (cluster.folder / "file").touch()
    cluster.set(backup={"url": f"file://{cluster.folder}/file/backup", "key_env": "none", "interval_s": 1})
    experiment.start()
    # The alert does not need a node that leads for an hour.
    experiment.wait_for_alerts(group="")
    wait_for_text(node.log, "the backup failed")
    check_old_backup(experiment, node)


@cases.add(Onset.AT_START, "QuorateBackupFails", "QuorateClusterUnconfirmed")
def backup_store_never_answers(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    cluster.set(backup={"url": "s3://bucket/backup", "key_env": "none", "interval_s": 1})
    node.environment |= {"AWS_ENDPOINT": experiment.service().url, "AWS_ALLOW_HTTP": "true", "AWS_REGION": "test"}
    node.environment |= {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
    experiment.start()

    def is_serving() -> bool:
        return request(node.admin_port, "/metrics")[0] == 200

    # A node with an empty folder may wait for the store. Then it reports no metrics.
    wait_for("a node that serves, or waits for its backup", lambda: is_serving() or "backup" in node.readyz())
    experiment.wait_for_targets()
    if is_serving():
        check_old_backup(experiment, node)
    else:
        experiment.expected = frozenset({"QuorateDown"})
        experiment.wait_for_alerts()


def erase_a_run(cluster: Cluster, node: Node) -> None:
    cluster.publish()
    cluster.start_run()
    run = json.loads(request(node.admin_port, "/admin/v1/runs", token=cluster.operator)[1])["items"][0]["id"]
    request(node.admin_port, "/admin/v1/runs/cancel", {"runs": [run], "reason": "r"}, cluster.operator)
    assert cluster.run("runs", "erase", run, "--reason", "r", "--yes").returncode == 0


@cases.add(Onset.LATER, "QuorateScrubOverdue")
def backup_keeps_the_log_of_an_erased_run(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    cluster.set(backup={"url": f"file://{cluster.folder}/backup", "key_env": "none", "interval_s": DAY_S})
    node.settings["watch"]["scrub_every_s"] = 1
    experiment.start_healthy()
    erase_a_run(cluster, node)
    experiment.wait_for_alerts(instance=node.instance)
    wait_for_text(cluster.status, "deleted data are still in its data folder: the backup has not stored")
    assert cluster.run("backup", "now").returncode == 0
    experiment.wait_until_quiet()


@cases.add(Onset.AT_START, "QuorateScrubOverdue", "QuorateBackupFails", "QuorateClusterUnconfirmed")
def node_restarts_with_an_erased_run_and_without_its_backup(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.start()
    node.wait_until_ready()
    erase_a_run(cluster, node)
    node.stop()
    cluster.set(backup={"url": f"file://{cluster.folder}/missing/backup", "key_env": "none", "interval_s": 1})
    node.settings["watch"]["scrub_every_s"] = 1
    experiment.start()
    experiment.wait_for_alerts(instance=node.instance)


@cases.add(Onset.AT_START, "QuorateCallsFail")
def organization_is_at_its_limit(experiment: Experiment) -> None:
    cluster, _ = single_node(experiment)
    cluster.set(limits={"open_runs": 1})
    experiment.start()
    # Without this series, Prometheus would miss the first failures of each tool on each node.
    experiment.wait_for_series('count(quorate_tool_calls_total{tool="start_run", outcome=~"retry|internal"} == 0) == 2')
    cluster.publish()
    experiment.keep_calling(cluster.try_start_run)
    experiment.wait_for_alerts()
    experiment.wait_for_series('quorate_limit_refusals_total{limit="open_runs"} > 0')


@cases.add(Onset.AT_START, "QuorateSignInFails")
def issuer_never_answers(experiment: Experiment) -> None:
    _, node = single_node(experiment)
    issuer, url = node.settings["auth"]["issuers"][0], f"{experiment.service().url}/keys"
    del issuer["jwks"]
    issuer["jwks_url"] = url
    experiment.start()
    # Without this series, Prometheus would miss the first refusal.
    experiment.wait_for_series('quorate_auth_refusals_total{reason="issuer unavailable"} == 0')
    # Nobody calls.
    experiment.wait_for_alerts()
    wait_for_text(lambda: request(node.admin_port, "/readyz")[1], "it cannot check the tokens of")
    lines = [line for line in node.log().splitlines() if "cannot fetch the keys of a token issuer" in line]
    assert lines and url in lines[0], lines


@cases.add(Onset.LATER, "QuorateSignInFails")
def issuer_of_opaque_tokens_stops(experiment: Experiment) -> None:
    (cluster, node), issuer = single_node(experiment), experiment.service()
    rule = {"name": "agents", "kind": "agent", "organization": {"value": "demo"}, "id": {"pointer": "/client_id"}}
    introspection = {"url": issuer.url, "client_id": "quorate", "client_secret_env": "SECRET"}
    settings = {"issuer": issuer.url, "audience": [], "introspection": introspection, "identities": [rule]}
    node.settings["auth"]["issuers"].append(settings)
    node.environment["SECRET"] = "a secret for the issuer"
    issuer.start()
    experiment.start_healthy()
    experiment.keep_calling(lambda: cluster.call("describe", {}, token=uuid.uuid4().hex))
    experiment.wait_for_series('quorate_tool_calls_total{outcome="ok"}')
    issuer.stop()
    experiment.wait_for_alerts()
    lines = [line for line in node.log().splitlines() if "cannot check tokens" in line]
    assert lines and issuer.url in lines[-1], lines


def use_archived_channel(experiment: Experiment) -> Cluster:
    (cluster, node), channel = single_node(experiment), experiment.service(ArchivedChannel)
    node.settings["organizations"] = {"demo": {"members": {"g_ops": [f"slack+{channel.url}"]}}}
    node.settings["notifications"] = {"private_addresses": True}
    channel.start()
    return cluster


def cause_refused_notice(cluster: Cluster) -> None:
    cluster.publish(*APPROVAL)
    cluster.start_run()
    wait_for_text(cluster.nodes[0].log, "a channel of g_ops in demo")


@cases.add(Onset.AT_START, "QuorateNoticesRefused")
def channel_refuses_before_the_first_scrape(experiment: Experiment) -> None:
    cluster = use_archived_channel(experiment)
    cluster.start()
    cluster.wait_until_ready()
    cause_refused_notice(cluster)
    experiment.start_prometheus()
    experiment.wait_for_alerts()


@cases.add(Onset.LATER, "QuorateNoticesRefused")
def channel_is_archived(experiment: Experiment) -> None:
    cluster = use_archived_channel(experiment)
    experiment.start_healthy()
    cause_refused_notice(cluster)
    experiment.wait_for_alerts()


def check_refused_tokens(experiment: Experiment, cluster: Cluster, reason: str) -> None:
    node = cluster.nodes[0]
    experiment.keep_calling(lambda: cluster.call("describe", {}))
    experiment.wait_for_alerts(instance=node.instance)
    wait_for_text(lambda: request(node.admin_port, "/readyz")[1], reason)


@cases.add(Onset.AT_START, "QuorateTokensRefused")
def audience_is_mistyped(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.settings["auth"]["issuers"][0]["audience"] = ["mistyped"]
    experiment.start()
    check_refused_tokens(experiment, cluster, 'the setting audience has ["mistyped"]')


@cases.add(Onset.LATER, "QuorateTokensRefused")
def issuer_is_mistyped_in_a_reload(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    experiment.start_healthy()
    node.settings["auth"]["issuers"][0]["issuer"] = "mistyped"
    (node.folder / "quorate.yaml").write_text(json.dumps(node.settings))
    check_refused_tokens(experiment, cluster, "it refuses all tokens of mistyped")


@cases.add(Onset.LATER, "QuorateDiskSpaceLow")
def disk_fills(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    experiment.enter_context(small_disk(node.data, size_mib=256))
    experiment.start_healthy()
    with (node.data / "filler").open("wb") as filler:
        while shutil.disk_usage(node.data).free > 24 << 20:
            filler.write(bytes(1 << 20))
    experiment.wait_for_alerts(instance=node.instance)
    wait_for_text(cluster.status, "MiB left, less than the required 32 MiB")
    (node.data / "filler").unlink()
    experiment.wait_until_quiet()


@cases.add(Onset.AT_START, "QuorateDiskSpaceLow")
def disk_is_nearly_full(experiment: Experiment) -> None:
    _, node = single_node(experiment)
    # The node starts and the alert fires even if other programs halve or double the free space.
    node.settings["watch"]["disk_free_bytes_min"] = shutil.disk_usage(node.folder).free
    experiment.start()
    experiment.wait_for_alerts(instance=node.instance)


@cases.add(Onset.AT_START, "QuorateDown")
def disk_is_too_full_to_start(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.settings["watch"]["disk_free_bytes_min"] = 1 << 50
    experiment.start()
    wait_for_text(node.readyz, "waiting for disk space")
    experiment.wait_for_alerts()
    wait_for_text(cluster.status, "waiting for disk space")


@cases.add(Onset.AT_START, "QuorateDown")
def certificate_has_expired(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    use_tls(cluster, days=1)
    node.set_faults(Faults(skipped_s=2 * DAY_S))
    experiment.start()
    wait_for("the exit of the node", node.has_exited)
    experiment.wait_for_alerts()
    wait_for_text(node.log, "other nodes would not accept it")


@cases.add(Onset.AT_START, "QuorateDown")
def node_never_answers(experiment: Experiment) -> None:
    # Nothing tells Prometheus that this job is a cluster.
    single_node(experiment, job="other")
    experiment.start_prometheus()
    experiment.wait_for_alerts(job="")


@cases.add(Onset.LATER, "QuorateDown")
def only_node_is_killed(experiment: Experiment) -> None:
    _, node = single_node(experiment)
    experiment.start_healthy()
    node.kill()
    experiment.wait_for_alerts()
    node.start()
    experiment.wait_until_quiet()


def cause_refused_schedule(cluster: Cluster) -> None:
    """The next time is a few seconds ahead, and an open run has its key."""
    cluster.publish()
    schedule = {"cron": f"{int(time.time() + 3) % 60} * * * * *", "zone": "UTC", "inputs": {"text": "text"}}
    file = cluster.folder / "bindings.yaml"
    for schedules in ({}, {"often": schedule}):
        file.write_text(json.dumps({"key": "text", "schedules": schedules}))
        assert cluster.run("process", "bindings", "p", "--yes", "--set", str(file)).returncode == 0
        cluster.try_start_run()
    wait_for_text(lambda: cluster.output("schedules", "show", "p", "often"), "often: refused")


@cases.add(Onset.LATER, "QuorateScheduleFails")
def schedule_is_refused(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    experiment.start_healthy()
    cause_refused_schedule(cluster)
    experiment.wait_for_alerts(state="refused")
    wait_for_text(node.log, "the start of a schedule was refused")
    assert cluster.run("schedules", "pause", "p", "often").returncode == 0
    experiment.wait_until_quiet()


@cases.add(Onset.AT_START, "QuorateScheduleFails")
def node_starts_with_a_refused_schedule(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.start()
    node.wait_until_ready()
    cause_refused_schedule(cluster)
    node.kill()
    experiment.start()
    experiment.wait_for_alerts(state="refused")


@cases.add(Onset.LATER, "QuorateDeletionPaused")
def operator_pauses_deletion(experiment: Experiment) -> None:
    cluster, _ = single_node(experiment)
    experiment.start_healthy()
    assert cluster.run("retention", "pause", "--reason", "New rules").returncode == 0
    experiment.wait_for_alerts()
    assert "New rules" in cluster.output("retention", "preview")
    assert cluster.run("retention", "resume", "--yes").returncode == 0
    experiment.wait_until_quiet()


@cases.add(Onset.AT_START, "QuorateDeletionPaused")
def node_starts_with_paused_deletion(experiment: Experiment) -> None:
    cluster, node = single_node(experiment)
    node.start()
    node.wait_until_ready()
    assert cluster.run("retention", "pause", "--reason", "New rules").returncode == 0
    node.kill()
    experiment.start()
    experiment.wait_for_alerts()


@cases.add(Onset.AT_START, "QuorateReplicaDamaged")
def table_file_is_damaged(experiment: Experiment) -> None:
    (cluster, node), texts = single_node(experiment), [f"canary {number} in the state" for number in range(5)]
    node.start()
    node.wait_until_ready()
    cluster.publish()
    for text in texts:
        # So long that it gets a block of its own.
        cluster.start_run(0, text + "." * 20_000)
    # A killed node would apply its last entries again, and so read the damaged block before it is ready.
    node.stop()
    # A start moves the write-ahead log into table files.
    node.start()
    node.wait_until_ready()
    node.stop()
    for path in (node.data / "store").glob("*.sst"):
        # Only the column family of the state. Damage in the log would stop the start.
        if b"namestate" in (table := path.read_bytes()):
            # A start reads the first and last rows, and runs are sorted by their random ids.
            middle = sorted((text.encode() for text in texts), key=table.find)[len(texts) // 2]
            path.write_bytes(table.replace(middle, middle.upper()))
    experiment.start()
    node.wait_until_ready()
    # Without a limit, the page could end before the damaged run.
    assert not cluster.call("list_runs", {"limit": len(texts)})
    experiment.wait_for_alerts(instance=node.instance)
    wait_for_text(cluster.status, "a file of its store is damaged")
