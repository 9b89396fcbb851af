"""Tests of the screens for Erlang nodes, which have NAME@HOST names and no suspect state."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.details.applications import supervision_tree_lines
from cluster.observe.fold.fold import fold
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.snapshot import (
    EngineInfo,
    ProcessRow,
    RunningApplication,
    SupervisedProcess,
    SystemTraits,
)
from masterless.adapters.erlang.node_details import NodeResponses, ProcessCount, detail_rows
from masterless.cli.text.status import table_lines
from masterless.cli.text.status_report import build_status
from tests.tui.picture import assert_golden_body
from tests.tui.story import START
from tui.dashboard.selection import Selection, apply_shortcut
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.sheets.help import paint_help
from tui.tabs.events import screen as events
from tui.tabs.members import screen as matrix
from tui.tabs.node import applications
from tui.tabs.node import screen as node_screen
from tui.tabs.overview import screen as home
from tui.tabs.recovery import screen as recovery

NAMES = tuple(NodeId(f"shop{number}@10.0.0.5") for number in range(1, 4))
LOST = NAMES[2]
SIZES = ((120, 36), (80, 24))
ENGINE_INFO = EngineInfo(
    "Erlang", 250_000, ("memory", "uptime"), suspects=False, traits=SystemTraits(checks_quorum=True)
)
PROCESSES = (
    ProcessRow(
        "<0.311.0>", "Quiz.Router", "Quiz.Router.init/1", "Quiz.Router.slow/1", 3_104, 9_100_000, 81_204,
        queue_not_shrinking=True,
    ),
    ProcessRow("<0.44.0>", "code_server", "erlang:apply/2", "code_server:loop/1", 0, 264_000, 0),
    ProcessRow("<0.512.0>", "", "Quiz.Player.init/1", "gen_server:loop/7", 0, 21_000, 1_950_000),
)  # fmt: skip
APPLICATIONS = (
    RunningApplication("quiz", "1.4.0", (
        SupervisedProcess(0, "<0.300.0>", "Quiz.Supervisor", "Quiz.Supervisor", True, 4, 0),
        SupervisedProcess(1, "<0.301.0>", "Quiz.Repo", "Ecto.Repo.Supervisor", True, 2, 0),
        SupervisedProcess(2, "<0.302.0>", "", "DBConnection.ConnectionPool", False, -1, 0),
        SupervisedProcess(2, "<0.303.0>", "", "DBConnection.Connection", False, -1, 0),
        SupervisedProcess(1, "<0.311.0>", "Quiz.Router", "Quiz.Router", False, -1, 3_104, 2),
        SupervisedProcess(1, "<0.312.0>", "Quiz.Players", "Supervisor.Default", True, 100_000, 0),
        SupervisedProcess(2, "<0.512.0>", "", "Quiz.Player", False, -1, 0),
        SupervisedProcess(2, "<0.513.0>", "", "Quiz.Player", False, -1, 1),
        SupervisedProcess(1, "<0.400.0>", "Quiz.Endpoint", "Phoenix.Endpoint", True, 0, 0),
    )),
    RunningApplication("ecto", "3.9.4"),
    RunningApplication("kernel", "8.5.3", (SupervisedProcess(0, "<0.48.0>", "kernel_sup", "kernel", True, 15, 0),)),
    RunningApplication("stdlib", "4.2"),
)  # fmt: skip
SAID = NodeResponses(
    run_queue=2,
    processes=1_204,
    processes_max=262_144,
    schedulers=8,
    memory={"total": 41_000_000, "processes": 12_000_000, "binary": 800_000, "ets": 1_900_000},
    busiest=PROCESSES,
    tick_s=60,
    release="25",
    version="13.1.5",
    names=(ProcessCount("leader", 1, 1),),
    names_total=1,
    applications={"elixir": "1.14.0", "libcluster": "3.3.1"},
)


def row(name: NodeId, *, lost: bool) -> PolledNode:
    """Return the poll result of one node."""
    opinions = {
        other: PolledState(MemberState.DEAD if lost and other == LOST else MemberState.ALIVE)
        for other in NAMES
    }
    opinions[name] = PolledState(MemberState.ALIVE, Address("10.0.0.5:39001"))
    return PolledNode(
        name=name,
        opinions=opinions,
        engine="Erlang/OTP 25 (erts 13.1.5)",
        started_at=START - 90_000_000,
        resident_bytes=41_000_000,
        extras=detail_rows(SAID),
        processes=PROCESSES,
        applications=APPLICATIONS,
    )


def scene(phases: tuple[tuple[NodeId, ...], ...] = ((), (LOST,))) -> Scene:
    """Return the dashboard's state after three seconds of polling per phase. Each phase is a tuple
    of the nodes that are stopped during it.
    """
    teller, view = PollDiffer(START // 1_000), ClusterView()
    for tick in range(12 * len(phases)):
        down = phases[tick // 12]
        rows = {name: row(name, lost=LOST in down) for name in NAMES if name not in down}
        silent = {name: f"{name} hung up" for name in down}
        poll = Poll(START + tick * 250_000, 250_000, rows, silent, ENGINE_INFO)
        view = fold(view, teller.diff(poll))
    return Scene(view, view.at, source=f"erlang://{NAMES[0]}", selected=NAMES[0])


def text_lines(frame: Frame) -> list[str]:
    """Return the text lines of a rendered screen."""
    return ["".join(chars) for chars in frame.chars]


@pytest.mark.parametrize("size", SIZES)
def test_recovery_of_an_erlang_node_has_no_suspicion(size: tuple[int, int]) -> None:
    frame = recovery.paint(scene(), *size)
    assert any("poll interval of 0.25 s" in line for line in text_lines(frame))
    assert not any("Suspect" in line for line in text_lines(frame))
    assert_golden_body(f"foreign-erlang-recovery-{size[0]}x{size[1]}", frame)


@pytest.mark.parametrize("size", SIZES)
def test_matrix_headers_omit_a_shared_host(size: tuple[int, int]) -> None:
    lines = text_lines(matrix.paint(scene(), *size))
    head = next(line for line in lines if "  view " in line)
    assert ("shop1" if size[0] >= 100 else "hop1") in head
    assert "0.5" not in head


@pytest.mark.parametrize("size", SIZES)
def test_overview_omits_a_shared_host(size: tuple[int, int]) -> None:
    lines = text_lines(home.paint(scene(), *size))
    row = next(line for line in lines if "││" in line and "shop1 " in line and "alive" in line)
    assert "@" not in row.partition("││")[2]


def test_the_log_names_the_reporter_and_the_subject() -> None:
    lines = text_lines(events.paint(replace(scene(), filter="shop"), 120, 36))
    assert any("shop1@10.0.0.5 marked shop3@10.0.0.5 as dead" in line for line in lines)
    assert any("shop3@10.0.0.5 hung up" in line for line in lines)


@pytest.mark.parametrize("size", SIZES)
def test_node_screen_matches_golden_file(size: tuple[int, int]) -> None:
    assert_golden_body(
        f"foreign-erlang-node-{size[0]}x{size[1]}", node_screen.paint(scene(), *size)
    )


@pytest.mark.parametrize("size", SIZES)
def test_an_application_is_shown_as_a_tree(size: tuple[int, int]) -> None:
    assert_golden_body(
        f"foreign-erlang-applications-{size[0]}x{size[1]}", applications.paint(scene(), *size)
    )


@pytest.mark.parametrize("size", SIZES)
def test_diagnosis_of_a_dead_node_has_a_step_instead_of_details(size: tuple[int, int]) -> None:
    text = "\n".join(text_lines(home.paint(scene(), *size)))
    assert "→ check the process" in text
    assert "limit of" not in text


@pytest.mark.parametrize("phases", [((), (LOST,), (), NAMES), ((), (LOST,), NAMES)])
def test_recovery_panel_omits_an_earlier_incident_during_a_total_outage(phases) -> None:
    lines = text_lines(home.paint(scene(phases), 120, 36))
    panel = "\n".join(lines[next(n for n, line in enumerate(lines) if "╭ 5 Recovery" in line) :])
    assert "Action needed" in panel
    assert "went silent" not in panel
    assert "✓" not in panel


def test_only_the_busiest_of_similar_workers_are_drawn() -> None:
    top = SupervisedProcess(0, "<0.1.0>", "Quiz.Players", "Supervisor.Default", True, 50, 0)
    players = [
        SupervisedProcess(1, f"<0.{n}.0>", "", "Quiz.Player", False, -1, n % 10)
        for n in range(2, 42)
    ]
    named = SupervisedProcess(1, "<0.99.0>", "Quiz.Router", "Quiz.Router", False, -1, 0)
    first, *drawn, last, rest = supervision_tree_lines((top, *players, named))
    assert first.process == top
    assert [line.process.queue for line in drawn if line.process is not None] == [9, 9, 9]
    assert last.process == named
    assert rest.more == 46


def test_keys_lead_from_a_node_to_its_applications_and_back() -> None:
    view = scene().view
    opened = apply_shortcut(Selection("node", selected=NAMES[1]), "applications", view, START)
    assert (opened.screen, opened.selected) == ("applications", NAMES[1])
    beside = apply_shortcut(opened, "right", view, START)
    assert beside.application == "kernel", "libraries are passed over"
    assert apply_shortcut(beside, "right", view, START).application == "quiz"
    assert apply_shortcut(beside, "back", view, START).screen == "node"
    untold = fold(ClusterView(), [])
    assert apply_shortcut(Selection("node"), "applications", untold, START).screen == "node"


def test_help_lists_the_applications_shortcut_only_if_available() -> None:
    for shown, expected in ((scene(), True), (Scene(ClusterView(), START), False)):
        frame = Frame(120, 55)
        paint_help(frame, shown, "node")
        assert any("supervision trees" in line for line in text_lines(frame)) == expected


def test_status_lists_each_process_with_its_supervisor() -> None:
    shown = scene()
    quiz, *_ = build_status(shown.view, shown.now).nodes[0].applications
    router = next(each for each in quiz.processes if each.name == "Quiz.Router")
    assert (router.type, router.supervisor, router.messages) == ("worker", "<0.300.0>", 3_104)
    assert quiz.processes[0].children == 4


def test_unconnected_nodes_do_not_agree() -> None:
    rows = {
        name: replace(row(name, lost=False), opinions={name: PolledState(MemberState.ALIVE)})
        for name in NAMES
    }
    poll = Poll(START, 250_000, rows, {}, ENGINE_INFO)
    view = fold(ClusterView(), PollDiffer(START // 1_000).diff(poll))
    assert [reason.word for reason in build_status(view, START).reasons] == ["unconnected"]
    assert not build_status(view, START).fine


def test_status_omits_columns_that_erlang_does_not_report() -> None:
    shown = scene()
    document = build_status(shown.view, shown.now)
    head, *lines = table_lines(document)
    assert head.split() == ["node", "state", "address", "uptime", "seen", "by", "details"]
    assert lines[0].endswith("longest mailbox 3,104 at Quiz.Router, run queue 2, processes 1,204")
    assert document.nodes[0].keys is None
    assert document.nodes[0].says["Elixir"] == "1.14.0"
    assert document.verdict.count(LOST) == 1, "who is gone is named once"
