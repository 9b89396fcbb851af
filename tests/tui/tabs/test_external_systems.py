"""Tests that a screen shows an explanation, instead of zeros, if an external system doesn't report
a metric.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.polling.registry import with_secret_file, without_secrets
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.state.system import reports_metric
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.values.members import MemberState, NodeId
from masterless.adapters.serf.replies import parse_log_fact
from masterless.cli.text.json_text import to_json
from masterless.cli.text.status_report import build_status
from tests.cluster.observe.sources.pictured import LOST, NAMES, TELLING, facts, row, scene_of
from tests.tui.picture import assert_golden_body
from tests.tui.story import START
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.tabs.keys import screen as key
from tui.tabs.members import screen as matrix
from tui.tabs.messages import screen as flow
from tui.tabs.metrics import screen as plots
from tui.tabs.node import screen as node
from tui.tabs.overview import screen as home
from tui.tabs.recovery import screen as recovery
from tui.tabs.ring import screen as ring
from tui.tabs.rooms import screen as rooms

SIZES = [(120, 36), (80, 24)]
Paint = Callable[[Scene, int, int], Frame]
SENTENCES: dict[str, tuple[Paint, str]] = {
    "ring": (ring.paint, "Serf has no ring"),
    "messages": (flow.paint, "Serf doesn't report its messages."),
    "rooms": (rooms.paint, "as each node reports itself"),
    "metrics": (plots.paint, "masterless doesn't read latencies from Serf."),
    "key": (key.paint, "Serf has no ring"),
}


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("name", SENTENCES)
def test_screen_without_data_explains_why(name: str, size: tuple[int, int]) -> None:
    paint, sentence = SENTENCES[name]
    assert sentence in text(paint(scene_of(3), *size))


@pytest.mark.parametrize("size", SIZES)
def test_overview_of_an_external_cluster_omits_unreported_metrics(size: tuple[int, int]) -> None:
    frame = home.paint(scene_of(3), *size)
    said = text(frame)
    assert "polled every 0.25 s" in said
    assert "health score 0" in said
    assert not any(word in said for word in ("ops/s", "p99", "hints"))
    assert_golden_body(f"foreign-home-{size[0]}x{size[1]}", frame)


@pytest.mark.parametrize("size", SIZES)
def test_node_screen_shows_only_reported_metrics(size: tuple[int, int]) -> None:
    frame = node.paint(replace(scene_of(3), selected=NAMES[0]), *size)
    said = text(frame)
    assert "goroutines" in said
    assert "writes/s" not in said
    assert "incarnation" not in said
    assert_golden_body(f"foreign-node-{size[0]}x{size[1]}", frame)


def test_derived_round_trip_is_marked_as_estimated() -> None:
    view = scene_of(3)
    assert "estimated round trip" in text(node.paint(view, 120, 36))
    assert "~0.4 ms" in text(node.paint(view, 80, 24))


def test_first_poll_includes_engine_specific_metrics() -> None:
    events = facts(0.25)
    assert sum(isinstance(fact.payload, MetricsReported) for fact in events) == len(NAMES)
    view = fold(ClusterView(), events)
    assert all(each.extras and each.round_trips for each in view.nodes.values())


def test_reported_metric_is_not_listed_as_missing() -> None:
    first = scene_of(1).view
    events = replace(TELLING, metrics=("keys", "ring", "messages"))
    nodes = {name: replace(each, engine_info=events) for name, each in first.nodes.items()}
    view = replace(first, nodes=nodes)
    assert reports_metric(view, "keys")
    assert not unavailable_reason(view, "ring")
    assert reports_metric(ClusterView(), "keys"), "our own clusters tell everything"


@pytest.mark.parametrize("size", SIZES)
def test_recovery_screen_shows_the_polling_precision(size: tuple[int, int]) -> None:
    frame = recovery.paint(scene_of(14, killed_s=3, back_s=8), *size)
    said = text(frame)
    assert "poll interval of 0.25 s" in said
    assert "< 0.25 s" in said
    assert " 0 ms" not in said, "nobody knows that"
    assert_golden_body(f"foreign-recovery-{size[0]}x{size[1]}", frame)


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_recovery_screen_lists_only_observable_stages(
    size: tuple[int, int],
) -> None:
    for scene in (scene_of(3), scene_of(14, killed_s=3, back_s=8)):
        said = text(recovery.paint(scene, *size))
        assert "Converged" in said
        assert not any(word in said for word in ("Hinted", "Re-replicate", "Anti-entropy"))


def test_unknown_gossip_source_is_shown_as_not_reported() -> None:
    frame = matrix.paint(replace(scene_of(6, killed_s=3), selected=LOST), 120, 36)
    assert "doesn't report how each node" in text(frame)
    assert "Gossip tree" not in text(frame)
    assert "by itself" not in text(frame)


def test_silent_member_opens_an_incident() -> None:
    view = scene_of(6, killed_s=3).view
    assert view.incidents[-1].subject == LOST


def dead_before_we_came() -> ClusterView:
    """Return the first view of a cluster whose third member is already dead."""
    rows = {n: row(n, MemberState.DEAD) for n in NAMES if n != LOST}
    looked = Poll(START, 250_000, rows, {LOST: "no answer"}, TELLING)
    return fold(ClusterView(), PollDiffer(START // 1_000).diff(looked))


def test_silence_that_predates_the_first_poll_has_no_duration() -> None:
    text = verdict(dead_before_we_came(), START + 1_000).text
    assert text.startswith("n3 is not responding; its peers declared it dead.")
    later = verdict(scene_of(6, killed_s=3).view, START + 6_000_000).text
    assert later.startswith("n3 has been silent for 3.2 s"), "of this we saw the last answer"


def test_status_json_has_null_for_unreported_fields() -> None:
    document = json.loads(to_json(build_status(dead_before_we_came(), START)))
    assert document["architecture"] is None
    for each in document["nodes"]:
        untold_ = ("share", "keys", "hints", "incarnation", "epoch", "rule")
        assert [each[name] for name in untold_] == [None] * 6, each["name"]


def test_events_from_agent_logs_contain_no_invented_figures() -> None:
    at = START + 5_000_000
    lines = (
        "memberlist: Failed UDP ping: n3 (timeout reached)",
        "memberlist: Suspect n3 has failed, no acks received",
        "memberlist: Marking n3 as failed, suspect timeout reached (0 peer confirmations)",
    )
    view = scene_of(3).view
    for number, line in enumerate(lines, start=1):
        word = parse_log_fact(line, NAMES[0], at)
        assert word is not None
        fact = Fact(NAMES[0], 1, 1_000 + number, at, at, word.payload, (), "inferred")
        view = fold(view, [fact])
    events = [event.text for event in view.events if event.at == at]
    assert sorted(events) == ["got no ack from n3", "suspects n3: no response"]


def test_matrix_omits_unreported_incarnations_and_times() -> None:
    said = text(matrix.paint(scene_of(3), 120, 36))
    assert "incarnation" not in said
    assert "knew it at boot" not in said


def test_long_names_leave_room_for_last_heard_times() -> None:
    names = [NodeId(f"r2710{number}") for number in range(1, 7)]
    rows = {
        name: PolledNode(
            name,
            dict.fromkeys(names, PolledState(MemberState.ALIVE)),
            last_contact={n: START for n in names if n != name},
        )
        for name in names
    }
    heard = replace(TELLING, engine="Redis", metrics=("heard", "keys", "operations", "ring"))
    differ, view = PollDiffer(1), ClusterView()
    for at in (START, START + 1_000_000):
        view = fold(view, differ.diff(Poll(at, 100_000, rows, {}, heard)))
    scene = Scene(view, START + 1_400_000, source="redis://10.0.0.1:6379")
    shown = text(home.paint(scene, 200, 55))
    assert "last heard" in shown
    assert shown.count(" 1.4s ") >= len(names)


@pytest.mark.parametrize("size", SIZES)
def test_unresponsive_node_does_not_show_zero_keys(size: tuple[int, int]) -> None:
    keyed = replace(TELLING, engine="Redis", metrics=("keys", "operations"))
    rows = {
        n: replace(row(n, MemberState.DEAD), keys=7, extras=(("master of", "5,461 slots"),))
        for n in NAMES
        if n != LOST
    }
    looked = Poll(START, 250_000, rows, {LOST: "no answer"}, keyed)
    view = fold(ClusterView(), PollDiffer(1).diff(looked))
    said = text(home.paint(Scene(view, START, source="redis://10.0.0.1:6379"), *size))
    line = next(each for each in said.splitlines() if "││ n3 " in each).partition("││")[2]
    assert " 0 " not in line
    assert size == (80, 24) or "master of 5,461 slots" in said, "a wide table has the details"


def test_address_without_a_user_is_shown_without_the_at_sign() -> None:
    assert without_secrets("redis://:secret@10.0.0.1:6379") == "redis://10.0.0.1:6379"
    assert without_secrets("redis://ann:secret@10.0.0.1:6379") == "redis://ann@10.0.0.1:6379"
    assert without_secrets("erlang://a@10.0.0.1") == "erlang://a@10.0.0.1"


def test_password_file_is_passed_in_the_form_that_each_engine_accepts(
    tmp_path: Path,
) -> None:
    file = tmp_path / "password"
    file.write_text("secret")
    at = "etcd://root@10.0.0.1:2379"
    assert with_secret_file(at, str(file)).startswith(f"{at}?password-file=")
    assert without_secrets(with_secret_file(at, str(file))) == at
    assert f"?password-file={file}" in with_secret_file("rediss://ann@10.0.0.1:6379", str(file))
