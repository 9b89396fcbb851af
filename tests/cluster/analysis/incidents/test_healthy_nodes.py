"""Tests that no failure is recorded for a healthy node, even if a partitioned node reports it as
dead.
"""

from __future__ import annotations

from random import Random

import pytest

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.config import MS, SECOND
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import FaultAction, toggle_if_repeated
from cluster.values.faults import FaultCommand
from cluster.values.members import NodeId

HURTING: tuple[FaultCommand, ...] = ("isolate", "isolate", "split", "pause", "kill")
MENDING: tuple[FaultCommand, ...] = ("undo", "undo", "heal", "resume", "start")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(30))
def test_only_nodes_with_injected_faults_have_incidents(seed: int) -> None:
    rng = Random(seed)
    nodes = 5 + seed % 3
    session = WatchSession(Setup(seed, nodes, duration_us=90 * SECOND, rooms=0, answers_per_s=0))
    log, at, then = IncidentLog(), START, START + 7 * SECOND
    hurt: set[NodeId] = set()
    while at < START + 40 * SECOND:
        at += 250 * MS
        behind = True
        while behind:
            answer = session.handle_command(AdvanceTime(at, 10_000_000))
            behind = answer.behind
            for fact in answer.facts:
                log = update_incident_log(log, fact)
        if at >= then:
            verb, name = rng.choice(HURTING + MENDING), f"n{rng.randint(1, 3)}"
            answer = session.handle_command(
                toggle_if_repeated(FaultAction(verb, () if verb in ("undo", "heal") else (name,)))
            )
            if verb in HURTING and answer.message:
                hurt.add(NodeId(name))
            for fact in answer.facts:
                log = update_incident_log(log, fact)
            then = at + rng.randint(1, 14) * 500 * MS
        failed = {incident.subject for incident in log.incidents}
        assert failed <= hurt, f"at {(at - START) / SECOND} s"
