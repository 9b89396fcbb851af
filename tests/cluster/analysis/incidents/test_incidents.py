"""Tests of incident tracking, which records each node failure and the stages of the recovery from
it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.log import INCIDENTS_MAX, IncidentLog, update_incident_log
from cluster.analysis.incidents.model import STAGES, Incident, IncidentStage, StageName
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    FaultHealed,
    FaultInjected,
    HintStored,
    MemberChanged,
    MetricsReported,
    NodeStarted,
    NodeStopped,
    ProbeMissed,
    SnapshotTaken,
)
from cluster.facts.observer import ProcessObserved
from cluster.observe.view.model import LAB
from cluster.values.members import Address, MemberState, NodeId
from tests.support.message_data import extract_data
from tests.tui.story import (
    ALIVE,
    DEAD,
    DEAD_STATE,
    KILLED,
    MS,
    N4,
    QUIET,
    SECOND,
    START,
    STARTED,
    SUSPECT,
    SUSPECTED,
    Teller,
    lively,
    opening,
    paused_story,
    removed_story,
    split_story,
    story,
)

Tell = Callable[[], tuple[Fact, ...]]
AT = START + 5 * SECOND
"""Time at which the tests inject a fault into a running cluster."""


def incident_log_of(facts: Iterable[Fact], until: int = 2**63) -> IncidentLog:
    book = IncidentLog()
    for fact in facts:
        if fact.at <= until:
            book = update_incident_log(book, fact)
    return book


@cache
def incident_at(at: int, build_facts: Tell = story) -> Incident:
    (incident,) = incident_log_of(build_facts(), at).incidents
    return incident


def wait_of(stage: IncidentStage) -> str:
    """Describe what a recovery stage is waiting for, as a reason code followed by node names."""
    return " ".join((stage.wait_code, *stage.wait_nodes))


def only(facts: Iterable[Fact]) -> Incident:
    (incident,) = incident_log_of(facts).incidents
    return incident


# --- stages of a kill ------------------------------------------------------------------------------


def test_healthy_cluster_has_no_incidents() -> None:
    assert incident_log_of(story(), QUIET).incidents == ()


def test_kill_opens_an_incident_before_it_is_detected() -> None:
    incident = incident_at(KILLED + 10 * MS)
    assert (incident.subject, incident.fault, incident.began) == (N4, "kill", KILLED)
    assert incident.stage("silent").open
    assert wait_of(incident.stage("silent")) == "detection"
    assert wait_of(incident.stage("back")) == "restart"


def test_first_suspicion_ends_the_silent_stage_with_a_witness_and_a_cause() -> None:
    silent = incident_at(SUSPECTED).stage("silent")
    assert (silent.ended - KILLED, silent.witness) == (310 * MS, "n2")
    assert silent.causes[0].node == "n2"


def test_suspected_stage_lists_the_suspecting_nodes_and_the_deadline() -> None:
    suspected = incident_at(SUSPECTED).stage("suspected")
    assert suspected.open
    assert wait_of(suspected) == "refutation n1 n2 n5"
    assert suspected.due == KILLED + 910 * MS


@pytest.mark.slow
def test_dead_stage_ends_when_the_last_live_node_learns_of_the_death() -> None:
    spreading = incident_at(KILLED + 960 * MS).stage("dead")
    assert wait_of(spreading) == "gossip n1 n5"
    dead = incident_at(DEAD).stage("dead")
    assert (dead.began - KILLED, dead.ended - KILLED) == (910 * MS, 1_032 * MS)
    assert dead.witness == "n5"


@pytest.mark.slow
def test_earliest_death_declaration_counts_even_if_it_arrives_last() -> None:
    reported = [fact for fact in story() if fact.at < KILLED + 5 * SECOND]
    deaths = [
        fact
        for fact in reported
        if isinstance(fact.payload, MemberChanged) and fact.payload.record.state is DEAD_STATE
    ]
    in_order = only(reported)
    late = [fact for fact in reported if fact is not deaths[0]]
    late.insert(late.index(deaths[-1]), deaths[0])
    for name in ("suspected", "dead"):
        expected, found = in_order.stage(name), only(late).stage(name)
        assert (found.began, found.ended) == (expected.began, expected.ended)
    assert in_order.stage("dead").ended > in_order.stage("dead").began


def test_hints_are_counted_while_they_accumulate() -> None:
    hints = incident_at(DEAD).stage("hints")
    assert hints.open
    assert hints.count == 60
    assert wait_of(hints) == "hints-stored n1 n3 n5"


@pytest.mark.slow
def test_restarted_node_is_back_when_all_live_nodes_mark_it_alive() -> None:
    back = incident_at(STARTED + 320 * MS).stage("back")
    assert (back.began - STARTED, wait_of(back)) == (110 * MS, "gossip n2 n5")
    assert incident_at(STARTED + 500 * MS).stage("back").ended == STARTED + 399 * MS


@pytest.mark.slow
def test_hint_delivery_stage_reports_the_remaining_hints_and_their_nodes() -> None:
    returned = incident_at(STARTED + 700 * MS).stage("returned")
    assert wait_of(returned) == "hints-delivered n1 n3 n5"
    assert extract_data(returned.waiting_on)[:2] == ["78", "126"]
    assert returned.count == 48


@pytest.mark.slow
def test_incident_closes_when_all_nodes_agree_again() -> None:
    incident = only(story())
    assert incident.ended == incident.stage("trees clean").ended == incident.stage("one view").ended
    assert not incident.false_alarm
    assert incident.stage("rebuilt").skipped
    assert incident.stage("returned").count == 126
    ended = [s.ended for s in incident.stages if not s.skipped]
    assert all(ended)
    assert not any(s.waiting_on or wait_of(s) for s in incident.stages)


@pytest.mark.slow
def test_trees_are_clean_once_all_replica_pairs_are_compared_and_equal() -> None:
    returned = incident_at(STARTED + 1_600 * MS).stage("returned").ended
    early = incident_at(STARTED + 1_700 * MS)
    assert early.stage("trees clean").began == returned
    assert wait_of(early.stage("trees clean")) == "tree-comparison n1 n2 n3 n5"
    assert not early.stage("one view").began
    assert not early.ended
    assert only(story()).stage("trees clean").ended >= STARTED + 2 * SECOND


@cache
def incident_with_differing_replica() -> Incident:
    def unlike(fact: Fact) -> Fact:
        if not isinstance(fact.payload, MetricsReported) or fact.node != "n1":
            return fact
        trees = tuple(
            replace(like, differing=3) if like.peer == N4 else like for like in fact.payload.trees
        )
        return replace(fact, payload=replace(fact.payload, trees=trees))

    return only([unlike(fact) for fact in story()])


@pytest.mark.slow
def test_differing_replica_keeps_the_incident_open() -> None:
    incident = incident_with_differing_replica()
    assert not incident.ended
    assert wait_of(incident.stage("trees clean")) == "tree-repair n1"


# --- milestones ------------------------------------------------------------------------------------


def test_the_milestones_of_a_kill_have_a_time_a_witness_and_a_cause() -> None:
    incident = incident_at(DEAD)
    fault, missed = incident.milestone("fault"), incident.milestone("missed probe")
    assert (fault.at, fault.witness) == (KILLED, LAB)
    assert (missed.at - KILLED, missed.witness, missed.count) == (280 * MS, "n2", 1)
    confirmed, fallback = incident.milestone("confirmed"), incident.milestone("fallback write")
    assert (confirmed.at - KILLED, confirmed.witness, confirmed.count) == (520 * MS, "n2", 1)
    assert (fallback.at - KILLED, fallback.witness) == (790 * MS, "n1")
    for moment in (fault, missed, confirmed, fallback):
        assert moment.causes[0].node == moment.witness


def test_silent_and_hints_stages_take_their_causes_from_milestones() -> None:
    incident = incident_at(KILLED + 10 * MS)
    assert incident.stage("silent").causes == incident.milestone("fault").causes
    later = incident_at(DEAD)
    assert later.stage("hints").began == later.milestone("fallback write").at
    assert later.stage("hints").causes == later.milestone("fallback write").causes


@pytest.mark.slow
def test_missed_probe_before_the_first_suspicion_is_added_to_the_incident() -> None:
    unknown = [f for f in story() if f.node != LAB]
    assert incident_log_of(unknown, KILLED + 290 * MS).incidents == ()
    (incident,) = incident_log_of(unknown, SUSPECTED).incidents
    assert incident.fault == ""
    assert incident.milestone("fault").at == 0
    assert incident.milestone("missed probe").at == KILLED + 280 * MS


@pytest.mark.slow
def test_a_refused_connection_needs_no_missed_probe() -> None:
    facts = [f for f in story() if not isinstance(f.payload, ProbeMissed)]
    assert only(facts).milestone("missed probe").at == 0


@pytest.mark.slow
def test_first_fallback_write_is_dated_by_the_next_pulse_without_hint_facts() -> None:
    facts = [f for f in story() if not isinstance(f.payload, HintStored)]
    first = only(facts).milestone("fallback write")
    assert first.at - KILLED == 790 * MS
    assert first.count == 0


@pytest.mark.slow
def test_earlier_milestone_that_arrives_late_replaces_the_recorded_one() -> None:
    facts = list(story())
    missed = next(f for f in facts if isinstance(f.payload, ProbeMissed))
    index = next(i for i, f in enumerate(facts) if f.at > DEAD and f.node == "n3")
    early = replace(facts[index], at=missed.at - 40 * MS, payload=missed.payload)
    milestone = only([*facts[:index], early, *facts[index:]]).milestone("missed probe")
    assert (milestone.at, milestone.witness, milestone.count) == (early.at, "n3", 2)


# --- other outcomes --------------------------------------------------------------------------------


@pytest.mark.slow
def test_incident_of_a_removed_member_closes_after_its_replicas_are_rebuilt() -> None:
    incident = only(removed_story())
    assert incident.removed
    assert not incident.returned
    assert incident.stage("rebuilt").count == 38
    assert wait_of(incident.stage("back")) == "restart"
    assert incident.ended == incident.stage("one view").ended


@pytest.mark.slow
def test_rebuild_stage_reports_the_transferring_nodes_and_the_amount() -> None:
    rebuilt = incident_at(KILLED + 9_600 * MS, removed_story).stage("rebuilt")
    assert wait_of(rebuilt) == "transfers n1 n2 n3 n5"
    assert "30" in extract_data(rebuilt.waiting_on)


@pytest.mark.slow
def test_removed_member_that_returns_reopens_its_incident() -> None:
    facts = list(removed_story())
    closed = only(facts)
    at = facts[-1].at + SECOND
    template = next(f for f in story() if f.node == N4 and isinstance(f.payload, SnapshotTaken))
    assert isinstance(template.payload, SnapshotTaken)
    born = replace(template, epoch=at, at=at, payload=replace(template.payload, started_at=at))
    opened = only([*facts, born])
    assert closed.ended
    assert not opened.ended
    assert opened.began == closed.began
    assert opened.stage("back").began == at


@pytest.mark.slow
@pytest.mark.parametrize("away", [30 * SECOND, 300 * MS], ids=["long", "until all but agreed"])
def test_one_view_stage_of_a_returned_member_excludes_its_downtime(
    away: int,
) -> None:
    others = [NodeId(name) for name in ("n1", "n2", "n3", "n5")]
    off = AT + 2 * SECOND
    returned = off + away

    def build_facts(teller: Teller) -> None:
        teller.kill(N4, AT)
        for at, state in ((AT + SECOND, DEAD_STATE), (off, MemberState.REMOVED)):
            for node in others:
                teller.believe(node, at, teller.member_record(N4, state, "n2"), "timer")
        teller.beat(off + 250 * MS, returned)
        teller.start(N4, returned)
        # The peers report n4 as alive before the local cluster (`Lab`) reports that n4's process
        # has started. The first report comes from n1.
        for node in others:
            teller.believe(
                node, returned + 20 * MS, teller.member_record(N4, ALIVE), "pushpull", N4
            )
            teller.believe(N4, returned + 140 * MS, teller.member_record(node, ALIVE), "boot")
            if node == "n1":
                teller.metrics_report(node, returned + 20 * MS, 250 * MS)
        teller.beat(returned + 250 * MS, returned + 5 * SECOND)

    incident = only(lively(build_facts))
    assert incident.removed
    assert incident.ended
    assert incident.stage("one view").began >= incident.stage("returned").ended > returned


@pytest.mark.slow
def test_suspect_that_refutes_in_time_is_a_false_alarm() -> None:
    incident = only(paused_story())
    assert incident.false_alarm
    assert incident.fault == "pause"
    assert not incident.stage("dead").began
    assert incident.ended - KILLED == 2_140 * MS
    assert incident.stage("suspected").ended == incident.ended


def test_false_alarm_ends_when_its_hints_are_delivered() -> None:
    def blink(teller: Teller) -> None:
        n2 = NodeId("n2")
        teller.say(LAB, AT, FaultInjected("pause", N4))
        teller.say(LAB, AT, ProcessObserved(N4, "paused", 4104, Address("")))
        teller.down.add(N4)
        teller.spread(AT + 400 * MS, teller.member_record(N4, SUSPECT, "n2"), [(0, "n2", "")])
        teller.keep_hints(n2, N4, AT + 500 * MS, 7)
        teller.beat(AT + 500 * MS, AT + SECOND)
        teller.down.discard(N4)
        teller.say(LAB, AT + SECOND, FaultHealed("pause", N4))
        teller.say(LAB, AT + SECOND, ProcessObserved(N4, "running", 4104, Address("")))
        teller.incarnation[N4] = 1
        teller.spread(AT + 1_050 * MS, teller.member_record(N4, ALIVE), [(0, "n2", "n4")])
        teller.beat(AT + 1_250 * MS, AT + 1_500 * MS)
        teller.give_back(n2, N4, AT + 1_600 * MS, 7)
        teller.beat(AT + 1_750 * MS, AT + 3 * SECOND)

    facts = lively(blink)
    (returning,) = incident_log_of(facts, AT + 1_550 * MS).incidents
    assert returning.stage("returned").open
    assert wait_of(returning.stage("returned")) == "hints-delivered n2"
    assert extract_data(returning.stage("returned").waiting_on)[:2] == ["7", "7"]
    incident = only(facts)
    assert incident.false_alarm
    assert incident.stage("hints").count == incident.stage("returned").count == 7
    assert incident.ended == incident.stage("returned").ended >= AT + 1_600 * MS
    assert incident.stage("dead").skipped


def test_undetected_pause_closes_shortly_after_the_node_resumes() -> None:
    def blink(teller: Teller) -> None:
        teller.say(LAB, AT, FaultInjected("pause", N4))
        teller.say(LAB, AT, ProcessObserved(N4, "paused", 4104, Address("")))
        teller.say(LAB, AT + 200 * MS, FaultHealed("pause", N4))
        teller.say(LAB, AT + 200 * MS, ProcessObserved(N4, "running", 4104, Address("")))
        teller.beat(AT + 250 * MS, AT + 3 * SECOND)

    incident = only(lively(blink))
    assert incident.false_alarm
    assert incident.stage("suspected").skipped
    assert incident.ended - AT == 200 * MS


def test_graceful_leave_is_not_an_incident() -> None:
    def leave(teller: Teller) -> None:
        left = teller.member_record(N4, MemberState.LEFT)
        teller.say(N4, AT, MemberChanged(left, ALIVE, "operator", N4))
        teller.say(N4, AT + 300 * MS, NodeStopped("told to leave"))
        teller.spread(AT + 20 * MS, left, [(0, "n1", "n4"), (50, "n2", "n1"), (70, "n5", "n1")])
        teller.say(LAB, AT + 400 * MS, ProcessObserved(N4, "gone", 4104, Address("")))
        teller.down.add(N4)
        teller.beat(AT + 500 * MS, AT + 2 * SECOND)

    assert incident_log_of(lively(leave)).incidents == ()


def test_crash_without_an_injected_fault_is_an_incident() -> None:
    def crash(teller: Teller) -> None:
        teller.say(LAB, AT, ProcessObserved(N4, "gone", 4104, Address("")))

    incident = only(lively(crash))
    assert (incident.subject, incident.fault, incident.began) == (N4, "", AT)


def test_incident_without_a_lab_begins_at_the_last_sign_of_life() -> None:
    def fall_silent(teller: Teller) -> None:
        teller.down.add(N4)
        teller.deaf[N4] = AT
        teller.beat(AT, AT + 750 * MS)
        suspect = teller.member_record(N4, SUSPECT, "n2")
        teller.spread(AT + 800 * MS, suspect, [(0, "n2", ""), (50, "n1", "n2")])

    incident = only(lively(fall_silent))
    assert incident.fault == ""
    assert AT - 200 * MS <= incident.began <= AT
    assert incident.stage("silent").ended == AT + 800 * MS


def test_member_that_is_dead_when_observation_starts_has_an_open_incident() -> None:
    teller = Teller()
    opening(teller, START + 2 * SECOND)
    teller.down.add(N4)
    for name in ("n1", "n2", "n3", "n5"):
        node = NodeId(name)
        teller.beliefs[node][N4] = teller.member_record(N4, DEAD_STATE, "n2")
        teller.since[node, N4] = START + 3 * SECOND
    late = [NodeId(n) for n in ("n1", "n2", "n3", "n5")]
    teller.facts.clear()
    for node in late:
        teller.snapshot(node, START + 60 * SECOND)
    incident = only(teller.sorted())
    assert incident.stage("dead").began == START + 3 * SECOND
    assert incident.stage("dead").ended
    assert not incident.ended


# --- concurrent failures ---------------------------------------------------------------------------


def test_two_failures_have_separate_incidents() -> None:
    def two(teller: Teller) -> None:
        teller.kill(N4, AT)
        teller.kill(NodeId("n2"), AT + 300 * MS)
        suspect = [teller.member_record(n, SUSPECT, "n1") for n in (N4, NodeId("n2"))]
        for record in suspect:
            teller.spread(
                AT + 800 * MS, record, [(0, "n1", ""), (40, "n3", "n1"), (80, "n5", "n3")]
            )

    book = incident_log_of(lively(two))
    assert [i.subject for i in book.incidents] == ["n4", "n2"]
    assert book.open_for(N4) is not None


def test_stale_view_of_a_restarted_node_does_not_mark_another_node_as_back() -> None:
    n2, others = NodeId("n2"), [NodeId(name) for name in ("n1", "n3", "n5")]

    def two(teller: Teller) -> None:
        for subject in (N4, n2):
            teller.kill(subject, AT)
            for state, at in ((SUSPECT, AT + 500 * MS), (DEAD_STATE, AT + SECOND)):
                for node in others:
                    teller.believe(node, at, teller.member_record(subject, state, "n1"), "timer")
        teller.beat(AT + SECOND, AT + 2 * SECOND)
        teller.start(n2, AT + 2 * SECOND)
        remembered = teller.member_record(N4, ALIVE)
        teller.believe(n2, AT + 2_200 * MS, remembered, "boot")
        teller.beat(AT + 2_250 * MS, AT + 2_500 * MS)
        teller.believe(n2, AT + 2_500 * MS, teller.member_record(N4, DEAD_STATE, "n1"), "pushpull")
        teller.beat(AT + 2_500 * MS, AT + 3 * SECOND)

    book = incident_log_of(fact for fact in lively(two) if fact.node != LAB)
    (record,) = (incident for incident in book.incidents if incident.subject == N4)
    assert not record.ended
    assert not record.stage("back").began


@pytest.mark.slow
def test_partition_opens_one_incident_with_both_sides() -> None:
    (split,) = incident_log_of(split_story()).incidents
    assert (split.fault, split.sides) == ("partition", (("n3", "n4", "n5"), ("n1", "n2")))


@pytest.mark.slow
def test_split_that_nobody_injected_is_one_incident_too() -> None:
    (split,) = incident_log_of(fact for fact in split_story() if fact.node != LAB).incidents
    assert (split.fault, split.sides) == ("", (("n3", "n4", "n5"), ("n1", "n2")))
    assert split.began < KILLED + SECOND


def test_suspicions_of_an_isolated_node_open_no_incidents() -> None:
    def isolate(teller: Teller) -> None:
        teller.say(LAB, AT, FaultInjected("isolate", N4))
        for name in ("n1", "n2", "n3", "n5"):
            node = NodeId(name)
            teller.believe(N4, AT + 400 * MS, teller.member_record(node, SUSPECT, "n4"), "probe")
            teller.believe(node, AT + 420 * MS, teller.member_record(N4, SUSPECT, node), "probe")

    assert [i.subject for i in incident_log_of(lively(isolate)).incidents] == [N4]


@pytest.mark.slow
def test_accusation_from_the_minority_side_opens_no_incident() -> None:
    """After a network partition heals, the minority still gossips that the other nodes are dead.
    Those stale reports must not be recorded as failures.
    """
    facts = list(split_story())
    end, n3 = facts[-1].at, NodeId("n3")
    last = next(f for f in reversed(facts) if f.node == n3)
    belief = next(
        f.payload for f in facts if f.node == "n1" and isinstance(f.payload, MemberChanged)
        and f.payload.record.name == N4 and f.payload.record.state is DEAD_STATE
    )  # fmt: skip
    assert belief.record.accuser == "n1"
    hearsay = MemberChanged(replace(belief.record, state=SUSPECT), ALIVE, "pushpull", NodeId("n1"))
    reported = replace(last, seq=last.seq + 1, at=end + 100 * MS, payload=hearsay)
    assert [i.subjects for i in incident_log_of([*facts, reported]).incidents] == [("n1", "n2")]


@pytest.mark.slow
def test_second_kill_closes_the_incident_of_the_previous_epoch() -> None:
    facts = [f for f in story() if f.at <= STARTED + 700 * MS]
    again = Fact(LAB, START + 1, 1, STARTED + 800 * MS, 0, FaultInjected("kill", N4))
    first, second = incident_log_of([*facts, again]).incidents
    assert first.ended == STARTED + 800 * MS
    assert second.epoch > first.epoch
    assert not second.ended


def test_number_of_retained_incidents_is_bounded() -> None:
    teller = Teller()
    opening(teller, START + 2 * SECOND)
    book = incident_log_of(teller.sorted())
    for round_ in range(INCIDENTS_MAX + 5):
        at = START + (10 + round_) * SECOND
        born = Fact(N4, at, 1, at, 0, NodeStarted("demo", 9, 0))
        for fact in (born, Fact(LAB, 1, round_ + 1, at + 1, 0, FaultInjected("kill", N4))):
            book = update_incident_log(book, fact)
    assert len(book.incidents) == INCIDENTS_MAX


# --- invariants ------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("build_facts", [story, removed_story, paused_story, split_story])
def test_stages_never_end_before_they_begin_or_wait_after_they_end(build_facts: Tell) -> None:
    book = IncidentLog()
    for fact in build_facts():
        book = update_incident_log(book, fact)
        for incident in book.incidents:
            _check(incident)


def _check(incident: Incident) -> None:
    names: list[StageName] = [stage.name for stage in incident.stages]
    assert tuple(names) == STAGES
    for stage in incident.stages:
        assert not stage.ended or stage.ended >= stage.began > 0
        assert not stage.settled or not stage.waiting_on
        assert not (stage.skipped and stage.began)
    if incident.ended and not incident.removed:
        assert all(stage.settled for stage in incident.stages)


# --- wording ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("scenario", "stage", "text"),
    [
        (lambda: incident_at(KILLED + 10 * MS), "silent", "a node to detect the failure"),
        (lambda: incident_at(KILLED + 10 * MS), "back", "n4 to be restarted"),
        (lambda: incident_at(SUSPECTED), "suspected", "n4 to respond; n1 n2 n5 suspect it"),
        (lambda: incident_at(KILLED + 960 * MS), "dead", "n1 n5 have not received the update yet"),
        (lambda: incident_at(DEAD), "hints", "60 stored for n4 on n1 n3 n5"),
        (lambda: incident_at(STARTED + 320 * MS), "back", "n2 n5 do not report it as alive yet"),
        (lambda: incident_at(STARTED + 700 * MS), "returned", "hints: 78 of 126 on n1 n3 n5"),
        (
            lambda: incident_at(STARTED + 1_700 * MS),
            "trees clean",
            "n1 n2 n3 n5 to compare their replicas with n4's",
        ),
        (
            incident_with_differing_replica,
            "trees clean",
            "n4 to repair replicas that differ from n1",
        ),
        pytest.param(
            lambda: incident_at(KILLED + 9_600 * MS, removed_story),
            "rebuilt",
            "n1 n2 n3 n5 are still receiving 30 replicas",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_wording_of_waits(scenario: Callable[[], Incident], stage: StageName, text: str) -> None:
    assert scenario().stage(stage).waiting_on == text
