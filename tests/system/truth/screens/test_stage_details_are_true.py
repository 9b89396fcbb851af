"""Compares the details of Recovery's stages, and its graph of hints, with the nodes' own states."""

from __future__ import annotations

import re
from collections.abc import Callable
from itertools import permutations

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.model import IncidentStage
from cluster.config import MS
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.protocol.messages import Ping
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.util.glyphs import SETS
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.judges.number_checks import WatchedCluster
from tests.tui.story import with_selection
from tui.panels.stages.chart import FIGURE_COLUMNS
from tui.panels.stages.chart_figures import incident_time_axis
from tui.panels.stages.chart_texts import describe_stage_status
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

DEMO = {"partitions": 8, "profile": "interactive"}
WRITE = "write some keys"
SAMPLE_AGE_US = 500 * MS
"""A sample can be as old as its own interval and that of the nodes' reports."""


def truths(
    cluster: WatchedCluster, incident: IncidentAccount, stage: IncidentStage
) -> dict[str, Callable[[], bool]]:
    """Return a check for each wording. n3 has failed, or n1 and n2 are split from the rest."""
    tap, hosts = cluster.tap, cluster.tap.world.hosts

    def at_end(name: str, topic: str):
        return tap.states(name, topic, stage.ended, stage.ended)[-1]

    running = [name for name in hosts if at_end(name, "running")]
    every_peer = [(name, "n3") for name in hosts if name != "n3"]
    peers = [(name, "n3") for name in running if name != "n3"]
    across = [(a, b) for a, b in permutations(hosts, 2) if (a <= "n2") != (b <= "n2")]

    def opinions(pairs: list[tuple[str, str]]) -> set[str]:
        return {at_end(observer, "opinions")[subject] for observer, subject in pairs}

    def were_probed_in_vain(pairs: list[tuple[str, str]]) -> bool:
        sent = [each for pair in pairs for each in tap.sent[pair] if isinstance(each.body, Ping)]
        replies = [each for a, b in pairs for each in tap.delivered[b, a]]
        last_reply = max(each.at for each in replies if each.at < stage.ended)
        return any(last_reply < each.at < stage.ended for each in sent)

    def has_refuted() -> bool:
        return len(tap.states("n3", "incarnation", incident.began, stage.ended)) > 1

    def have_one_ring() -> bool:
        return len({at_end(name, "ring").owners for name in running}) == 1

    def do_replicas_match() -> bool:
        """Compare the keys on the disks. No client has written a key since the return."""
        owners = at_end("n1", "ring").owners
        keys = {name: set(host.disk.partition_key_pairs()) for name, host in hosts.items()}
        return all(
            (partition, key) in keys[owner]
            for partition, key in set().union(*keys.values())
            for owner in owners[partition]
        )

    return {
        "n3 missed a probe": lambda: were_probed_in_vain(peers),
        "n3 didn't respond in time": lambda: not has_refuted() and "dead" in opinions(peers),
        "n3 responded in time": lambda: has_refuted() and "dead" not in opinions(peers),
        "every peer marked n3 as dead": lambda: opinions(every_peer) == {"dead"},
        "every peer marked n3 as alive": lambda: opinions(every_peer) == {"alive"},
        "peers marked n3 as dead": lambda: opinions(peers) == {"dead"},
        "no hints remain for n3": lambda: not any(at_end(n, "hints").get("n3") for n in running),
        "n3 has its partitions again": lambda: (
            at_end("n3", "ring").replica_counts()["n3"] > 0 and not at_end("n3", "receiving")
        ),
        "n3 matches other replicas": do_replicas_match,
        "members and rings agree": lambda: (
            have_one_ring() and len({at_end(name, "view") for name in running}) == 1
        ),
        "the split blocked a probe": lambda: were_probed_in_vain(across),
        "the split blocked responses": lambda: "dead" in opinions(across),
        "sides marked each other dead": lambda: opinions(across) == {"dead"},
        "sides see each other alive": lambda: opinions(across) == {"alive"},
        "the sides use one ring again": have_one_ring,
        "the sides' replicas match": do_replicas_match,
    }


@pytest.mark.parametrize(
    ("profile", "steps", "expected"),
    [
        ("interactive", ("kill n3", 2, "start n3", 3), "every peer marked n3 as dead"),
        ("interactive", ("pause n3", 2, "resume n3", 2), "n3 responded in time"),
        ("interactive", ("kill n5", 1, "kill n3", 2), "peers marked n3 as dead"),
        ("interactive", ("split n1,n2", 6, WRITE, 1, "heal", 4), "the sides' replicas match"),
        ("interactive", ("split n1,n2", 6, "heal", 3), "the sides use one ring again"),
        ("demo", ("kill n3", 10, WRITE, 1, "start n3", 4), "n3 has its partitions again"),
    ],
)
def test_details_of_finished_stages_are_true(profile: str, steps: tuple, expected: str) -> None:
    cluster = WatchedCluster(5, partitions=8, profile=profile, background_writes=False)
    for step in steps:
        if step == WRITE:
            for number in range(8):
                cluster.send(
                    ManualRequest(number, KeyRequest("put", f"key{number}", "tea", NodeId("n1")))
                )
        else:
            cluster.run(step)
    scene = cluster.scene
    incident = incident_accounts(scene.view, scene.now)[-1]
    painted = "\n".join(paint_screen("recovery", scene, 120, 36).lines())
    assert expected in painted
    narrow = paint_screen("recovery", with_selection(scene, scroll=1), 80, 24).lines()
    assert not any("finished" in line for line in narrow), "a wording is too long"
    for stage in incident.stages:
        # `test_recovery_figures.py` judges the stages that have a count.
        if stage.ended and not (stage.skipped or stage.count):
            (text, *_), _ = describe_stage_status(scene, incident, stage)
            assert text in painted
            assert truths(cluster, incident, stage)[text](), text


@pytest.mark.parametrize(
    ("steps", "targets"),
    [
        (("kill n5", 1, "kill n3", 3, "start n3", 3), "n3"),
        (("split n1,n2", 5, "heal", 4), "n1 n2 n3 n4 n5"),
    ],
)
def test_graph_follows_the_hints_on_the_nodes(steps: tuple, targets: str) -> None:
    cluster = WatchedCluster(5, answers_per_s=10, **DEMO).run(*steps)
    scene = replace(cluster.scene, selected=NodeId("n3"))
    lines = paint_screen("recovery", scene, 120, 36).lines()
    (row,) = (line for line in lines if re.match(r"│ +hints ", line))
    left = row.index("hints ") + len("hints ")
    right = next(line.index("took") for line in lines if "took  details" in line) + len("took")
    incident = incident_accounts(scene.view, scene.now)[-1]
    axis = incident_time_axis(incident, scene.now, left, right - FIGURE_COLUMNS - left)

    def true_count(extreme: Callable, since: int, until: int) -> int:
        return sum(
            extreme(each.get(target, 0) for each in cluster.tap.states(name, "hints", since, until))
            for name in cluster.running
            for target in targets.split()
        )

    bars = SETS[scene.glyphs].spark[:-1]
    heights = [bars.index(cell) for cell in row[left : left + axis.width].rstrip()]
    assert (max(heights), heights[-1]) == (len(bars) - 1, 0)
    hints_per_step = true_count(max, axis.began, scene.now) / max(heights)
    column_us = axis.span_us // axis.width
    for column, height in enumerate(heights):
        at = axis.began + column * column_us
        period = at - SAMPLE_AGE_US, at + column_us
        assert true_count(min, *period) <= (height + 1) * hints_per_step, column
        assert true_count(max, *period) >= (height - 1) * hints_per_step, column
