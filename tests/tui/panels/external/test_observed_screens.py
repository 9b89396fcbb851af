"""Tests the screens and commands for an external system with groups, rings, traffic and processes."""

from __future__ import annotations

import json
import re

import pytest
from msgspec.structs import replace

from cluster.facts.pack import pack_facts, unpack_facts
from cluster.observe.health.findings import cluster_state
from cluster.observe.rings.ring_ranges import build_layout
from cluster.observe.state.data.placement import Health
from cluster.observe.state.observed import ring_availability
from cluster.observe.view.node_labels import abbreviate_names
from cluster.observe.view.screen_names import ScreenName
from cluster.util.grammar import capitalized
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import GroupView, SkippedCheck
from cluster.values.snapshot import HintCount
from masterless.cli.errors import CommandError
from masterless.cli.text.json_text import to_json
from masterless.cli.text.members import format_group_members
from masterless.cli.text.ring import rings_json, rings_text
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.tui.observed_cluster import (
    NAMES,
    TEMPLATE,
    A,
    B,
    C,
    D,
    ObservedCluster,
    carts,
    even_layout,
)
from tui.dashboard.selection import Selection, apply_shortcut
from tui.panels.external.picture import PARTS, worst_health_per_arc
from tui.tab_selection import TabSelection
from tui.tabs.registry import PAINTERS, paint_screen


def healthy(names: tuple[NodeId, ...] = NAMES) -> ObservedCluster:
    cluster = ObservedCluster(names)
    cluster.poll(6)
    return cluster


def failing(names: tuple[NodeId, ...] = NAMES) -> ObservedCluster:
    """Return a cluster with three problems: a node is dead, two processes have the same name,
    and one node disagrees about the ring and a group's members.
    """
    cluster, (a, b, c, d) = healthy(names), names[:4]
    moved = tuple(replace(p, node=a) if p.node == d else p for p in carts(*names))
    cluster.down, cluster.fields["named_processes"] = {d}, (*moved, replace(moved[0], node=b))
    cluster.overrides[c] = {
        "rings": {**cluster.rings, "orders": even_layout([a, b, c])},
        "groups": (GroupView("Horde registry", "Shop.Registry", (c,)),),
        "hints": (HintCount(d, 40, 0),),
    }
    cluster.poll(4)
    return cluster


def text(
    cluster: ObservedCluster, screen: ScreenName, size: tuple[int, int], **fields: object
) -> str:
    lines = paint_screen(screen, cluster.scene(**fields), *size).lines()
    return "\n".join(" ".join(line.split()) for line in lines)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), (120, 36), (200, 55)])
def test_each_tab_shows_its_part_of_a_failure(size: tuple[int, int]) -> None:
    cluster = failing()
    expected: dict[ScreenName, list[str]] = {
        "overview": ["users", "50%", "Restart"],
        "ring": ["50.0%", "3 nodes agree", "dead"],
        "members": ["Shop.Registry", "▐"],
        "messages": ["16 kB", "hints"],
        "recovery": ["3 processes", "cart-11", f"3 on {A}"],
        "rooms": ["cart-0 ✕ duplicate", "1 duplicate name"],
    }
    for screen, parts in expected.items():
        shown = text(cluster, screen, size)
        assert all(part in shown for part in parts), shown


@pytest.mark.slow
@pytest.mark.parametrize("count", [4, 30])
def test_every_screen_can_be_painted_at_any_size(count: int) -> None:
    cluster = failing(tuple(NodeId(f"webshop-{n}@fd00:0:1a2b::{n}") for n in range(count)))
    for size in ((40, 12), (72, 20), (100, 30)):
        for screen in PAINTERS:
            scene = cluster.scene(
                selected=cluster.names[-1],
                colour=False,
                glyphs="ascii",
                selection=TabSelection(partition=3),
            )
            assert len(paint_screen(screen, scene, *size).lines()) == size[1]


def test_the_shortcut_switches_rings_and_the_worst_ring_is_the_default() -> None:
    cluster = failing()
    selection = apply_shortcut(Selection("ring"), "next_ring", cluster.view, cluster.at)
    assert "Database users" in text(cluster, "ring", (120, 36))
    shown = text(
        cluster,
        "ring",
        (120, 36),
        followed_key="123456789",
        selection=TabSelection(ring=selection.ring),
    )
    assert all(part in shown for part in ("Database orders", "2 of 3 nodes agree", "shop4 (dead)"))


def test_a_tiny_range_without_owners_is_drawn() -> None:
    cluster = failing()
    layout = build_layout(replace(TEMPLATE, quorum=0), {999: [A], 1_000: [D], 2**32 - 1: [B]})
    live = ring_availability(cluster.view, cluster.at, layout).live
    assert worst_health_per_arc(layout, live, PARTS) == (
        Health.CRITICAL,
        *[Health.FULL] * (PARTS - 1),
    )


def test_status_json_reports_the_same_data() -> None:
    cluster = failing()
    report = json.loads(to_json(build_status(cluster.view, cluster.at)))
    orders, users = report["rings"]
    assert (orders["agree"], orders["differences"][C], orders["shares"][D]) == (False, 0.75, 0.75)
    assert (users["below_quorum"], users["unavailable"]) == (0.5, 0.0)
    assert report["groups"][0]["members"] == {A: [A, B, C], B: [A, B, C], C: [C]}
    assert [p["node"] for p in report["named_processes"] if p["duplicate"]] == [A, B]
    assert {restart["node"] for restart in report["recoveries"][0]["restarts"]} == {A}
    assert [link["hints"] for link in report["traffic"] if link["target"] == D] == [40]


def test_ring_and_members_commands() -> None:
    cluster = failing()
    view, now = cluster.view, cluster.at
    assert rings_json(view, now, "orders", "123456789")["rings"][0]["key"]["owners"] == [C, D, A]
    assert len(rings_json(view, now, None, None)["rings"][1]["owners"]) == 4
    assert [C, "75.0%", "6", "75%", "differs"] in [
        r.split() for r in rings_text(view, now, None, None)
    ]
    assert [C, "absent*", "absent*", "member"] in [
        line.split() for line in format_group_members(view)
    ]
    with pytest.raises(CommandError, match="orders, users"):
        rings_text(view, now, "order", None)


def test_a_skipped_check_is_not_reported_as_health() -> None:
    cluster = healthy()
    cluster.fields["skipped_checks"] = (SkippedCheck("the alarms", "permission denied", (B,)),)
    cluster.poll()
    report = build_status(cluster.view, cluster.at)
    assert report.verdict.startswith(
        f"Unverified: could not check the alarms on {B}: permission denied."
    )
    assert (report.reasons, report.skipped_checks[0].nodes) == ([], [B])
    assert cluster_state(cluster.view, cluster.at) == "UNVERIFIED"
    cluster.down = {D}
    cluster.poll(2)
    assert "Could not check the alarms" in build_status(cluster.view, cluster.at).verdict


@pytest.mark.parametrize(
    "name", ["webshop-01ABCDEFGHJKMNPQRSTVWXYZ01@fd00:0:1a2b:a7b:1f2:9c3d:4e51:2", "rack 1+é²"]
)
def test_real_names_reach_advice_json_and_recordings(name: str) -> None:
    cluster, node = ObservedCluster((A, B, C, NodeId(name))), NodeId(name)
    step = f"run `connect_node('{name}')`"
    finding = Finding(
        "links-missing", f"{name} is not connected", "it never joined", (node,), next_step=step
    )
    cluster.fields["findings"] = (finding,)
    facts = cluster.poll()
    report = build_status(cluster.view, cluster.at)
    assert name in [each.name for each in report.nodes]
    assert report.verdict.startswith(name)
    assert any(step.removeprefix("run") in line for line in status_text(report))
    assert unpack_facts(pack_facts(facts, [0] * len(facts))).facts == facts


@pytest.mark.parametrize("width", [40, 60, 80])
def test_status_fits_the_width_and_loses_nothing(width: int) -> None:
    cluster = failing()
    report = build_status(cluster.view, cluster.at)
    lines = status_text(report, width)
    assert max(map(len, lines)) <= width
    assert " ".join(lines).count("@10.0.0.") == " ".join(status_text(report)).count("@10.0.0.")


def test_a_shortened_label_shows_that_it_was_shortened() -> None:
    names = ["shop11@host", "shop12@host", "store13@host"]
    assert list(abbreviate_names(names, 4).values()) == ["s…11", "s…12", "s…13"]


@pytest.mark.parametrize("screen", ["overview", "members", "recovery"])
def test_a_system_without_suspects_is_described_without_them(screen: ScreenName) -> None:
    for cluster in (healthy(), failing()):
        cluster.overrides = {name: {"groups": ()} for name in cluster.names}
        cluster.poll()
        shown = text(cluster, screen, (120, 36)).lower().replace("no suspect state", "")
        assert not any(word in shown for word in ("probe", "gossip", "suspect")), shown


def test_measured_stages_appear_in_the_chart() -> None:
    lines = text(failing(), "recovery", (120, 36)).splitlines()
    assert any("Restart" in line and "▇" in line for line in lines)


@pytest.mark.parametrize("size", [(60, 20), (80, 24), (120, 36)])
def test_a_command_is_shown_completely_or_not_at_all(size: tuple[int, int]) -> None:
    cluster = healthy()
    step = f'run :erlang.process_info(:erlang.list_to_pid(~c"<0.6393.0>"), :backtrace) on {A}'
    finding = Finding("messages-wait", "A supervisor hangs", "a child is starting", next_step=step)
    cluster.fields["findings"] = (finding,)
    cluster.poll()
    lines = text(cluster, "overview", size).splitlines()
    (row,) = (y for y, line in enumerate(lines) if "Action needed" in line)
    action = " ".join(line.strip("│ ") for line in lines[row : row + 2])
    assert step in action or "erlang" not in action
    assert all(":erlang.list_to_pid(" in line for line in lines if "pid(" in line)
    printed = " ".join(
        " ".join(status_text(build_status(cluster.view, cluster.at), size[0])).split()
    )
    assert finding.cause in printed
    assert capitalized(finding.next_step) in printed


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
def test_wide_node_names_are_kept_and_stay_inside_their_panels(size: tuple[int, int]) -> None:
    names = tuple(NodeId(f"{city}の店@10.0.0.1") for city in ("東京", "大阪", "京都", "札幌"))
    cluster, narrow = (
        failing(names),
        failing(tuple(NodeId(f"shop000{n}@10.0.0.1") for n in range(4))),
    )
    assert {*cluster.view.nodes} == {*names}
    for screen in ("overview", "ring", "members", "messages", "recovery", "rooms", "events"):
        wide, plain = (paint_screen(screen, each.scene(), *size) for each in (cluster, narrow))
        assert [row[-1] for row in wide.chars[2:-2]] == [row[-1] for row in plain.chars[2:-2]]
    lines = status_text(build_status(cluster.view, cluster.at), 50)
    assert max(map(text_width, lines)) <= 50
    assert all(name in "\n".join(lines) for name in names)


def test_a_slow_node_keeps_its_groups_rings_and_traffic() -> None:
    cluster = healthy()
    before, cluster.slow = cluster.view.observed, {A}
    cluster.poll(4)
    assert cluster.view.observed == before
    cluster.poll(10)
    assert A not in cluster.view.observed.groups[0].opinions[0].observers


def test_rates_expire_when_no_node_responds() -> None:
    cluster = healthy()
    cluster.down = {*NAMES}
    cluster.poll()
    assert cluster.view.observed.rings
    assert not cluster.view.observed.links


@pytest.mark.parametrize("screen", ["recovery", "members"])
def test_finished_durations_stay_when_polling_slows(screen: ScreenName) -> None:
    cluster = failing()
    bound = re.compile(r"< [\d.]+ s")
    before = bound.findall(text(cluster, screen, (200, 55)))
    assert before
    cluster.interval_us *= 4
    cluster.poll(2)
    assert bound.findall(text(cluster, screen, (200, 55))) == before
