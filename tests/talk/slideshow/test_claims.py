"""Tests of how a slide's assertions about the cluster (claims) are evaluated: final states, missing
data, and limits on slow machines.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config import MS, SECOND
from cluster.experiments.pairs.model import AssertionResult, ExperimentRecord
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import HintStored, RoomExited
from cluster.facts.observer import WorkloadCounted
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.rooms import Token
from talk.deck.model import ALL, ClaimTimingRule, DeckClaim, Predicate, Relation, Slide
from talk.slideshow.claims import (
    ClaimEvaluator,
    ClaimResult,
    claim_as_json,
    describe_predicate,
    format_claim,
    format_measurement,
    is_met,
)
from talk.slideshow.evidence import FactStatistics, MeasuredValue

BEGAN = 1_000 * SECOND
N1 = NodeId("n1")
VIEW = ClusterView()


def fact(seq: int, at: int, payload: Payload | None = None) -> Fact:
    """Return a cluster event with this payload. By default, it reports a crashed quiz room process."""
    return Fact(N1, 1, seq, at, at, payload or RoomExited("room-1", Token(1, N1, 1), "crashed"))


def claim(
    relation: Relation, bound: float, when: ClaimTimingRule, within_us: int = 0, alias: str = ""
) -> DeckClaim:
    """Return a slide assertion (claim) that compares the number of room crashes with `bound`."""
    predicate = Predicate("crashes", (), relation, bound, f"crashes {relation} {bound}")
    return DeckClaim("rooms crash", predicate, when, alias, within_us)


def slide_claims(*claims: DeckClaim) -> ClaimEvaluator:
    return ClaimEvaluator(Slide(1, claims=claims), VIEW, BEGAN)


# Each tick is (time since the previous tick, number of room crashes, slowdown factor).
TICKS = st.lists(
    st.tuples(st.integers(1, 3_000), st.integers(0, 3), st.sampled_from((1.0, 1.0, 2.5))),
    max_size=20,
)


def results_per_tick(
    slide_claims: ClaimEvaluator, ticks: list[tuple[int, int, float]]
) -> list[ClaimResult]:
    """Return the result of the slide's first assertion (claim) after each clock tick."""
    now, seq = BEGAN, 0
    judged: list[ClaimResult] = []
    for ms, crashes, stretch in ticks:
        now += ms * MS
        facts = [fact(seq + n, now) for n in range(crashes)]
        seq += crashes
        slide_claims.evaluate_facts(facts, VIEW, now, stretch)
        judged.append(slide_claims.judgements[0])
    return judged


@pytest.mark.slow
@given(TICKS, st.integers(0, 6), st.sampled_from(("always", "within")))
def test_broken_claim_and_held_within_claim_are_final(
    ticks: list[tuple[int, int, float]], bound: int, when: ClaimTimingRule
) -> None:
    relation: Relation = "<=" if when == "always" else ">="
    states = [
        j.state
        for j in results_per_tick(slide_claims(claim(relation, bound, when, 4 * SECOND)), ticks)
    ]
    if "broken" in states:
        assert set(states[states.index("broken") :]) == {"broken"}
    if when == "within" and "held" in states:
        assert set(states[states.index("held") :]) == {"held"}


@pytest.mark.slow
@given(TICKS, st.integers(0, 6))
def test_always_needs_every_moment_and_within_needs_any(
    ticks: list[tuple[int, int, float]], bound: int
) -> None:
    counts: list[int] = []
    total = 0
    for _, crashes, _ in ticks:
        total += crashes
        counts.append(total)
    known = [count for count in counts if count]  # The metric has no value until a crash.
    always = results_per_tick(slide_claims(claim("<=", bound, "always")), ticks)
    if known:
        assert always[-1].state == ("held" if all(c <= bound for c in known) else "broken")
    elif ticks:
        assert always[-1].state == "pending"
    within = results_per_tick(
        slide_claims(claim(">=", max(1, bound), "within", 10**9 * SECOND)), ticks
    )
    if ticks:
        assert within[-1].state == ("held" if total >= max(1, bound) else "pending")


@pytest.mark.slow
@given(TICKS)
def test_slow_machine_only_extends_a_deadline(
    ticks: list[tuple[int, int, float]],
) -> None:
    judged = results_per_tick(slide_claims(claim(">=", 1_000, "within", 5 * SECOND)), ticks)
    deadlines = [j.deadline for j in judged if j.deadline]
    assert deadlines == sorted(deadlines)
    assert all(deadline >= BEGAN + 5 * SECOND for deadline in deadlines)
    for result in judged:
        if result.state == "broken":
            assert result.at > result.deadline
            assert ("on this machine" in format_measurement(result)) == (result.slowdown > 1)


@given(st.permutations(range(6)), st.integers(0, 6))
def test_counts_do_not_depend_on_batch_order(order: list[int], cut: int) -> None:
    facts = [
        *(fact(n, BEGAN + n) for n in range(3)),
        *(fact(3 + n, BEGAN + n, HintStored(N1, "k", 1)) for n in range(2)),
        fact(5, BEGAN + 9, RoomExited("room-2", Token(1, N1, 1), "closed")),
    ]
    there, back = FactStatistics(VIEW, BEGAN), FactStatistics(VIEW, BEGAN)
    there.observe(facts)
    shuffled = [facts[place] for place in order]
    back.observe(shuffled[:cut])
    back.observe(shuffled[cut:])
    assert there.counts == back.counts
    assert there.facts == back.facts == 6


def test_facts_before_the_start_are_not_counted() -> None:
    since = FactStatistics(VIEW, BEGAN)
    since.observe([fact(1, BEGAN - SECOND), fact(2, BEGAN - 100 * MS), fact(3, BEGAN)])
    assert since.facts == 2, "a clock may be a little behind, not a second"


def test_claim_without_evidence_is_unknown() -> None:
    assert is_met(Predicate("crashes", (), "=", 0.0), MeasuredValue(None)) is None
    assert is_met(Predicate("crashes", (), "=", 0.0), MeasuredValue(0.0, 0, "answers")) is None
    assert is_met(Predicate("crashes", (), "=", 0.0), MeasuredValue(0.0, 1, "answers")) is True
    quiet = slide_claims(
        claim("=", 0, "always"),
        DeckClaim("at the end", Predicate("crashes", (), "=", 0.0), "at", "end"),
        DeckClaim("nobody audits", Predicate("lost", (), "=", 0.0), "always"),
    )
    for second in range(1, 5):
        quiet.evaluate_facts([], VIEW, BEGAN + second * SECOND, 1.0)
    quiet.evaluate_end_claims(VIEW, BEGAN + 9 * SECOND)
    assert [j.state for j in quiet.judgements] == ["unknown"] * 3


def test_undecided_end_claim_is_evaluated_when_evidence_arrives() -> None:
    late = slide_claims(DeckClaim("one crash", Predicate("crashes", (), "=", 1.0), "at", "end"))
    late.evaluate_end_claims(VIEW, BEGAN + SECOND)
    assert late.judgements[0].state == "unknown"
    assert late.has_undecided_end_claims
    late.evaluate_facts([fact(1, BEGAN + SECOND)], VIEW, BEGAN + 2 * SECOND, 1.0)
    late.evaluate_end_claims(VIEW, BEGAN + 2 * SECOND)
    assert late.judgements[0].state == "held"
    assert not late.has_undecided_end_claims


def test_end_claim_has_a_grace_period() -> None:
    def ended(crash_after: int) -> list[str]:
        late = slide_claims(DeckClaim("one crash", Predicate("crashes", (), "=", 1.0), "at", "end"))
        late.evaluate_facts([fact(1, BEGAN, HintStored(N1, "k", 1))], VIEW, BEGAN, 1.0)
        states: list[str] = []
        for second in range(5):
            facts = [fact(2, BEGAN + second * SECOND)] if second == crash_after else []
            late.evaluate_facts(facts, VIEW, BEGAN + second * SECOND, 1.0)
            if late.has_undecided_end_claims:
                late.evaluate_end_claims(VIEW, BEGAN + second * SECOND, is_final=False)
            states.append(late.judgements[0].state)
        return states

    assert ended(2) == ["pending", "pending", "held", "held", "held"]
    assert ended(4) == ["pending", "pending", "pending", "broken", "broken"]


def test_all_means_the_denominator_of_the_measure() -> None:
    every = Predicate("crashes", (), "=", ALL)
    assert is_met(every, MeasuredValue(5.0, 5, "rooms")) is True
    assert is_met(every, MeasuredValue(4.0, 5, "rooms")) is False


def test_a_claim_counts_from_the_cue_it_names() -> None:
    waits = slide_claims(claim(">=", 1, "within", 2 * SECOND, alias="die"))
    waits.evaluate_facts([fact(1, BEGAN + SECOND)], VIEW, BEGAN + SECOND, 1.0)
    assert waits.judgements[0].state == "pending"
    assert waits.judgements[0].since == 0, "the cue has not run yet"
    waits.on_first_action_done("die", VIEW, BEGAN + 5 * SECOND)
    waits.evaluate_facts([], VIEW, BEGAN + 6 * SECOND, 1.0)
    assert waits.judgements[0].state == "pending", "a crash before it does not count"
    assert waits.judgements[0].deadline == BEGAN + 7 * SECOND
    waits.evaluate_facts([fact(2, BEGAN + 6 * SECOND)], VIEW, BEGAN + 6 * SECOND, 1.0)
    assert waits.judgements[0].state == "held"
    assert waits.judgements[0].at - waits.judgements[0].since == SECOND


def test_claims_of_a_cue_that_never_ran_are_unknown() -> None:
    never = slide_claims(
        claim(">=", 1, "within", SECOND, alias="die"), claim("=", 0, "at", alias="die")
    )
    never.evaluate_facts([fact(1, BEGAN)], VIEW, BEGAN + 9 * SECOND, 1.0)
    never.evaluate_end_claims(VIEW, BEGAN + 9 * SECOND)
    assert [j.state for j in never.judgements] == ["unknown", "unknown"]


def answered(of_a_hundred: int, stretch: float) -> ClaimResult:
    """Evaluate a slide's assertion of 95% availability on a machine that is `stretch` times slower
    than normal.
    """
    load = WorkloadCounted(0, 0, 0, 0, 0, SECOND, attempts=100, successes=of_a_hundred)
    kept = slide_claims(
        DeckClaim("answered", Predicate("availability", (), ">=", 95.0), "at", "end")
    )
    kept.evaluate_facts([fact(1, BEGAN, load)], VIEW, BEGAN, stretch)
    kept.evaluate_facts([], VIEW, BEGAN + SECOND, 1.0)
    kept.evaluate_end_claims(VIEW, BEGAN + 2 * SECOND)
    return kept.judgements[0]


def test_slow_machine_relaxes_the_availability_bound_and_reports_it() -> None:
    assert answered(94, 1.0).state == "broken"
    assert answered(90, 2.0).state == "held"
    assert answered(89, 2.0).state == "broken"
    assert format_measurement(answered(90, 2.0)).count("90%") == 2, (
        "the value and the relaxed bound"
    )
    assert "90%" not in format_measurement(answered(95, 2.0))
    assert claim_as_json(answered(90, 2.0))["stretch"] == 2


def test_slow_machine_does_not_relax_other_bounds() -> None:
    share = Predicate("share", ("n6",), ">=", 14.0)
    assert is_met(share, MeasuredValue(13.0, 192, "replicas"), slowdown=4.0) is False


def test_at_claim_is_evaluated_once() -> None:
    once = slide_claims(claim("<=", 1, "at"))
    once.evaluate_facts([fact(1, BEGAN)], VIEW, BEGAN, 1.0)
    once.evaluate_facts([fact(2, BEGAN), fact(3, BEGAN)], VIEW, BEGAN + SECOND, 1.0)
    assert once.judgements[0].state == "held"
    assert once.judgements[0].evaluations == 1


def test_broken_claim_records_the_fact_that_broke_it() -> None:
    broken = slide_claims(claim("=", 0, "always"))
    metrics_report = fact(1, BEGAN, HintStored(N1, "k", 1))
    broken.evaluate_facts([metrics_report], VIEW, BEGAN, 1.0)
    assert broken.judgements[0].state == "held"
    crash = fact(2, BEGAN + SECOND)
    broken.evaluate_facts([crash], VIEW, BEGAN + SECOND, 1.0)
    broken.evaluate_facts([fact(3, BEGAN + 2 * SECOND)], VIEW, BEGAN + 2 * SECOND, 1.0)
    judged = broken.judgements[0]
    assert judged.state == "broken"
    assert judged.at == BEGAN + SECOND
    assert judged.measured is not None
    assert judged.measured.fact == crash
    assert claim_as_json(judged)["fact"] == ["n1", 1, 2]
    assert format_claim(judged).startswith("✕ rooms crash  1 ")


def test_pair_adds_its_claims_once_and_empty_ones_are_unknown() -> None:
    checked = (
        AssertionResult("moved few", True, 17.0, "<=", 19.0, "%", 10_000, "keys"),
        AssertionResult("moved many", False, 17.0, ">=", 80.0, "%", 10_000, "keys"),
        AssertionResult("of nothing", False, 0.0, "==", 0.0, "", 0, "keys"),
    )
    record = ExperimentRecord("modulo", 7, "", "", 1, (), (), (), checked)
    slide = ClaimEvaluator(Slide(1, claims=(DeckClaim("", None, pair="modulo"),)), VIEW, BEGAN)
    assert slide.pending_experiments == ["modulo"]
    slide.add_experiment_record(record)
    slide.add_experiment_record(record)
    assert [j.state for j in slide.judgements] == ["held", "broken", "unknown"]
    assert slide.pending_experiments == []
    slide.evaluate_facts([], VIEW, BEGAN + SECOND, 1.0)
    slide.evaluate_end_claims(VIEW, BEGAN + SECOND)
    assert [j.state for j in slide.judgements] == ["held", "broken", "unknown"]


@pytest.mark.parametrize(
    ("measure", "args", "relation", "bound", "expected"),
    [
        ("believing-dead", ("n2",), "=", ALL, "nodes that consider n2 dead: all"),
        ("terms-refused", (), ">=", 1, "writes rejected because of an old term: at least 1"),
        ("silence", (), ">", 2, "longest period without a successful operation: more than 2 s"),
    ],
)
def test_predicate_has_a_readable_description(
    measure: str, args: tuple[str, ...], relation: Relation, bound: float, expected: str
) -> None:
    assert describe_predicate(Predicate(measure, args, relation, bound)) == expected


def test_measured_values_have_this_wording() -> None:
    assert (
        format_measurement(answered(90, 2.0))
        == "90% of 100 operations, 90% required on this machine"
    )
    assert format_measurement(answered(95, 2.0)) == "95% of 100 operations"
    claims = slide_claims(claim(">=", 1, "within", 2 * SECOND))
    claims.evaluate_facts([fact(1, BEGAN + SECOND)], VIEW, BEGAN + SECOND, 1.0)
    assert format_measurement(claims.judgements[0]) == "1 crash, after 1.00 s"
    broken = slide_claims(claim("=", 0, "always"))
    broken.evaluate_facts(
        [fact(1, BEGAN, HintStored(N1, "k", 1)), fact(2, BEGAN)], VIEW, BEGAN, 1.0
    )
    assert format_claim(broken.judgements[0]).startswith("✕ rooms crash  1 crash in 2 reports")
