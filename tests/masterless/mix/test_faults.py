"""Tests of the alarms and advice that `mix` prints during injected faults, with fake poll results."""

from __future__ import annotations

import re
from typing import Any, Literal

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.facts.observer import ProcessObserved
from cluster.lab.lab_facts import LAB
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.screen_names import ScreenName
from cluster.values.members import UNKNOWN_ADDRESS, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import NamedProcess
from masterless.adapters.erlang.elixir.health.processes import duplicate_name_findings
from masterless.adapters.erlang.elixir.state import ApplicationState
from masterless.adapters.erlang.launched import LocalClusterAdapter, with_undo_fault_advice
from masterless.cli.commands.sim_recording import parse_fault_plan, parse_planned_fault
from masterless.cli.errors import CommandError
from masterless.mix.timeline import Timeline, TimelineEvent
from tests.tui.story import START
from tui.keymap import node_to_restart
from tui.scene import Scene
from tui.tabs.registry import paint_screen

A, B, C = NAMES = tuple(NodeId(f"n{number}@127.0.0.1") for number in (1, 2, 3))
EVERY_US = 250_000
INFO = replace(LocalClusterAdapter.info, every_us=EVERY_US)
SPLIT = ((A, B), (C,))
HORDE = Finding("views-differ", "The members of Shop.Carts differ", nodes=(A, B), subcode="horde")


class Run:
    def __init__(self) -> None:
        self.now, self.events = START, list[TimelineEvent]()
        self.timeline = Timeline(self.events.append, START)
        self.timeline.is_reporting = True
        self._differ = PollDiffer(START // 1_000)
        self.poll()

    def poll(
        self,
        sides: tuple[tuple[NodeId, ...], ...] = (NAMES,),
        findings: tuple[Finding, ...] = (),
        processes: tuple[NamedProcess, ...] = (),
        others: MemberState = MemberState.DEAD,
        count: int = 12,
        **fields: object,
    ) -> None:
        """Simulate `count` polls, four per second. Each entry of `sides` is a group of connected
        nodes, and nodes that are in no group don't respond.
        """
        rows = {
            name: PolledNode(
                name=name,
                opinions={
                    n: PolledState(MemberState.ALIVE if n in side else others) for n in NAMES
                },
            )
            for side in sides
            for name in side
        }
        silent = {name: "no response" for name in NAMES if name not in rows}
        findings = tuple(replace(each, since=self.now) for each in findings)
        for _ in range(count):
            self.now += EVERY_US
            poll = Poll(self.now, EVERY_US, rows, silent, INFO, findings)
            poll = replace(poll, named_processes=processes, evidence=Evidence(NAMES), **fields)
            poll = with_undo_fault_advice(poll, set(), has_cut_links=len(sides) > 1)
            self.timeline.observe(self._differ.diff(poll), poll, self.now)

    def lab(self, payload: Payload) -> None:
        # Use a new sequence number, because an event with a repeated number is ignored.
        self.now += 1
        fact = Fact(LAB, 1, self.now - START, self.now, self.now, payload)
        self.timeline.observe([fact], Poll(0, 0, {}), self.now)

    def screen(
        self, name: ScreenName, size: tuple[int, int] = (120, 36), selected: NodeId | None = None
    ) -> str:
        scene = Scene(self.timeline.view, self.now, selected, faults="all")
        return "\n".join(map("".join, paint_screen(name, scene, *size).chars))

    def texts(self, kind: str) -> list[str]:
        return [event.text.partition(": ")[2] for event in self.events if event.kind == kind]


def split_run(findings: tuple[Finding, ...] = (), processes: tuple[NamedProcess, ...] = ()) -> Run:
    run = Run()
    run.lab(FaultInjected("partition", C, (A, B)))
    run.poll(SPLIT, findings, processes)
    return run


@pytest.mark.slow
def test_converged_waits_for_a_disagreement_that_the_fault_left() -> None:
    run = split_run()
    run.lab(FaultHealed("partition", C, (A, B)))
    run.poll(findings=(HORDE,))
    for name in ("overview", "recovery"):
        assert "▸ Converged" in run.screen(name)
        assert "recovered" not in run.screen(name)
    run.poll()
    assert "✓ Converged" in run.screen("recovery")
    assert not any(
        word in run.screen("recovery") for word in ("hint", "sibling", "room", "Hinted handoff")
    )


@pytest.mark.slow
@pytest.mark.parametrize("unconfirmed", [{"measuring": True}, {"pending": (HORDE,)}])
def test_converged_waits_for_a_problem_that_is_being_confirmed(unconfirmed: dict[str, Any]) -> None:
    run = split_run()
    run.lab(FaultHealed("partition", C, (A, B)))
    run.poll(**unconfirmed)
    assert "▸ Converged" in run.screen("overview")
    assert "RECOVERING" in run.screen("overview")
    assert "recovered" not in run.screen("overview")
    for _ in range(2):
        run.poll()
        assert "✓ Converged" in run.screen("overview")
    run.poll(**unconfirmed)
    assert "✓ Converged" in run.screen("overview"), "a later problem isn't a part of the incident"


@pytest.mark.slow
@pytest.mark.parametrize("paused", [(C,), (B, C)])
def test_paused_node_is_dead_only_in_the_opinion_of_its_peers(paused: tuple[NodeId, ...]) -> None:
    run = Run()
    for name in paused:
        run.lab(FaultInjected("pause", name))
        run.lab(ProcessObserved(name, "paused", 7, UNKNOWN_ADDRESS))
    run.poll((NAMES[: -len(paused)],))
    for size in ((120, 36), (80, 24)):
        for name in ("overview", "ring", "recovery", "node"):
            rows = run.screen(name, size, C).splitlines()
            assert "paused" in rows[1]
            assert not re.search(r"(is|are) dead|Dead|DEAD|n3\S* +✕ dead", "\n".join(rows))
    for name in paused:
        run.lab(ProcessObserved(name, "running", 7, UNKNOWN_ADDRESS))
    run.poll((NAMES[: -len(paused)],))
    assert not re.search(r"(is|are) dead", " ".join((run.screen("overview"), *run.texts("alarm"))))


def resumed_run(*, is_injected: bool = True) -> Run:
    """Pause A and resume it. `global` then disconnects all nodes from each other."""
    run = Run()
    if is_injected:
        run.lab(FaultInjected("pause", A))
        run.lab(ProcessObserved(A, "paused", 7, UNKNOWN_ADDRESS))
    run.poll(((B, C),))
    if is_injected:
        run.lab(FaultHealed("pause", A))
        run.lab(ProcessObserved(A, "running", 7, UNKNOWN_ADDRESS))
        run.poll(((B,), (C,)), count=1)
    run.poll(((B,), (A, C)), count=1)
    return run


@pytest.mark.slow
@pytest.mark.parametrize("is_injected", [True, False])
def test_peers_that_reconnect_after_a_resume_get_no_incident(*, is_injected: bool) -> None:
    run = resumed_run(is_injected=is_injected)
    run.poll(count=28)
    assert [(each.subject, bool(each.ended)) for each in run.timeline.view.incidents] == [(A, True)]
    assert "cut off" not in run.screen("recovery")


def test_peers_that_reconnect_before_the_resumed_node_responds_get_no_incident() -> None:
    run = Run()
    run.lab(FaultInjected("pause", A))
    run.lab(ProcessObserved(A, "paused", 7, UNKNOWN_ADDRESS))
    run.poll(((B, C),))
    run.lab(FaultHealed("pause", A))
    run.lab(ProcessObserved(A, "running", 7, UNKNOWN_ADDRESS))
    run.poll(((B,), (C,)), count=1)
    run.poll(((B, C),), count=8)
    run.poll()
    assert [each.subject for each in run.timeline.view.incidents] == [A]


@pytest.mark.slow
def test_peer_that_stays_disconnected_after_a_resume_gets_an_incident() -> None:
    run = resumed_run()
    disconnected_by = run.now
    run.poll(((B,), (A, C)), count=28)
    (incident,) = (each for each in run.timeline.view.incidents if each.subject == B)
    assert not incident.ended
    assert incident.began <= disconnected_by


def test_peer_that_stops_responding_after_a_resume_gets_an_incident_at_once() -> None:
    run = resumed_run()
    run.poll(((A, C),), count=5)
    assert B in [each.subject for each in run.timeline.view.incidents if not each.ended]


def test_split_leads_the_verdict_and_is_ended_by_a_heal() -> None:
    run = split_run((HORDE,))
    assert "Shop.Carts" not in run.screen("overview", (80, 24)).splitlines()[1]
    assert "heal the network" in run.screen("overview")
    assert "cookies" not in run.screen("overview")


def test_isolation_is_one_incident_of_the_isolated_node() -> None:
    run = Run()
    run.lab(FaultInjected("isolate", C, (A, B)))
    run.poll(SPLIT)
    assert [incident.subjects for incident in run.timeline.view.incidents] == [(C,)]


def test_status_is_not_recommended_without_an_address() -> None:
    run = Run()
    long = replace(HORDE, cause="a long cause " * 40, next_step="a long step " * 40)
    run.poll(findings=(long,))
    assert "Action needed" in run.screen("overview", (80, 24))
    assert "status" not in run.screen("overview", (80, 24))


@pytest.mark.parametrize(("state", "step"), [("paused", "resume"), ("gone", "start")])
def test_stopped_node_gets_the_step_that_ends_the_fault(
    state: Literal["paused", "gone"], step: str
) -> None:
    run = Run()
    run.lab(ProcessObserved(C, state, 7, UNKNOWN_ADDRESS))
    run.poll(((A, B),))
    assert f"Action needed: {step} {C}." in run.screen("overview")


@pytest.mark.slow
def test_alarms_are_cleared_in_the_words_that_raised_them() -> None:
    twice = Finding("owners-disagree", "9 names run twice", nodes=(A, C), subcode="twice")
    other = replace(twice, impact=":scheduler runs twice")
    run = Run()
    for findings in ((twice,), (other, twice), (replace(twice, impact="4 names run twice"),), ()):
        run.poll(findings=findings)
    assert run.texts("alarm") == ["9 names run twice.", ":scheduler runs twice."]
    assert run.texts("cleared") == run.texts("alarm")


@pytest.mark.slow
def test_alarm_about_a_killed_node_lasts_until_the_node_responds() -> None:
    run = Run()
    for state in ("gone", "starting"):
        run.lab(ProcessObserved(C, state, 7, UNKNOWN_ADDRESS))
        run.poll(((A, B),))
    assert run.texts("alarm")
    assert not run.texts("cleared")
    run.lab(ProcessObserved(C, "running", 7, UNKNOWN_ADDRESS))
    run.poll()
    assert run.texts("cleared") == run.texts("alarm")


@pytest.mark.parametrize(("hosts", "missing"), [((C,), 0), ((A, C), 1)])
def test_normal_exit_excuses_a_name_unless_it_ran_twice(
    hosts: tuple[NodeId, ...], missing: int
) -> None:
    run = Run()
    run.poll(processes=tuple(NamedProcess(":global", ":job", host) for host in hosts))
    run.timeline.record_expected_processes(run.now)
    for host in hosts:
        run.timeline.record_normal_exit((":global", ":job"), host, run.now)
    run.timeline.record_expected_processes(run.now)
    run.poll()
    assert len(run.timeline.missing_processes) == missing


@pytest.mark.parametrize(
    ("registry", "findings", "is_otp"),
    [(":global", (), True), (":global", (HORDE,), False), ("Shop.Registry", (), False)],
)
def test_otp_explains_only_duplicates_in_global(
    registry: str, findings: tuple[Finding, ...], is_otp: bool
) -> None:
    run = Run()
    run.poll(findings=findings, processes=tuple(NamedProcess(registry, ":a", n) for n in (A, C)))
    assert run.timeline.has_only_global_duplicates is is_otp


@pytest.mark.slow
def test_name_that_was_handed_over_is_still_expected() -> None:
    run = Run()
    run.poll(processes=(NamedProcess(":global", ":job", C),))
    run.timeline.record_expected_processes(run.now)
    run.timeline.record_normal_exit((":global", ":job"), C, run.now)
    run.poll(processes=(NamedProcess(":global", ":job", A),))
    run.poll()
    assert [process.last_node for process in run.timeline.missing_processes] == [A]


@pytest.mark.parametrize("fate", ["vanishes", "survives", "ends normally"])
def test_young_name_is_reported_only_if_it_vanishes(fate: str) -> None:
    run, processes = Run(), (NamedProcess(":global", ":invoices", C),)
    run.poll(processes=processes)
    run.timeline.record_expected_processes(run.timeline.established_at - 1)
    if fate == "ends normally":
        run.timeline.record_normal_exit((":global", ":invoices"), C, run.now)
    run.poll(processes=processes if fate == "survives" else ())
    run.timeline.record_vanished_names()
    assert not run.timeline.missing_processes
    names = [process.name for process in run.timeline.vanished_names]
    assert names == ([":invoices"] if fate == "vanishes" else [])


@pytest.mark.slow
@pytest.mark.parametrize("ran_on_new_node", [False, True])
def test_only_a_name_that_no_new_node_registered_can_be_retired(ran_on_new_node: bool) -> None:
    run = Run()
    run.poll(processes=(NamedProcess(":global", ":job", C),))
    run.timeline.record_expected_processes(run.now)
    run.timeline.upgraded_nodes = frozenset(NAMES)
    run.poll(processes=(NamedProcess(":global", ":job", A if ran_on_new_node else C),))
    run.poll()
    assert run.timeline.try_retire_old_names() != ran_on_new_node
    assert len(run.timeline.missing_processes) == ran_on_new_node
    assert len(run.timeline.retired_names) != ran_on_new_node


def test_name_that_is_newer_than_the_fault_is_reported_if_it_ends_with_its_node() -> None:
    run = Run()
    run.timeline.record_expected_processes(run.now)
    run.poll(
        processes=(NamedProcess(":global", ":invoices", C), NamedProcess(":global", ":job", A))
    )
    run.poll(((A, B),))
    run.timeline.record_vanished_names()
    assert [process.name for process in run.timeline.vanished_names] == [":invoices"]


def test_failure_names_the_missing_process() -> None:
    run = Run()
    run.poll(processes=(NamedProcess(":global", ":invoices", C),))
    run.timeline.record_expected_processes(run.now)
    run.poll()
    assert ":invoices" in run.timeline.unsettled_failure("").text


@pytest.mark.slow
@pytest.mark.parametrize(("host", "outages"), [(C, [(C, 3.0)]), (A, [])])
def test_name_that_waits_for_its_own_node_is_noted(host: NodeId, outages: list[object]) -> None:
    run = Run()
    run.poll(processes=(NamedProcess(":global", ":cart", C),))
    run.timeline.record_expected_processes(run.now)
    run.poll(((A, B),))
    run.poll(processes=(NamedProcess(":global", ":cart", host),))
    assert run.timeline.checked_process_count == 1
    assert [(each.last_node, each.seconds) for each in run.timeline.outages.values()] == outages


@pytest.mark.slow
@pytest.mark.parametrize("registry", [":global", "MyShop.Checkout.CartRegistry"])
@pytest.mark.parametrize("count", [1, 2, 50])
def test_verdict_about_duplicates_names_the_node_that_is_cut_off(registry: str, count: int) -> None:
    states = {n: ApplicationState(frozenset(side) - {n}) for side in SPLIT for n in side}
    duplicates = {(registry, f":cart{n}"): (NAMES[n % 2], C) for n in range(count)}
    run = split_run(tuple(finding for _, finding in duplicate_name_findings(states, duplicates)))
    for size in ((120, 36), (80, 24)):
        banner, _, _ = run.screen("overview", size).partition("\n╭")
        assert C in banner


def test_selected_node_does_not_hide_duplicates() -> None:
    run = split_run(processes=tuple(NamedProcess(":global", ":scheduler", n) for n in (B, C)))
    rows = [row for row in run.screen("rooms", selected=A).splitlines() if ":scheduler" in row]
    assert [(B in row, C in row) for row in rows] == [(True, False), (False, True)]


def test_node_that_left_is_neither_listed_nor_offered_for_a_start() -> None:
    run = Run()
    run.lab(ProcessObserved(C, "gone", 7, UNKNOWN_ADDRESS))
    run.poll(((A, B),), (), (NamedProcess(":global", ":scheduler", A),), MemberState.LEFT)
    assert node_to_restart(run.timeline.view, None) is None
    assert "│ n3" not in run.screen("rooms")


def test_unknown_fault_gets_examples_instead_of_a_shortcut() -> None:
    with pytest.raises(CommandError, match="kill, start"):
        parse_planned_fault(parse_fault_plan([["5", "explode", "n1"]], 10**9)[0], ["n1"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("separated", "hosts", "settles"),
    [((C,), (A, C), True), ((), (A,), False), ((C,), (A, B), False)],
)
def test_only_an_allowed_separation_and_its_duplicates_settle(
    separated: tuple[NodeId, ...], hosts: tuple[NodeId, ...], settles: bool
) -> None:
    run = Run()
    run.timeline.separated_nodes = frozenset(separated)
    processes = tuple(NamedProcess(registry=":global", name=":leader", node=node) for node in hosts)
    for _ in range(3):
        run.poll(SPLIT, (HORDE,), processes)
    assert run.timeline.has_settled == settles
