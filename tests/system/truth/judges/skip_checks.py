"""Compares each stage that is called "not needed" with the work that the simulator's nodes have."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.analysis.incidents.model import Incident, StageName
from cluster.observe.state.incident_accounts import incident_accounts
from tests.system.truth.runs.run import Run, Truth
from tui.explain.stages import displayed_incident
from tui.scene import Scene


def unneeded_stages(run: Run, scene: Scene) -> Iterator[str]:
    truths = run.last()
    accounts = incident_accounts(scene.view, scene.now)
    for account in accounts:
        if 0 < account.ended < truths[0].at or account.began > truths[0].at:
            continue  # Any work belongs to another incident.
        splits = [each for each in accounts if each.sides and each.stage("hints").open]
        work = set.intersection(*(_waiting_work(truth, account, splits) for truth in truths))
        for name in sorted(work & _unneeded(account)):
            yield f"{name} is not needed for {account.subject}, but its work waits"
    shown = displayed_incident(scene)
    if shown is None or scene.selected or "hints" not in _unneeded(shown):
        return
    for name in sorted(run.lasting_down()):
        if all(_has_hints_for_member(truth, name) for truth in truths):
            yield f"the strip skips Keep hints, but hints wait for {name}"


def _unneeded(incident: Incident) -> set[StageName]:
    return {stage.name for stage in incident.stages if stage.skipped and not stage.waiting_on}


def _has_hints_for_member(truth: Truth, name: str) -> bool:
    nodes = truth.running.values()
    is_member = all(name in node.ring.members for node in nodes)
    return is_member and any(name in node.hint_targets for node in nodes)


def _waiting_work(truth: Truth, incident: Incident, splits: Sequence[Incident]) -> set[StageName]:
    """Return the stages that have work. A hint that can't cross one of `splits` belongs to that
    split, whose Keep hints stage is running.
    """
    work: set[StageName] = set()
    for name, node in truth.running.items():
        targets = node.hint_targets.intersection(
            truth.running if incident.sides else incident.subjects
        )
        for split in splits:
            targets -= {target for target in targets if split.separates(name, target)}
        if any(incident.separates(name, target) for target in targets):
            work.update(("hints", "returned"))
        if name not in incident.subjects or incident.false_alarm:
            continue
        if node.receiving:
            work.add("returned")
        peers = {peer for owners in node.ring.owners if name in owners for peer in owners}
        if any(incident.separates(name, peer) for peer in peers):
            work.add("trees clean")
    return work
