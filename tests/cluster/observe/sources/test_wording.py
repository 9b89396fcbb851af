"""Tests the exact text of the health summaries and log lines for external clusters."""

import pytest
from msgspec.structs import replace

from cluster.observe.health.verdict import verdict
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.serf.adapter import SerfAdapter
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources import failover
from tests.cluster.observe.sources.failover import AFTER, DEAD, S1
from tests.cluster.observe.sources.judged.parting import (
    HALVES,
    LONG_NAMES,
    PARTED,
    WHOLE,
    Parting,
    agreed,
)
from tests.cluster.observe.sources.judged.unheard import (
    LOST,
    NAMES,
    PLACE,
    SUSPECTLESS,
    Watch,
    lone_node,
)
from tui.dashboard.options import DashboardOptions, startup_progress_text
from tui.dashboard.simulated_source import SimSource
from tui.scene import Scene
from tui.tabs.recovery import screen as recovery

OTHERS = NAMES[:2]


def healthy(**options):
    return Watch(**options).look(*NAMES, seconds=2)


def refusing():
    return healthy().look(*OTHERS, silent={LOST: "refused"}, seconds=1)


def parted(*phases, **options):
    parting = Parting(**options)
    for links in phases:
        parting.live(links)
    return parting


SCENARIOS = {
    "healthy": healthy,
    "connections are known": lambda: healthy(telling=SUSPECTLESS),
    "members not polled": lambda: Watch().look(NAMES[0]),
    "addresses not given": lambda: Watch(SerfAdapter.info).look(NAMES[0]),
    "connection closed": lambda: healthy().look(*OTHERS, silent={LOST: "closed"}),
    "refuses": refusing,
    "refuses in the first poll": lambda: Watch().look(*OTHERS, silent={NodeId(PLACE): "refused"}),
    "refuses for long": lambda: Watch().look(
        *OTHERS, silent={NodeId(PLACE): "refused"}, seconds=40
    ),
    "refused briefly": lambda: (
        healthy().look(*OTHERS, silent={LOST: "refused"}, seconds=0.5).look(*NAMES, seconds=2.25)
    ),
    "left": lambda: healthy().look(*OTHERS, silent={LOST: "refused"}, lost=MemberState.LEFT),
    "port mapper refuses": lambda: healthy(telling=SUSPECTLESS).look(
        *OTHERS, silent={LOST: "refused"}
    ),
    "lone node": lone_node,
    "three sides": lambda: parted(WHOLE, PARTED),
    "split from the start": lambda: parted(HALVES),
    "two sides": lambda: parted(WHOLE, PARTED, HALVES),
    "long names": lambda: parted(WHOLE, PARTED, names=LONG_NAMES),
    "master dead": failover.fallen,
    "replica promoted": failover.promoted,
    "back as a replica": failover.back_as_replica,
    "restarted": failover.restarted,
    "young replica": failover.young_replica,
    "alive but refusing": failover.alive_but_refusing,
}
VERDICTS = {
    "connections are known": "Healthy: 3 nodes are running and connected.",
    "healthy": "Healthy: 3 nodes are running.",
    "members not polled": "Unverified: could not check health on s2 and s3: their addresses were not given.",
    "addresses not given": "Unverified: could not check health on s2 and s3: their addresses were not given.",
    "connection closed": "Unverified: could not check health on s3: no response. s3 stopped responding; its peers consider it alive.",
    "refuses": "s3 refuses connections (1.0 s); no peer reports it yet.",
    "refuses in the first poll": "s3 refuses connections; no peer reports it yet.",
    "refuses for long": "s3 refuses connections; its peers consider it alive.",
    "refused briefly": "Healthy: 3 nodes are running. s3 was silent for 0.75 s, and no peer suspected it.",
    "left": "Healthy: 2 nodes are running. s3 has left.",
    "port mapper refuses": "Unverified: could not check health on s3: no response. s3 stopped responding; its peers consider it alive.",
    "lone node": "Healthy: 1 node is running. s1 is not connected to any node; its earlier peers, if any, are unknown.",
    "three sides": "The cluster has been split for 4.8 s: a@127.0.0.1 | b@127.0.0.1 | c@127.0.0.1, although every node responds to polls.",
    "split from the start": "The cluster is split: a@127.0.0.1 | b@127.0.0.1 c@127.0.0.1, although every node responds to polls.",
    "two sides": "The cluster has been split for 9.8 s: a@127.0.0.1 | b@127.0.0.1 c@127.0.0.1, although every node responds to polls.",
    "long names": f"The cluster has been split for 4.8 s: {' | '.join(LONG_NAMES)}, although every node responds to polls.",
    "master dead": "m1 is not responding; its peers declared it dead. 50% of the slots lack a reachable node.",
    "replica promoted": "m1 is not responding; its peers declared it dead. s1 took over its slots. Every key is stored on a single node.",
    "back as a replica": "m1 is back as a replica of s1. Waiting for m1 to sync with its master. 50% of the slots have 1 of 2 nodes.",
    "restarted": "Healthy: 3 nodes serve reads and writes, and any one can fail. m1 is back as a master.",
    "young replica": "Healthy: 3 nodes serve reads and writes, and any one can fail. m1 started 4 s ago, now a replica of s1.",
    "alive but refusing": "m1 refuses connections. 2 of 2 peers consider it alive again. 50% of the slots lack a reachable node.",
}


def verdict_text(scenario):
    state = SCENARIOS[scenario]()
    return verdict(state.view, state.at).text


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_verdict(scenario):
    assert verdict_text(scenario) == VERDICTS[scenario]


@pytest.mark.parametrize(("heard", "state"), [(NAMES, "cut off"), (OTHERS, "dead")])
def test_short_verdict_calls_a_member_dead_only_if_it_does_not_respond(heard, state):
    watch = healthy().look(*heard, lost=MemberState.DEAD, seconds=10)
    view = replace(
        watch.view, adapter_findings=(Finding("writes-refused", "Writes fail " + "x" * 70),)
    )
    assert f"{LOST} is {state}." in verdict(view, watch.at).text


def test_log_line_for_a_refused_connection():
    assert refusing().view.events[-1].text == "s3 refuses connections"


def test_texts_for_a_split():
    parting = Parting()
    assert agreed(parting.live(WHOLE))[1] == "3 of 3 views agree"
    scene = parting.live(PARTED)
    assert agreed(scene)[1] == "split, 3 sides: 1 | 1 | 1"
    (reason,) = build_status(scene.view, scene.now).reasons
    assert (
        reason.text == "the sides a@127.0.0.1 | b@127.0.0.1 | c@127.0.0.1 cannot reach each other"
    )
    assert scene.view.disagreements[0].text == "the cluster is split"
    assert scene.view.incidents[0].stage("back").waiting_on == "the other nodes to reach it again"


def test_stages_of_a_failover():
    story = failover.fallen()
    assert story.record.stage("promoted").waiting_on == "m1's successor to be elected"
    story.look(DEAD, {S1: AFTER})
    assert story.record.stage("covered").waiting_on == "m2 still routes clients to m1"
    waiting_on = failover.back_as_replica().record.stage("one view").waiting_on
    assert waiting_on == "m1 to sync with its master"


def test_log_of_a_failover():
    assert failover.lines(failover.promoted())[-6:] == [
        "m2 suspects m1 (PFAIL)",
        "s1 suspects m1 (PFAIL)",
        "m2 marked m1 as dead (FAIL)",
        "s1 marked m1 as dead (FAIL)",
        "s1 took over the slots of m1",
        "m2 saw s1 take over from m1",
    ]


@pytest.mark.slow
def test_master_that_returns_is_not_described_as_joining():
    story = failover.back_as_replica()
    assert {
        "m2 saw m1 rejoin after a restart",
        "m2 saw m1 become a replica of s1",
        "m1 follows s1 in epoch 2: it is now a replica",
    } <= set(failover.lines(story))
    tables = dict.fromkeys(failover.NAMES, failover.SWAPPED)
    for _ in range(130):
        story.look(silent=False, started=8_500_000, tables=tables)
        assert "joined" not in verdict(story.view, story.at).text


def test_different_slot_table():
    story = failover.other_table()
    text = build_status(story.view, story.at).verdict
    assert text.endswith(" s1 has a different slot table.")
    assert "rings" not in text


def test_dashboard_while_no_node_responds():
    options = DashboardOptions(waiting_message="waiting", connection_error=lambda: "no response")
    assert startup_progress_text(options, ClusterView()) == "no response; retrying…"


async def test_notices_when_a_simulation_is_paused_and_resumed():
    source = SimSource(Setup(5, 4), 1.0)
    notices = [source.press("freeze", source.now) for _ in range(2)]
    assert notices == ["Simulation paused.", "Simulation resumed."]


def test_failover_before_the_first_poll_is_not_measured():
    story = failover.Story()
    story.at = 14_000_000
    for _ in range(3):
        story.look(DEAD, dict.fromkeys(failover.NAMES, AFTER))
    lines = recovery.paint(Scene(story.view, story.at), 120, 36).lines()
    assert max(line.count("not measured") for line in lines) == 5
    assert "not needed" not in "".join(lines)
