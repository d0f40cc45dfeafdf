"""Kills and freezes gateways at two points of a call: when the cluster has permitted it, and when the bank has paid."""

import functools
import queue
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from gateway import Gateway
from refunds import FREEZE_S, LEASE_S, Proof
from relay import relay
from support.launcher import wait_for

# Only a failing proof waits this long.
CATCH_LIMIT_S = 180
# For a person to settle a call, and for the other gateway to make it. The call of a cancelled run is never made.
REPEAT_LIMIT_S = 40
SHORT_FREEZE_S = LEASE_S / 3


@dataclass
class Permit:
    """A call that the cluster has permitted. Its gateway gets the permit once `deliver` is set."""

    gateway: Gateway
    run: str
    account: str
    deliver: threading.Event = field(default_factory=threading.Event)


class Faults:
    """Each fault returns whether it has hit a running call."""

    def __init__(self, proof: Proof, gateways: list[Gateway]) -> None:
        self.proof, self.bed, self.gateways = proof, proof.bed, gateways
        self.lock = threading.Lock()
        # The start of the account of the next call to catch.
        self.wanted: str | None = None
        self.caught = queue.Queue[Permit]()
        for gateway in gateways:
            on_permit = functools.partial(self.on_permit, gateway)
            gateway.cluster_ports = [relay(port, on_permit) for port in gateway.cluster_ports]
        self.all: list[Callable[[Permit], bool]] = [
            self.kill_with_a_permit,
            self.freeze_with_a_permit,
            self.kill_both_after_paying,
            self.freeze_briefly_after_paying,
            self.kill_a_leader_after_paying,
            self.freeze_both_after_paying,
        ]

    def on_permit(self, gateway: Gateway, run: str, account: str) -> None:
        with self.lock:
            if not self.wanted or not account.startswith(self.wanted):
                return
            self.wanted = None
        permit = Permit(gateway, run, account)
        self.caught.put(permit)
        permit.deliver.wait()

    def catch(self, account_prefix: str) -> Permit:
        self.wanted = account_prefix
        try:
            return self.caught.get(timeout=CATCH_LIMIT_S)
        except queue.Empty:
            raise TimeoutError(f"no call for an account {account_prefix}… has begun in {CATCH_LIMIT_S} s") from None

    def is_paid_within(self, permit: Permit, limit_s: float) -> bool:
        deadline = time.monotonic() + limit_s
        while time.monotonic() < deadline:
            lines = (self.bed.folder / "ledger.jsonl").read_text().splitlines()
            if any(permit.run in line and f'"{permit.account}"' in line for line in lines):
                return True
            time.sleep(0.03)
        return False

    def let_pay(self, permit: Permit) -> bool:
        """Returns right after the payment, while the bank delays its answer."""
        permit.deliver.set()
        return self.is_paid_within(permit, LEASE_S)

    def lacks_outcome(self, permit: Permit) -> bool:
        calls = wait_for("the calls", lambda: self.bed.admin(f"/runs/{permit.run}/calls"))["calls"]
        own = (it for it in calls if it["arguments"]["account"] == permit.account and not it["freed"])
        return any(it["outcome"] in ("running", "unknown") for it in own)

    def restart(self, gateways: list[Gateway]) -> None:
        for gateway in gateways:
            assert gateway.process.poll() is None, "a gateway has ended by itself"
            gateway.process.kill()
        for gateway in gateways:
            gateway.process.wait()
            gateway.start()
        for gateway in gateways:
            gateway.wait_until_ready()

    @contextmanager
    def frozen(self, gateways: list[Gateway], at_least_s: float) -> Iterator[None]:
        """People settle no other call meanwhile, since its request may be half sent."""
        self.proof.calm_at = float("inf")
        for gateway in gateways:
            gateway.process.send_signal(signal.SIGSTOP)
        # A signal takes a moment to stop all threads.
        time.sleep(0.1)
        thaw_at = time.monotonic() + at_least_s
        yield
        time.sleep(max(0, thaw_at - time.monotonic()))
        for gateway in gateways:
            gateway.process.send_signal(signal.SIGCONT)
        self.proof.calm_at = time.monotonic() + 3

    def kill_with_a_permit(self, permit: Permit) -> bool:
        self.restart([permit.gateway])
        permit.deliver.set()
        return self.lacks_outcome(permit)

    def freeze_with_a_permit(self, permit: Permit) -> bool:
        """It reads its permit only after a person has settled the call, and the other gateway has made it."""
        with self.frozen([permit.gateway], FREEZE_S):
            permit.deliver.set()
            self.proof.stopped = {permit.account}
            is_hit = self.is_paid_within(permit, REPEAT_LIMIT_S)
            self.proof.stopped = set()
        return is_hit

    def kill_both_after_paying(self, permit: Permit) -> bool:
        is_paid = self.let_pay(permit)
        self.restart(self.gateways)
        return is_paid and self.lacks_outcome(permit)

    def freeze_after_paying(self, permit: Permit, gateways: list[Gateway], seconds: float) -> bool:
        is_paid = self.let_pay(permit)
        with self.frozen(gateways, seconds):
            time.sleep(seconds / 2)
            return is_paid and self.lacks_outcome(permit)

    def freeze_briefly_after_paying(self, permit: Permit) -> bool:
        return self.freeze_after_paying(permit, [permit.gateway], SHORT_FREEZE_S)

    def freeze_both_after_paying(self, permit: Permit) -> bool:
        return self.freeze_after_paying(permit, self.gateways, FREEZE_S)

    def kill_a_leader_after_paying(self, permit: Permit) -> bool:
        is_hit = self.let_pay(permit) and self.lacks_outcome(permit)
        self.bed.kill_leader()
        return is_hit
