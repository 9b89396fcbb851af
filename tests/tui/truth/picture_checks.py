"""Compares the pictures of the recovery stages with the simulator's network and disks.

The checks read a picture as a user does, from its arrows and their labels. The judge never reads a
fact: it has every packet that the simulator sent or delivered, and the state of the disks.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from cluster.config import SECOND
from cluster.messages import (
    KINDS,
    Ack,
    Compound,
    FetchPage,
    Ping,
    PingReq,
    ReplicaWrite,
    ReplicaWritten,
    TreeRoots,
    Vote,
)
from cluster.store.ring import partition_of
from cluster.values.members import NodeId
from tests.tui.truth.run import REPORT_US, Truth
from tests.tui.truth.scenario_run import ScenarioRun
from tests.tui.truth.scenarios import Scenario
from tui.scene import Scene
from tui.status.details.incident_stages import incident_stages
from tui.status.details.key_copies import snapshot_copies
from tui.status.details.pictures import join_or_drain_picture, stage_picture
from tui.status.details.pictures.model import StagePicture
from tui.status.details.write_steps import Link, Remark, Step
from tui.status.stories.sequence import CLIENT


class Traffic(NamedTuple):
    at: int
    source: NodeId
    target: NodeId
    body: object
    claims: tuple


class WiretappedRun(ScenarioRun):
    """A run that also records every message."""

    def __init__(self, scenario: Scenario) -> None:
        super().__init__(scenario)
        self.sent: dict[tuple[NodeId, NodeId], list[Traffic]] = {}
        self.delivered: dict[tuple[NodeId, NodeId], list[Traffic]] = {}
        self.opinions: set[tuple[NodeId, NodeId, str]] = set()
        self.stored: dict[NodeId, list[tuple[int, list[str]]]] = {}
        """Each change of the followed key on each disk, with its time."""
        self.checked: Counter[str] = Counter()
        """Number of comparisons of each kind."""
        send = self.world._send

        def record_and_send(host, effect) -> None:
            self._record(self.sent, effect.to, effect.packet)
            self._record_state(host)
            send(host, effect)

        self.world._send = record_and_send
        self.world.packet_watchers.append(
            lambda host, packet: self._record(self.delivered, host.name, packet)
        )

    def _record(self, table, target: NodeId, packet) -> None:
        bodies = packet.body.messages if isinstance(packet.body, Compound) else (packet.body,)
        for body in bodies:
            claims = (*packet.claims, *getattr(body, "claims", ()))
            entry = Traffic(self.world.now, packet.sender, target, body, claims)
            table.setdefault((packet.sender, target), []).append(entry)

    def _record_state(self, host) -> None:
        if host.node is not None:
            for claim in host.node.members.claims.values():
                self.opinions.add((host.name, claim.name, claim.state.label))
        key = self.simulation.copies.key.encode()
        record = host.disk.record(partition_of(key, self.scenario.partitions), key)
        values = _values(record.versions if record else None)
        history = self.stored.setdefault(host.name, [])
        if not history or history[-1][1] != values:
            history.append((self.world.now, values))

    def truth(self) -> Truth:
        for host in self.world.hosts.values():
            self._record_state(host)
        return super().truth()

    def is_observed(self, fact) -> bool:
        return True


def _values(versions) -> list[str]:
    siblings = versions.siblings if versions else ()
    return sorted(each.value.decode() for each in siblings if each.value is not None)


def _parse_values(text: str) -> list[str]:
    return [] if text == "nothing" else sorted(text.split(" / "))


class Judge:
    """Checks one picture against the period from `since` until now."""

    def __init__(self, run: WiretappedRun, since: int, settled_at: int) -> None:
        self.run, self.since, self.settled_at = run, since, settled_at
        self.key = run.view.followed.key.encode()

    def delivered(self, source: NodeId, target: NodeId, kind: type = object) -> list[Traffic]:
        entries = self.run.delivered.get((source, target), ())
        return [each for each in entries if each.at >= self.since and isinstance(each.body, kind)]

    def faults(self, picture: StagePicture) -> Iterator[str]:
        for step in dict.fromkeys((*picture.steps, *picture.brief_steps)):
            if step.links and not self.is_true_arrow(step):
                yield f"false arrow: {step.labels[0]} {step.links}"
            for mark in (*step.marks, *filter(None, [step.remark])):
                if not self.is_true_mark(mark):
                    yield f"false mark on {mark.node}: {mark.labels[0]}"
        yield from self.card_faults(picture)

    def is_true_arrow(self, step: Step) -> bool:
        label = step.labels[0]
        links = [link for link in step.links if CLIENT not in link[:2]]
        for pattern, check in _ARROWS:
            if match := re.fullmatch(pattern, label):
                self.run.checked[check.__name__] += 1
                return check(self, step, links, *match.groups())
        # The remaining arrows belong to a traced write.
        return all(self.delivered(*link[:2]) for link in links if link.ending == "arrived")

    def unanswered_ping(self, step: Step, links: list[Link], target: str) -> bool:
        ((source, receiver, ending),) = links
        acks = self.delivered(receiver, source, Ack)
        answered = {each.body.number for each in acks if each.at <= step.at}
        pings = [
            each
            for each in self.run.sent.get((source, receiver), ())
            if isinstance(each.body, Ping) and 0 <= step.at - each.at < 5 * SECOND
        ]
        is_unanswered = any(each.body.number not in answered for each in pings)
        return (receiver, ending) == (target, "lost") and is_unanswered

    def probe_request(self, step: Step, links: list[Link], target: str) -> bool:
        requests = self.delivered(*links[0][:2], PingReq)
        return any(each.body.target == target and each.at >= step.at for each in requests)

    def gossip(self, step: Step, links: list[Link], name: str, state: str) -> bool:
        def has_arrived(link: Link) -> bool:
            entries = [each for each in self.delivered(*link[:2]) if each.at >= step.at]
            claims = (claim for each in entries for claim in each.claims)
            return any((claim.name, claim.state.label) == (name, state) for claim in claims)

        return all(map(has_arrived, links))

    def own_news(self, step: Step, links: list[Link], word: str) -> bool:
        return self.gossip(step, links, links[0].source, "left" if word == "leaving" else word)

    def hints(self, step: Step, links: list[Link], count: str, value: str | None = None) -> bool:
        """Hints have negative numbers. A key that is written again during its delivery is sent twice."""
        acknowledged, early_keys, values = 0, 0, []
        for source, target, _ in links:
            writes = {e.body.number: e.body for e in self.delivered(source, target, ReplicaWrite)}
            acks = self.delivered(target, source, ReplicaWritten)
            acks = [e for e in acks if e.body.number < 0 and e.body.number in writes]
            acknowledged += len(acks)
            early = (e for e in acks if step.at <= e.at < self.settled_at and not e.body.refused)
            early_keys += len({writes[each.body.number].key for each in early})
            hinted = (writes[each.body.number] for each in acks)
            values += [_values(each.versions) for each in hinted if each.key == self.key]
        if value is not None:
            self.run.checked["hinted_value"] += 1
            if not any(set(_parse_values(value)) <= set(each) for each in values):
                return False
        return early_keys <= int(count.replace(",", "")) <= acknowledged

    def hinted_write(self, step: Step, links: list[Link], value: str) -> bool:
        """This is a delivered hint, or a write that leaves a hint."""
        return all(
            any(
                each.body.key == self.key and set(_parse_values(value)) <= set(_values(each.body.versions))
                for each in self.delivered(*link[:2], ReplicaWrite)
            )
            for link in links
            if link.ending == "arrived"
        )  # fmt: skip

    def partitions(self, step: Step, links: list[Link], count: str) -> bool:
        pages = [each for link in links for each in self.delivered(*link[:2], FetchPage)]
        has_all_links = all(self.delivered(*link[:2], FetchPage) for link in links)
        return has_all_links and int(count) <= sum(each.body.last for each in pages)

    def copied_value(self, step: Step, links: list[Link], value: str) -> bool:
        pages = self.delivered(*links[0][:2], FetchPage)
        records = [record for each in pages for record in each.body.records]
        return any(key == self.key and _values(v) == _parse_values(value) for key, v in records)

    def comparison(self, step: Step, links: list[Link]) -> bool:
        return any(self.delivered(*link[:2], TreeRoots) for link in links)

    def votes(self, step: Step, links: list[Link], candidate: str) -> bool:
        return all(
            link.target == candidate
            and any(e.body.granted and not e.body.pre_vote for e in self.delivered(*link[:2], Vote))
            for link in links
        )

    def master_data(self, step: Step, links: list[Link]) -> bool:
        kinds = ({KINDS[type(each.body)] for each in self.delivered(*link[:2])} for link in links)
        return all("surveypage" in each for each in kinds)

    def is_true_mark(self, mark: Remark) -> bool:
        label = mark.labels[0]
        if match := re.fullmatch(r"(.+) → (.+)", label):
            self.run.checked["changed_value"] += 1
            stored = [[], *(values for _, values in self.run.stored[mark.node])]
            before, after = map(_parse_values, match.groups())
            return before in stored and after in stored[stored.index(before) :]
        if match := re.fullmatch(r"suspects (\w+)", label):
            self.run.checked["opinion"] += 1
            return (mark.node, match[1], "suspect") in self.run.opinions
        if match := re.fullmatch(r"(\w+) is dead", label):
            self.run.checked["opinion"] += 1
            return (mark.node, match[1], "dead") in self.run.opinions
        if match := re.fullmatch(r"copies (\d+) partitions?", label):
            self.run.checked["partitions"] += 1
            pages = [e for name in self.run.world.hosts for e in self.delivered(name, mark.node, FetchPage)]  # fmt: skip
            return int(match[1]) <= sum(each.body.last for each in pages)
        return True

    def card_faults(self, picture: StagePicture) -> Iterator[str]:
        snapshot = picture.snapshot
        if snapshot is None:
            return
        for name, copy in snapshot_copies(snapshot, self.key.decode()).nodes.items():
            if copy.values and not copy.last_known:
                self.run.checked["card"] += 1
                history = self.run.stored[name]
                earlier = [values for at, values in history if at < snapshot.at - REPORT_US]
                near = [v for at, v in history if -REPORT_US <= at - snapshot.at <= 2 * REPORT_US]
                if sorted(copy.values) not in (*earlier[-1:], *near):
                    yield f"false card of {name}: {copy.values}"


_ARROWS = (
    (r"ping (\w+), no reply", Judge.unanswered_ping),
    (r"ping (\w+) for me", Judge.probe_request),
    (r"gossip: (\w+) (?:is|has) (\w+)", Judge.gossip),
    (r"I am (alive|leaving)", Judge.own_news),
    (r"([\d,]+) hints, with (.+)", Judge.hints),
    (r"([\d,]+) (?:more )?hints?(?: from \d+ nodes)?", Judge.hints),
    (r"hint (.+)", Judge.hinted_write),
    (r"(?:\w+ copies|copy) (\d+) partitions?", Judge.partitions),
    (r"copy of .*", Judge.master_data),
    (r"copy (.+)", Judge.copied_value),
    (r"compare.*", Judge.comparison),
    (r"vote for (\w+)", Judge.votes),
)


def picture_faults(run: WiretappedRun, scene: Scene) -> Iterator[str]:
    """Yield what is false in the pictures of all incidents, and of the latest join or drain."""
    view, key = scene.view, scene.view.followed.key
    for incident in view.incidents:
        for stage in incident_stages(scene.view, scene.now, incident):
            if stage.began:
                judge = Judge(run, incident.began - SECOND, (stage.ended or scene.now) - REPORT_US)
                for fault in judge.faults(stage_picture(view, incident, stage, key)):
                    yield f"{incident.subjects}, {stage.name}: {fault}"
    for episode_id in view.episodes.ids:
        if episode_id.kind in ("join", "drain"):
            judge = Judge(run, episode_id.began - SECOND, scene.now - REPORT_US)
            for fault in judge.faults(join_or_drain_picture(view, episode_id, key)):
                yield f"{episode_id.kind}: {fault}"


def check_pictures(scenario: Scenario) -> tuple[list[str], Counter[str]]:
    """Run a scenario and end its faults. Return the false statements, and what was compared."""
    run = WiretappedRun(scenario)
    faults = dict.fromkeys(fault for scene in run.scenes() for fault in picture_faults(run, scene))
    run.end_all_faults()
    run._advance(2 * SECOND)
    faults |= dict.fromkeys(picture_faults(run, Scene(run.view, run.world.now)))
    return list(faults), run.checked
