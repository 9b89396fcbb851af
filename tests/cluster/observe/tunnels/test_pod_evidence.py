"""Tests of the effect of Kubernetes pods on the verdict, `--without` and `--wait`."""

from __future__ import annotations

import json
from contextlib import closing

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.pod_evidence import PodEvidence
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.tunnels.kubernetes import KubernetesTunnel
from cluster.observe.tunnels.options import PodSelection
from cluster.observe.tunnels.pods import parse_pods
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState
from cluster.values.observer.evidence import Evidence, Requirement
from masterless.adapters.etcd.adapter import EtcdAdapter
from masterless.cli.text.status_report import predict_outage

NOW, NAMES = 1_700_000_000_000_000, ("e1", "e2", "e3")


def view_with(*phases: str) -> ClusterView:
    """Return three members that announce IP addresses. The last two share a Kubernetes node."""
    items = []
    for number, phase in enumerate(phases, 1):
        metadata = {"name": f"db-{number}"}
        status = {"phase": "Running", "podIPs": [{"ip": f"10.0.0.{number}"}]}
        if phase == "Terminating":
            metadata["deletionTimestamp"] = "2023-11-14T22:14:00Z"
        if phase == "Pending":
            status = {"phase": phase, "conditions": [{"reason": "Unschedulable"}]}
        spec = {"nodeName": f"worker-{min(number, 2)}"}
        items.append({"metadata": metadata, "spec": spec, "status": status})
    up = tuple(name for name, phase in zip(NAMES, phases, strict=False) if phase != "Pending")
    opinions = {
        name: PolledState(
            MemberState.ALIVE if name in up else MemberState.DEAD, f"10.0.0.{name[1]}:2379"
        )
        for name in NAMES
    }
    evidence = Evidence(NAMES, (Requirement("quorum", "the quorum", up, 2),))
    rows = {name: PolledNode(name, opinions) for name in up}
    with closing(KubernetesTunnel(PodSelection(None, "prod", "app=db"), {})) as tunnel:
        tunnel.pods = parse_pods(json.dumps({"items": items}).encode())
        poll = PodEvidence(tunnel).add_to(
            Poll(NOW, 1, rows, {}, EtcdAdapter.info, evidence=evidence)
        )
    return fold(ClusterView(), PollDiffer(1).diff(poll))


@pytest.mark.parametrize(
    ("phases", "outcome", "waits"),
    [
        (("Running", "Running", "Running"), "safe", False),
        (("Running", "Terminating", "Running"), "fails", True),
        (("Terminating", "Running", "Running"), "safe", True),
        (("Running", "Running", "Pending"), "fails", True),
        (("Running", "Running", "Running", "Pending"), "unknown", True),
    ],
)
def test_pods_that_stop_or_start_affect_the_next_restart(phases, outcome, waits) -> None:
    view = view_with(*phases)
    assert predict_outage(view, NOW, ["e1"]).outcome == outcome
    assert bool(reason_to_delay_restart(view, NOW)) == waits
    assert any(f.subcode == "tolerant" for f in assess_health(view, NOW).findings) != waits


@pytest.mark.parametrize(
    ("name", "nodes"), [("db-2", ["e2"]), ("pod/db-1", ["e1"]), ("worker-2", ["e2", "e3"])]
)
def test_pod_or_kubernetes_node_selects_its_members(name, nodes) -> None:
    assert predict_outage(view_with(*["Running"] * 3), NOW, [name]).nodes == nodes
