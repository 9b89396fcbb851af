"""Compares lists of keys with a ledger of acknowledged writes, under kills, splits and joins.

    python -m tests.cluster.client.key_ledger FIRST_SEED LAST_SEED [--real]

Each round injects or heals a fault, writes and deletes keys through random nodes, and lists the keys
through one node. In half of the rounds, another fault begins or ends between two requests of the scan.
"""

from __future__ import annotations

import argparse
import time
from collections import Counter
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from random import Random
from typing import Final, Protocol, get_args
from unittest.mock import patch

from cluster.client.errors import ClusterError, OutcomeUnknownError, RequestError
from cluster.client.network.transport import Transport
from cluster.client.protocol import HttpReply, Request
from cluster.client.results import KeyList
from cluster.client.sync_client import Client
from cluster.config import ArchitectureName
from masterless import LocalCluster, Simulation
from masterless.api.simulated_transport import SimulatedTransport

ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = get_args(ArchitectureName)
NODES: Final = 5
NODES_MAX: Final = 7


@contextmanager
def before_each_request(action: Callable[[int, str, Request], None]) -> Generator[None]:
    """Call `action` with the number, the address and the request before a client sends it."""
    count = 0

    def intercept(send: Callable[..., HttpReply]) -> Callable[..., HttpReply]:
        def send_after_action(transport: Transport, address: str, request: Request) -> HttpReply:
            nonlocal count
            if request.path.startswith("/keys"):
                count += 1
                action(count, address, request)
            return send(transport, address, request)

        return send_after_action

    with (
        patch.object(Transport, "send", intercept(Transport.send)),
        patch.object(SimulatedTransport, "send", intercept(SimulatedTransport.send)),
    ):
        yield


class Cluster(Protocol):
    """The interface that `Simulation` and `LocalCluster` share."""

    @property
    def nodes(self) -> tuple[str, ...]: ...
    def client(self, *nodes: str, timeout: float = ..., retry_for: float = ...) -> Client: ...
    def kill(self, node: str) -> None: ...
    def start(self, node: str) -> None: ...
    def split(self, *nodes: str) -> None: ...
    def heal(self) -> None: ...
    def add(self) -> str: ...
    def wait_until_ready(self) -> None: ...


class Ledger:
    """The keys whose last change was acknowledged. Each key is written once, and deleted at most once."""

    def __init__(self) -> None:
        self.live: dict[str, str] = {}
        """The context of each key that exists."""
        self.uncertain: set[str] = set()
        self._count = 0

    def write(self, client: Client) -> None:
        self._count += 1
        key = f"key/{self._count}"
        try:
            self.live[key] = client.put(key, "value", context="").context
        except OutcomeUnknownError:
            self.uncertain.add(key)
        except RequestError:
            pass

    def delete(self, client: Client, key: str) -> None:
        try:
            client.delete(key, context=self.live[key])
        except OutcomeUnknownError:
            self.uncertain.add(key)
        except RequestError:
            return
        del self.live[key]

    def differences(self, listed: KeyList) -> set[str]:
        """Return the keys that the list has wrongly omitted or included."""
        return ({str(key) for key in listed} ^ self.live.keys()) - self.uncertain


class Trial:
    """One cluster with its ledger. `tally` counts the lists by their result."""

    def __init__(self, cluster: Cluster, kind: ArchitectureName, seed: int) -> None:
        self._cluster, self._kind, self._rng = cluster, kind, Random(seed)
        self._ledger = Ledger()
        self._down: list[str] = []
        self._is_split = False
        self._presumed_lost: dict[str, bool] = {}
        """For each key that a `failover` master seems to have lost, whether it was listed."""
        self.tally: Counter[str] = Counter()

    def run(self, rounds: int) -> Counter[str]:
        self.run_rounds(rounds)
        self.repair()
        self.check_final_state()
        return self.tally

    def run_rounds(self, rounds: int) -> None:
        self._change_keys(60)
        for _ in range(rounds):
            self._change_faults()
            self._change_keys(12)
            self._list_keys(interrupt_at=self._rng.choice((0, self._rng.randint(1, 25))))

    def _wait(self) -> None:
        """Let the cluster react for a random time. Simulated waits can outlast a node's removal."""
        if isinstance(self._cluster, Simulation):
            self._cluster.run(self._rng.choice((0, 0.1, 1, 5, 14, 35)))
        else:
            time.sleep(self._rng.choice((0, 0.1, 1, 4.5)))

    def _running(self) -> list[str]:
        return [node for node in self._cluster.nodes if node not in self._down]

    def _client(self) -> Client:
        return self._cluster.client(self._rng.choice(self._running()), timeout=3, retry_for=0)

    def _change_faults(self) -> None:
        choices = ["heal", "heal"] if self._is_split else ["split"]
        choices += ["start", "start"] * len(self._down)
        if len(self._down) < 2:
            choices.append("kill")
        if len(self._cluster.nodes) < NODES_MAX:
            choices.append("join")
        with suppress(ClusterError):  # For example, a new node can't reach its seeds.
            self._apply(self._rng.choice(choices))
        self._wait()

    def _apply(self, change: str) -> None:
        if change == "split":
            self._cluster.split(*self._rng.sample(self._running(), self._rng.randint(1, 2)))
            self._is_split = True
        elif change == "heal":
            self._cluster.heal()
            self._is_split = False
        elif change == "kill":
            self._down.append(self._rng.choice(self._running()))
            self._cluster.kill(self._down[-1])
        elif change == "start":
            self._cluster.start(self._down.pop(0))
        else:
            self._cluster.add()

    def _change_keys(self, count: int) -> None:
        for _ in range(count):
            with self._client() as client:
                if self._ledger.live and self._rng.random() < 0.3:
                    self._ledger.delete(client, self._rng.choice(list(self._ledger.live)))
                else:
                    self._ledger.write(client)

    def _list_keys(self, interrupt_at: int) -> None:
        def interrupt(number: int, _address: str, _request: Request) -> None:
            if number == interrupt_at:
                self._change_faults()

        try:
            with self._client() as client, before_each_request(interrupt):
                listed = client.keys(partial=True)
        except RequestError:
            self.tally["failed"] += 1
            return
        wrong = self._ledger.differences(listed)
        if not listed.complete:
            self.tally["incomplete and wrong" if wrong else "incomplete but exact"] += 1
        elif wrong and self._kind == "failover":
            self._presume_lost(wrong, listed)
            self.tally["complete, with lost writes"] += 1
        else:
            assert not wrong, f"the list is silently wrong about {sorted(wrong)}"
            self.tally["complete and exact"] += 1

    def _presume_lost(self, keys: set[str], listed: KeyList) -> None:
        """Stop changing these keys, so that a read can confirm the loss when the cluster has recovered."""
        for key in keys:
            self._presumed_lost[key] = key in listed
            self._ledger.live.pop(key, None)
            self._ledger.uncertain.add(key)

    def repair(self) -> None:
        self._cluster.heal()
        while self._down:
            self._cluster.start(self._down.pop())
        self._cluster.wait_until_ready()

    def check_final_state(self) -> None:
        """Check that the recovered cluster has a complete list, and that reads agree with it."""
        with self._cluster.client() as client:
            listed = client.keys(partial=True)
            for _ in range(40):
                if listed.complete:
                    break
                self._wait()
                listed = client.keys(partial=True)
            assert listed.complete, listed.detail
            wrong = self._ledger.differences(listed)
            assert not wrong or self._kind == "failover", sorted(wrong)
            presumed = self._presumed_lost | {key: key in listed for key in wrong}
            for key, was_listed in presumed.items():
                assert bool(client.get(key)) == was_listed, f"a list was silently wrong about {key}"


def run_trial(kind: ArchitectureName, seed: int, *, real: bool, rounds: int = 12) -> Counter[str]:
    """Run one trial, and return its tally. Raise AssertionError if a list is silently wrong."""
    if real:
        with LocalCluster(NODES, architecture=kind) as cluster:
            return Trial(cluster, kind, seed).run(rounds)
    return Trial(Simulation(NODES, seed=seed, architecture=kind), kind, seed).run(rounds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("first", type=int)
    parser.add_argument("last", type=int)
    parser.add_argument("--real", action="store_true")
    args = parser.parse_args()
    for kind in ARCHITECTURES:
        tally: Counter[str] = Counter()
        for seed in range(args.first, args.last + 1):
            try:
                tally += run_trial(kind, seed, real=args.real)
            except (AssertionError, ClusterError) as error:
                print(f"{kind}, seed {seed}: {error}", flush=True)
                tally["FAILED TRIALS"] += 1
        print(kind, dict(sorted(tally.items())), flush=True)


if __name__ == "__main__":
    main()
