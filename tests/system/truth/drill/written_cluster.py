"""A simulated cluster with the `lan` profile, whose clients' failures are counted."""

from __future__ import annotations

from cluster.config import LAN
from cluster.protocol.effects import Response
from cluster.protocol.messages import PutRequest, WriteResponse
from tests.system.truth.drill.cluster import DrillCluster
from tests.system.truth.runs.late_observer import Schedule


class WrittenCluster(DrillCluster):
    """A cluster with the ledger of its clients."""

    def __init__(self, architecture: str = "masterless", nodes: int = 3, **options) -> None:
        super().__init__(Schedule((), nodes, architecture, config=LAN, **options))
        self.failures: list[tuple[int, str]] = []

    def write(self, count: int, *names: str, quorum: int = 0) -> None:
        for number in range(count):
            name = names[number % len(names)]

            def on_response(response: Response | None, name: str = name) -> None:
                if not (isinstance(response, WriteResponse) and response.outcome == "ok"):
                    self.failures.append((self.now, name))

            request = PutRequest(b"k%d" % self.now, b"x", "text/plain", {}, quorum)
            self.world.ask(name, request, on_response)
            self.simulation.run(0.3)
        self.simulation.run(3)

    def fail_writes(self, count: int, *names: str) -> None:
        """Cause an outage in which no probe is missed."""
        for name in self.running:
            self.world.host(name).disk.full = True
        self.write(count, *names)
        for name in self.running:
            self.world.host(name).disk.full = False
