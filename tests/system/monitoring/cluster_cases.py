"""Alert cases with several nodes. After the alert, each checks what the runbook tells the operator to look at."""

import itertools
import json
import shutil
from typing import Any

from experiment import Cases, Experiment, Onset
from outside import flip_bit, use_tls
from support.client import request
from support.launcher import Cluster, Faults, wait_for, wait_for_text

cases = Cases()


def groups(cluster: Cluster, index: int) -> tuple[int, Any]:
    """The number of the node, and the status of the catalog and the shards."""
    code, answer = request(cluster.nodes[index].admin_port, "/admin/v1/cluster", token=cluster.operator)
    assert code == 200, answer
    status = json.loads(answer)
    return status["answeredBy"], status["groups"]


@cases.add(Onset.LATER, "QuorateCallsFail", "QuorateCallsSlow", "QuorateGroupWithoutLeader", "QuorateNodeDown")
def majority_is_killed(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    experiment.start_healthy()
    cluster.publish()
    for node in cluster.nodes[1:]:
        node.kill()
    experiment.keep_calling(cluster.try_start_run)
    # The last node cannot compare its clock any more, which must not count as a wrong clock.
    experiment.wait_for_series('quorate_node_unfit{reason="clock"} == 1')
    experiment.wait_for_alerts(group="0")
    wait_for_text(cluster.status, "There is no majority of shard 0: of its 3 voters, these nodes are unreachable: ")


@cases.add(Onset.AT_START, "QuorateReplicaDamaged")
def node_starts_with_an_older_copy(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    node, copy = cluster.nodes[2], cluster.folder / "copy"
    experiment.start()
    cluster.wait_until_ready()
    cluster.publish()

    def restore_older_copy() -> bool:
        node.kill()
        shutil.copytree(node.data, copy)
        node.start()
        node.wait_until_ready()
        cluster.start_run(2)
        node.wait_until_ready()
        node.kill()
        shutil.rmtree(node.data)
        copy.rename(node.data)
        node.start()
        return "older copy" in wait_for("a verdict", lambda: verdict(node.readyz()))

    def verdict(readyz: str) -> str:
        return readyz if readyz.startswith("ready") or "older copy" in readyz else ""

    # Only a leader that has stayed in office notices it.
    wait_for("a node that stops", restore_older_copy)
    experiment.wait_for_alerts(instance=node.instance)
    assert not experiment.prometheus.query("quorate_group_state_mismatch == 1")
    wait_for_text(cluster.status, "older copy of its data folder")


@cases.add(Onset.LATER, "QuorateReplicaDamaged", "QuorateReplicasMissing")
def states_differ_without_a_majority(experiment: Experiment) -> None:
    cluster, text = experiment.cluster(2), "canary in the state"
    intact, damaged = cluster.nodes
    for node in cluster.nodes:
        node.settings["watch"]["digest_every_s"] = 2
    experiment.start()
    cluster.wait_until_ready()
    experiment.wait_for_series("count(count by (instance) (quorate_group_state_mismatch == 0)) == 2")
    cluster.publish()
    cluster.start_run(1, text)
    # A later flush also stores the state of the first run.
    for _ in range(3):
        cluster.start_run(1)
    damaged.kill()
    flip_bit(damaged.data, text)
    damaged.start()
    experiment.wait_for_alerts(instance=intact.instance, group="0")
    assert not experiment.prometheus.query("quorate_group_stopped == 1")
    wait_for_text(cluster.status, "differs from the others")


@cases.add(Onset.LATER, "QuorateDiskSlow")
def disk_becomes_slow(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    # Writes without calls, which a busy machine could make slow.
    for node in cluster.nodes:
        node.settings["watch"]["digest_every_s"] = 2
    experiment.start_healthy()
    cluster.nodes[2].set_faults(Faults(flush_ms=700))
    experiment.wait_for_alerts(instance=cluster.nodes[2].instance)
    wait_for_text(cluster.status, "its disk is slow: a flush takes ")


@cases.add(Onset.LATER, "QuorateClockWrong")
def clock_is_set_ahead(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    experiment.start_healthy()
    cluster.nodes[2].set_faults(Faults(clock_ahead_s=5))
    experiment.wait_for_alerts(instance=cluster.nodes[2].instance)
    wait_for_text(cluster.status, " ms ahead of the majority's")
    cluster.nodes[2].set_faults(Faults())
    experiment.wait_until_quiet()


@cases.add(Onset.AT_START, "QuorateClockWrong")
def clock_is_behind(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    cluster.nodes[2].set_faults(Faults(clock_ahead_s=-5))
    experiment.start()
    experiment.wait_for_alerts(instance=cluster.nodes[2].instance)
    wait_for_text(cluster.status, " ms behind the majority's")


@cases.add(Onset.LATER, "QuorateNodeDown")
def node_is_killed(experiment: Experiment) -> None:
    # With this name, only its peers can report the node.
    cluster = experiment.cluster(3, job="other")
    experiment.start_healthy()
    number, _ = groups(cluster, 2)
    cluster.nodes[2].kill()
    experiment.wait_for_alerts(peer=str(number))
    wait_for_text(cluster.status, f"Node {number} is unreachable: ")
    cluster.nodes[2].start()
    experiment.wait_until_quiet()


@cases.add(Onset.LATER, "QuorateReplicasMissing")
def dead_node_is_removed(experiment: Experiment) -> None:
    # With this name, the dead node's target causes no alert.
    cluster = experiment.cluster(3, job="other")
    experiment.start_healthy()
    number, _ = groups(cluster, 2)
    cluster.nodes[2].kill()
    cluster.output("cluster", "remove", str(number))
    experiment.wait_for_alerts()
    wait_for_text(cluster.status, "fewer replicas than replication_factor")


@cases.add(Onset.AT_START, "QuorateReplicasMissing")
def cluster_has_one_node(experiment: Experiment) -> None:
    cluster = experiment.cluster(1)
    cluster.set_initial_nodes(1)
    experiment.start()
    experiment.wait_for_alerts()
    wait_for_text(cluster.status, "Add nodes")


@cases.add(Onset.LATER, "QuorateGroupWithoutLeader", "QuorateNodeDown")
def shard_loses_all_replicas(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    cluster.set_initial_nodes(3, replication_factor=1)
    experiment.start_healthy()
    for index, node in enumerate(cluster.nodes):
        number, (_, shard) = groups(cluster, index)
        if shard["plannedVoters"] == [number]:
            node.kill()
            break
    experiment.wait_for_alerts(group="0")
    wait_for_text(cluster.status, "There is no majority of shard 0")


@cases.add(Onset.AT_START, "QuorateGroupWithoutLeader", "QuorateNodeDown")
def node_starts_without_its_peers(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    cluster.start()
    cluster.wait_until_ready()
    cluster.kill()
    cluster.nodes[0].start()
    experiment.start_prometheus()
    experiment.wait_for_alerts(group="catalog")
    experiment.wait_for_alerts(group="0")
    wait_for_text(cluster.status, "There is no majority of shard 0")


@cases.add(Onset.AT_START, "QuorateNodeDown")
def new_nodes_never_join(experiment: Experiment) -> None:
    cluster = experiment.cluster(3, job="release-quorate-nodes")
    cluster.set_initial_nodes(1, replication_factor=1)
    first, waiting, absent = cluster.nodes
    waiting.settings["watch"]["disk_free_bytes_min"] = 1 << 50
    experiment.start_prometheus()
    first.start()
    waiting.start()
    wait_for_text(waiting.readyz, "waiting for disk space")
    experiment.wait_for_alerts(instance=waiting.instance)
    experiment.wait_for_alerts(instance=absent.instance)


@cases.add(Onset.AT_START, "QuorateDown")
def initial_node_is_missing(experiment: Experiment) -> None:
    cluster = experiment.cluster(3)
    experiment.start_prometheus()
    for node in cluster.nodes[:2]:
        node.start()
    wait_for_text(cluster.nodes[0].readyz, cluster.nodes[2].settings["cluster"]["listen"])
    experiment.wait_for_alerts()
    assert request(cluster.nodes[0].admin_port, "/livez")[0] == 200


@cases.add(Onset.AT_START, "QuorateDown")
def second_cluster_never_answers(experiment: Experiment) -> None:
    healthy, absent = experiment.cluster(1), experiment.cluster(1, job="release-quorate-nodes")
    experiment.start_prometheus()
    healthy.start()
    experiment.wait_for_series("count_over_time(quorate_build_info[1m]) > 2")
    experiment.wait_for_alerts(job=absent.job)


@cases.add(Onset.LATER, "QuorateDown")
def second_cluster_is_killed(experiment: Experiment) -> None:
    _, killed = experiment.cluster(1), experiment.cluster(1, job="other")
    experiment.start_healthy()
    killed.kill()
    experiment.wait_for_alerts(job=killed.job)


@cases.add(Onset.AT_START, "QuorateSettingsUnequal")
def node_has_its_own_upload_store(experiment: Experiment) -> None:
    cluster = experiment.cluster(2)
    cluster.set_initial_nodes(2, replication_factor=1)
    for node in cluster.nodes:
        node.settings["upload_store"] = f"file://{node.folder}/uploads"
    experiment.start()
    experiment.wait_for_alerts()
    wait_for_text(cluster.status, "its setting upload_store differs")


@cases.add(Onset.LATER, "QuorateSettingsUnequal")
def node_reloads_another_origin(experiment: Experiment) -> None:
    cluster = experiment.cluster(2)
    cluster.set_initial_nodes(2, replication_factor=1)
    node = cluster.nodes[1]
    experiment.start_healthy()
    (node.folder / "quorate.yaml").write_text(json.dumps({**node.settings, "allowed_origins": ["https://a.example"]}))
    experiment.wait_for_alerts()
    wait_for_text(cluster.status, "its setting allowed_origins differs")


def check_lost_archive(experiment: Experiment, onset: Onset) -> None:
    """The archive cannot be used for a quarter of an hour."""
    cluster = experiment.cluster(2)
    cluster.set_initial_nodes(2, replication_factor=1)
    mount = cluster.folder / "mount"
    cluster.set(retention={"archive": f"file://{mount}/archive"})
    if onset is Onset.LATER:
        mount.mkdir()
        experiment.start_healthy()
        mount.rename(cluster.folder / "unmounted")
    else:
        # A node does not start without the mount. So the folder exists, but its id cannot be written.
        (mount / "archive" / ".quorate-store-id").mkdir(parents=True)
        experiment.start()
        cluster.wait_until_ready()
    minutes = itertools.count(1)

    def pass_a_minute() -> bool:
        faults = Faults(skipped_s=next(minutes) * 60)
        for node in cluster.nodes:
            node.set_faults(faults)
        return bool(experiment.prometheus.query('quorate_job_failing_seconds{name="stores"} > 900'))

    wait_for("a job that has failed for 15 minutes", pass_a_minute)
    experiment.wait_for_alerts(name="stores")
    wait_for_text(cluster.status, "its background job stores has failed for ")
    wait_for_text(lambda: "".join(node.log() for node in cluster.nodes), "the setting retention.archive")


@cases.add(Onset.AT_START, "QuorateJobFails", "QuorateSettingsUnequal")
def archive_cannot_be_written(experiment: Experiment) -> None:
    check_lost_archive(experiment, Onset.AT_START)


@cases.add(Onset.LATER, "QuorateJobFails")
def archive_is_unmounted(experiment: Experiment) -> None:
    check_lost_archive(experiment, Onset.LATER)


# The last of these cases, so that few other clusters run: on an overloaded machine, calls are really slow.
@cases.add(Onset.AT_START)
def cluster_is_healthy(experiment: Experiment) -> None:
    cluster, webhook = experiment.cluster(3), experiment.service()
    use_tls(cluster, days=30)
    webhook.start()
    cluster.set(backup={"url": f"file://{cluster.folder}/backup", "key_env": "none", "interval_s": 2})
    cluster.set(notifications={"webhook_url": webhook.url, "secret_env": "SECRET", "private_addresses": True})
    for node in cluster.nodes:
        node.environment["SECRET"] = "a secret for notifications"
        node.settings["watch"]["digest_every_s"] = 5
    experiment.start_healthy()
    cluster.publish()
    experiment.keep_calling(cluster.try_start_run)
    experiment.wait_for_series('rate(quorate_tool_calls_total{outcome="ok"}[5s]) > 0')
    experiment.wait_for_series("quorate_group_last_verified > 0")
    experiment.wait_until_quiet(seconds=5)
