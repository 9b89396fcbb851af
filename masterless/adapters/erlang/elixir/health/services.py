"""Reports a service that the nodes share, and that has disappeared from one of them.

One poll can't show whether a node should run a service, because nodes can have different roles. A
watcher knows that it should if it has seen the service there. A node that has restarted might run
another release, so its earlier services aren't expected. A stopped application has its own finding.
A service that stops on all nodes at once was removed on purpose. However, a failure that has been
reported on one node doesn't end by spreading to the others.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.view.format import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.elixir.state import ApplicationState, AppStates, SubjectAndFinding
from masterless.adapters.erlang.replies import PREFIX, strip_elixir_prefix
from masterless.adapters.erlang.rpc.guard_programs import RING_PREFIX


class _Service(NamedTuple):
    kind: str
    name: str
    process: str
    """The registered name whose presence shows that the service runs."""


class _NodeRun(NamedTuple):
    """The services that one run of a node has had, each with the applications that ran beside it."""

    creation: int
    services: dict[_Service, frozenset[str]]


def _running_services(state: ApplicationState) -> Iterator[_Service]:
    """Yield the shared services of a node. `horde` checks the instances that have fixed members."""
    hordes = (horde for horde in state.hordes.values() if horde.follows_nodes)
    candidates = [
        *(("pg scope", strip_elixir_prefix(name), "") for name in state.scopes),
        *((horde.type_label, horde.label, "") for horde in hordes),
        *(("PubSub", name, "") for name in state.pubsubs),
        *(("tracker", name, "") for name in state.trackers),
        *(("ring", name, RING_PREFIX) for name in state.rings),
    ]
    for kind, name, prefix in candidates:
        for process in (f"{prefix}{PREFIX}{name}", f"{prefix}{name}"):
            if process in state.registered:
                yield _Service(kind, name, process)


class ServiceTracker:
    """A tracker that remembers the shared services of each node."""

    def __init__(self, confirmation_us: int) -> None:
        self._confirmation_us = confirmation_us
        self._runs: dict[NodeId, _NodeRun] = {}
        self._lost_since: dict[_Service, TimeUs] = {}

    def check(self, states: AppStates, now: TimeUs) -> list[SubjectAndFinding]:
        """Record the services of one poll. Return a finding for each node that has lost some."""
        self._runs = {node: run for node, run in self._runs.items() if node in states}
        running = {node: set(_running_services(state)) for node, state in states.items()}
        lost: list[tuple[NodeId, _Service]] = []
        for node, state in sorted(states.items()):
            run = self._runs.get(node)
            if run is None or run.creation != state.creation:
                run = self._runs[node] = _NodeRun(state.creation, {})
            for service in running[node]:
                run.services[service] = state.applications.union(run.services.get(service, ()))
            if not state.registered or state.is_changing:
                continue
            peers = state.connected & states.keys()
            for service, applications in sorted(run.services.items()):
                is_gone = service.process not in state.registered
                is_shared = any(service in running[peer] for peer in peers)
                has_failed = now - self._lost_since.get(service, now) >= self._confirmation_us
                if is_gone and not has_failed and not any(service in e for e in running.values()):
                    del run.services[service]
                elif is_gone and (is_shared or has_failed) and applications <= state.applications:
                    lost.append((node, service))
        self._lost_since = {service: self._lost_since.get(service, now) for _, service in lost}
        return [(node, _finding(node, services)) for node, services in group_pairs(lost).items()]


def _finding(node: NodeId, services: list[_Service]) -> Finding:
    labels = joined([NodeId(f"{each.kind} `{each.name}`") for each in services], 2)
    verb, pronoun = ("has", "it") if len(services) == 1 else ("have", "them")
    return Finding(
        "application-stopped",
        f"The {labels} {verb} stopped on {node}",
        "the node no longer takes part",
        (node,),
        next_step=f"find the crash in the log, and then start {pronoun} again",
        short=f"`{services[0].name}` has stopped on {node}",
        short_step="check the log",
        subcode="shared-service-stopped",
    )


DIAGNOSES: Final = (
    Diagnosis(
        "application-stopped",
        ("shared-service-stopped",),
        "affected",
        "A `pg` scope, Horde instance, PubSub, tracker or ring has disappeared from a node, but its peers still run it. Only a dashboard or `--watch` can report this.",
    ),
)
