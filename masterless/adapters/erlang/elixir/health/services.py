"""Reports a service that the nodes share, and that has disappeared from one of them.

One poll can't show whether a node should run a service, because nodes can have different roles. A
watcher knows that it should if it has seen the service there. A stopped application has its own
finding.

A deploy can remove a service on purpose. A node that restarts without the service therefore raises
an alarm only if its applications have the same versions as before, and only while a peer still runs
the service. A service that is gone from all nodes causes only a notice. However, a failure that has
been reported on a running node doesn't end by spreading to the others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.elixir.state import ApplicationState, AppStates, SubjectAndFinding
from masterless.adapters.erlang.replies import PREFIX, strip_elixir_prefix
from masterless.adapters.erlang.rpc.guard_programs import RING_PREFIX

SERVICE_MISSING: Final = "shared-service-missing"
"""The subcode of an alarm that needs no confirmation, because the node has had its time to start."""
REMEMBERED_US: Final = 600_000_000
"""Time for which the services of a node that doesn't respond are remembered."""
MENTIONED_US: Final = 300_000_000
"""Time for which a service that is gone from all nodes is mentioned."""


class _Service(NamedTuple):
    kind: str
    name: str
    process: str
    """The registered name whose presence shows that the service runs."""


class _Sighting(NamedTuple):
    """The circumstances in which a node ran a service."""

    creation: int
    applications: frozenset[str]
    """All applications that have run beside the service since the node started."""
    versions: Mapping[str, str]
    was_shared: bool
    """Whether another node has run the service at the same time."""


class _NodeHistory(NamedTuple):
    """The services that a node has had, and the run and the time of its latest response."""

    services: dict[_Service, _Sighting]
    creation: int
    responded_at: TimeUs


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
        self._histories: dict[NodeId, _NodeHistory] = {}
        self._lost_since: dict[_Service, TimeUs] = {}
        self._gone_since: dict[_Service, TimeUs] = {}

    def check(self, states: AppStates, now: TimeUs) -> list[SubjectAndFinding]:
        """Record the services of one poll, and return the findings about those that are absent."""
        running = {node: set(_running_services(state)) for node, state in states.items()}
        self._record_services(states, running, now)
        self._forget_removed_services(states, now)
        stopped: list[tuple[NodeId, _Service]] = []
        missing: list[tuple[NodeId, _Service]] = []
        not_started: list[tuple[NodeId, _Service]] = []
        for node, service, sighting in self._absent_services(states):
            state = states[node]
            is_shared = any(service in running[peer] for peer in state.connected & states.keys())
            if sighting.creation == state.creation:
                is_expected = is_shared or self._has_failed(service, now)
                if is_expected and sighting.applications <= state.applications:
                    stopped.append((node, service))
            elif is_shared:
                is_same_release = sighting.versions.items() <= state.versions.items()
                if is_same_release and not state.is_new:
                    missing.append((node, service))
                else:
                    not_started.append((node, service))
        self._lost_since = {service: self._lost_since.get(service, now) for _, service in stopped}
        findings: list[SubjectAndFinding] = [
            (node, build_finding(node, services))
            for absences, build_finding in (
                (stopped, _stopped_finding),
                (missing, _missing_finding),
                (not_started, _not_started_notice),
            )
            for node, services in group_pairs(absences).items()
        ]
        if self._gone_since:
            findings.append(("", _gone_notice(sorted(self._gone_since))))
        return findings

    def _record_services(
        self, states: AppStates, running: Mapping[NodeId, set[_Service]], now: TimeUs
    ) -> None:
        self._histories = {
            node: history
            for node, history in self._histories.items()
            if now - history.responded_at <= REMEMBERED_US
        }
        node_counts = Counter(service for services in running.values() for service in services)
        for node, state in states.items():
            services = self._histories[node].services if node in self._histories else {}
            self._histories[node] = _NodeHistory(services, state.creation, now)
            for service in running[node]:
                applications, was_shared = state.applications, node_counts[service] > 1
                if earlier := services.get(service):
                    was_shared |= earlier.was_shared
                    if earlier.creation == state.creation:
                        applications |= earlier.applications
                services[service] = _Sighting(
                    state.creation, applications, dict(state.versions), was_shared
                )

    def _forget_removed_services(self, states: AppStates, now: TimeUs) -> None:
        """Stop expecting the services that no node runs, unless their failure has been reported."""
        for node, service, sighting in self._absent_services(states):
            state = states[node]
            has_restarted = sighting.creation != state.creation
            if self._might_run_somewhere(service, states) or self._has_failed(service, now):
                continue
            if has_restarted and state.is_new:
                continue
            del self._histories[node].services[service]
            has_stopped_application = not sighting.applications <= state.applications
            if sighting.was_shared and (has_restarted or not has_stopped_application):
                self._gone_since[service] = now
        self._gone_since = {
            service: since
            for service, since in self._gone_since.items()
            if now - since < MENTIONED_US and not self._might_run_somewhere(service, states)
        }

    def _absent_services(self, states: AppStates) -> list[tuple[NodeId, _Service, _Sighting]]:
        """Return the services that were seen on a node, and that the node now certainly lacks."""
        return [
            (node, service, sighting)
            for node, state in sorted(states.items())
            if state.registered and not state.is_changing
            for service, sighting in sorted(self._histories[node].services.items())
            if service.process not in state.registered
        ]

    def _might_run_somewhere(self, service: _Service, states: AppStates) -> bool:
        """Return whether a node runs the service, or ran it when the node could last be read."""
        for node, history in self._histories.items():
            if node in states and states[node].registered:
                is_running = service.process in states[node].registered
            else:
                sighting = history.services.get(service)
                is_running = sighting is not None and sighting.creation == history.creation
            if is_running:
                return True
        return False

    def _has_failed(self, service: _Service, now: TimeUs) -> bool:
        """Return whether the service has been reported as stopped on a running node."""
        return now - self._lost_since.get(service, now) >= self._confirmation_us


def _describe_services(services: list[_Service]) -> tuple[str, str]:
    """Return the start of a sentence, such as "The ring `carts` has", and the matching pronoun."""
    labels = joined([NodeId(f"{each.kind} `{each.name}`") for each in services], 2)
    verb, pronoun = ("has", "it") if len(services) == 1 else ("have", "them")
    return f"The {labels} {verb}", pronoun


def _stopped_finding(node: NodeId, services: list[_Service]) -> Finding:
    subject, pronoun = _describe_services(services)
    return Finding(
        "application-stopped",
        f"{subject} stopped on {node}",
        "the node no longer takes part",
        (node,),
        short=f"`{services[0].name}` has stopped on {node}",
        short_step="check the log",
        subcode="shared-service-stopped",
    ).with_steps(["find the crash in the log", f"start {pronoun} again"])


def _missing_finding(node: NodeId, services: list[_Service]) -> Finding:
    subject, pronoun = _describe_services(services)
    return Finding(
        "application-stopped",
        f"{subject} not started on {node} since the node restarted",
        "the node no longer takes part",
        (node,),
        short=f"`{services[0].name}` has not started on {node}",
        short_step=f"start {pronoun}",
        subcode=SERVICE_MISSING,
    ).with_steps(
        [f"start {pronoun} on {node}", f"if you removed {pronoun} on purpose, restart masterless"]
    )


def _not_started_notice(node: NodeId, services: list[_Service]) -> Finding:
    subject, _ = _describe_services(services)
    impact = f"{subject} not started on {node} since the node restarted"
    return Finding(
        "not-started", impact, nodes=(node,), alarm=False, subcode="shared-service-not-started"
    )


def _gone_notice(services: list[_Service]) -> Finding:
    subject, _ = _describe_services(services)
    impact = f"{subject} disappeared from all nodes"
    return Finding("not-started", impact, alarm=False, subcode="shared-service-gone")


DIAGNOSES: Final = (
    Diagnosis(
        "application-stopped",
        ("shared-service-stopped",),
        "affected",
        "A `pg` scope, Horde instance, PubSub, tracker or ring has disappeared from a node, but its peers still run it. Only a dashboard or `--watch` can report this.",
    ),
    Diagnosis(
        "application-stopped",
        (SERVICE_MISSING,),
        "affected",
        "A node has restarted with the same application versions, but without a shared service that its peers still run.",
    ),
    Diagnosis(
        "not-started",
        ("shared-service-not-started",),
        "none",
        "A node has restarted without a shared service, but it has other application versions or is less than 30 seconds old.",
    ),
    Diagnosis(
        "not-started",
        ("shared-service-gone",),
        "none",
        "A shared service has disappeared from all nodes in the last 5 minutes.",
    ),
)
