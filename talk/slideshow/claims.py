"""Evaluation of a slide's claims as held, pending, broken or unknown. This module does no I/O.

A claim is timed from when its slide was entered, or from the first action of the cue that it names.
An `always` claim is checked whenever facts arrive, and a single violation breaks it permanently. A
`within` claim holds if its condition becomes true before the deadline. An `at` claim is checked
once. An `until` claim is checked for as long as the slide waits for the key press that it names.

A claim without measurements is unknown, so an experiment in which nothing happened can't pass. On a
slow machine, bounds are relaxed by the measured slowdown, and the displayed text reports this.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.experiments.pairs.model import AssertionResult, ExperimentRecord
from cluster.facts.envelope import Fact
from cluster.observe.view.model import ClusterView
from cluster.util.quantities import number
from talk.deck.model import ALL, DeckClaim, Predicate, Relation, Slide
from talk.pictures.beam import STARTING_TEXT
from talk.slideshow.evidence import ClusterStats, FactStatistics, KeyActivity, MeasuredValue
from talk.slideshow.examples import SequenceExamples
from talk.slideshow.key_measures import LESSON_MEASURES as MEASURES

ClaimState = Literal["held", "pending", "broken", "unknown"]
END: Final = "end"
END_GRACE_US: Final = 3_000_000
"""Grace period in microseconds for a failing `at end` claim while its slide is displayed. After a
partition heals, the last merge message can arrive after the cluster first appears converged.
"""
RESUME_GRACE_US: Final = 20_000_000
"""Microseconds after a suspension of the talk in which no claim fails. The players and the proxies
of the BEAM nodes were suspended too, so the reports are stale and the nodes must reconnect.
"""
_OPERATORS: Final[dict[Relation, Callable[[float, float], bool]]] = {
    ">": operator.gt,
    ">=": operator.ge,
    "<=": operator.le,
    "<": operator.lt,
    "=": operator.eq,
}


class ClaimResult(Struct, frozen=True):
    """The current result of checking a claim that a slide makes about the cluster.

    The result consists of the measured value and a state: held (passed), broken (failed), pending
    or unknown.
    """

    claim: DeckClaim
    state: ClaimState = "pending"
    text: str = ""
    """The claim's text as displayed on the slide."""
    measured: MeasuredValue | None = None
    """The latest measurement, or the measurement that broke the claim."""
    unit: str = ""
    since: int = 0
    """Time from which the claim counts, or 0 if it hasn't started."""
    deadline: int = 0
    """The deadline of a `within` claim, or 0 if there is none."""
    evaluations: int = 0
    """Number of times that the claim was evaluated with a known value."""
    at: int = 0
    """Time at which the claim was decided."""
    slowdown: float = 1.0
    """The factor by which the claim's bound was relaxed for a slow machine."""
    pair: AssertionResult | None = None
    """The experiment's own result, if the claim comes from an experiment."""
    starting: bool = False
    """Whether the claim is about BEAM nodes that haven't started yet."""

    @property
    def is_final(self) -> bool:
        """Whether the result is final."""
        return self.state in ("held", "broken") and self.claim.when not in ("always", "until")

    @property
    def is_predicted_failure(self) -> bool:
        return self.claim.predicted and self.state == "held"


def read_measure(predicate: Predicate, evidence: ClusterStats) -> MeasuredValue:
    """Return the current value of the metric that a condition tests. Raise `KeyError` if the metric
    is unknown.
    """
    return MEASURES[predicate.measure].read(evidence, predicate.args)


def threshold_for_slowdown(predicate: Predicate, slowdown: float) -> float:
    """Return a condition's threshold, relaxed for a slow machine.

    `slowdown` is how many times slower than planned the machine is.
    """
    return MEASURES[predicate.measure].threshold_for_slowdown(
        predicate.bound, predicate.relation, slowdown
    )


def is_met(predicate: Predicate, measured: MeasuredValue, slowdown: float = 1.0) -> bool | None:
    """Return whether a measured value satisfies a condition.

    Return None if the value is unknown or isn't based on any samples.
    """
    if measured.value is None or not measured.total:
        return None
    bound = (
        float(measured.total)
        if predicate.bound == ALL
        else threshold_for_slowdown(predicate, slowdown)
    )
    return _OPERATORS[predicate.relation](measured.value, bound)


def rename_predicate_nodes(predicate: Predicate, replacements: Mapping[str, str]) -> Predicate:
    """Return a copy of a predicate with its node names replaced according to `replacements`."""
    args = tuple(replacements.get(arg, arg) for arg in predicate.args)
    if args == predicate.args:
        return predicate
    text = " ".join(replacements.get(word, word) for word in predicate.text.split(" "))
    return replace(predicate, args=args, text=text)


class ClaimEvaluator:
    """Tracks and evaluates the claims of the current slide."""

    def __init__(self, slide: Slide, view: ClusterView, now: int) -> None:
        self.slide = slide
        self.entered = FactStatistics(view, now)
        """The facts since the slide was entered, which are used for cue conditions."""
        self.examples = SequenceExamples(slide, now)
        self._facts_by_cue: dict[str, FactStatistics] = {}
        """The facts since each named cue began its first action."""
        self._acted_cues: set[str] = set()
        """Names of the cues whose first action has finished."""
        self.judgements: list[ClaimResult] = [
            ClaimResult(claim, text=claim.text) for claim in slide.claims if not claim.pair
        ]
        self._pairs = {claim.pair: claim for claim in slide.claims if claim.pair}
        self._played: set[str] = set()
        self._ended_at = 0
        """Time at which all cues finished, or 0."""
        self._beam_view, self._beam_now = ClusterView(), 0
        self._beam: dict[str, FactStatistics] = {"": FactStatistics(self._beam_view, 0)}
        """The BEAM nodes' facts since each named cue, and under the empty key since the slide was
        entered.
        """
        self._beam_starting = False
        self._excused_until = 0
        """End of the grace period after the latest suspension of the talk, or 0."""

    @property
    def undecided_claims(self) -> list[ClaimResult]:
        return [j for j in self.judgements if j.state == "pending"]

    @property
    def has_undecided_end_claims(self) -> bool:
        """Whether any claim that is checked at the end of the slide (`at end`) has no result yet."""
        undecided = ("unknown", "pending")
        return any(
            j.state in undecided and j.claim.alias == END and j.claim.when != "until"
            for j in self.judgements
        )

    @property
    def pending_experiments(self) -> list[str]:
        """Names of the experiments that have claims on this slide but haven't run yet."""
        return [name for name in self._pairs if name not in self._played]

    def is_condition_met(self, predicate: Predicate, view: ClusterView, now: int) -> bool | None:
        """Return whether a condition, such as `views = 1`, is true.

        Only cluster events since the start of the current slide count. Return None if there isn't
        enough data to decide.
        """
        return is_met(predicate, read_measure(predicate, self._stats_for(predicate, view, now)))

    def _stats_for(
        self, predicate: Predicate, view: ClusterView, now: int, cue_name: str = ""
    ) -> ClusterStats:
        """Return the cluster data that is needed to evaluate a condition.

        By default, the data starts when the slide was entered. If `cue_name` names a cue, the data
        starts at that cue's first action.
        """
        if predicate.beam:
            return ClusterStats(self._beam_view, self._beam_now, self._beam[cue_name])
        since = self._facts_by_cue[cue_name] if cue_name else self.entered
        return ClusterStats(view, now, since, self.examples.found, self.examples.writes)

    def on_cue_started(self, cue_name: str, view: ClusterView, now: int) -> None:
        """Start collecting cluster events for the cue named `cue_name`, whose first action is
        starting.

        Collection can't wait until the action finishes, because the action's effects can arrive
        earlier.
        """
        if cue_name:
            self._facts_by_cue[cue_name] = FactStatistics(view, now)
            self._beam[cue_name] = FactStatistics(self._beam_view, self._beam_now)

    def on_first_action_done(self, cue_name: str, view: ClusterView, now: int) -> None:
        """Record that the first action of the cue named `cue_name` has finished.

        Claims that refer to this cue have their time limits counted from now.
        """
        if cue_name and cue_name not in self._facts_by_cue:
            self.on_cue_started(cue_name, view, now)
        if cue_name:
            self._facts_by_cue[cue_name].at, self._beam[cue_name].at = now, self._beam_now
            self._acted_cues.add(cue_name)

    def on_resumed(self, now: int) -> None:
        """Let no claim fail until the cluster has recovered from a suspension of the talk."""
        self._excused_until = now + RESUME_GRACE_US

    def _unless_excused(self, before: ClaimResult, after: ClaimResult, now: int) -> ClaimResult:
        is_excused = after.state == "broken" and now < self._excused_until
        return before if is_excused else after

    def replace_node_names(self, replacements: Mapping[str, str]) -> None:
        """Replace node names in the slide's claims according to `replacements`.

        This keeps the claims correct after the presenter redirects a scripted action to another
        node.
        """

        def with_replaced_nodes(result: ClaimResult) -> ClaimResult:
            if result.claim.predicate is None:
                return result
            claim = replace(
                result.claim, predicate=rename_predicate_nodes(result.claim.predicate, replacements)
            )
            text = " ".join(replacements.get(word, word) for word in result.text.split(" "))
            return replace(result, claim=claim, text=text)

        self.judgements = [with_replaced_nodes(result) for result in self.judgements]

    def evaluate_facts(
        self, facts: Sequence[Fact], view: ClusterView, now: int, slowdown: float
    ) -> None:
        self.entered.observe(facts)
        self.examples.search(view, now)
        for since in self._facts_by_cue.values():
            since.observe(facts)
        self.judgements = [
            self._unless_excused(j, self._evaluate(j, view, now, slowdown), now)
            for j in self.judgements
        ]

    def set_key_activity(self, keys: KeyActivity) -> None:
        """Store the state of the keys that a lesson reads and writes. The next call to `evaluate_facts`
        evaluates this state.
        """
        for since in (self.entered, *self._facts_by_cue.values()):
            since.keys = keys

    def start_measuring_erlang(self, view: ClusterView, now: int) -> None:
        """Start measuring the BEAM nodes at time `now` on their own clock."""
        self._beam_view, self._beam_now = view, now
        self._beam = {"": FactStatistics(view, now)}

    def observe_erlang_facts(
        self, facts: Sequence[Fact], view: ClusterView, now: int, *, nodes_starting: bool = False
    ) -> None:
        """Store new events from the Erlang (BEAM) nodes. The next call of `evaluate_facts` evaluates them.

        Set `nodes_starting` if the nodes aren't running yet.
        """
        self._beam_view, self._beam_now, self._beam_starting = view, now, nodes_starting
        for since in self._beam.values():
            since.observe(facts)

    def evaluate_end_claims(self, view: ClusterView, now: int, *, is_final: bool = True) -> None:
        """Evaluate the claims that are checked at the end of the slide (`at end`).

        Call this method when the slide's script has finished or the presenter leaves the slide. If
        `is_final` is false, a failing claim gets a grace period. In that case, call the method again
        while `has_undecided_end_claims` is true.
        """
        self._ended_at = self._ended_at or now
        self.judgements = [
            self._unless_excused(
                j, self._evaluate_at_slide_end(j, view, now, is_final=is_final), now
            )
            for j in self.judgements
        ]

    def evaluate_while_waiting(
        self, key_name: str, view: ClusterView, now: int, slowdown: float
    ) -> None:
        """Evaluate the claims that must hold until the key press named `key_name`."""
        for index, result in enumerate(self.judgements):
            claim, predicate = result.claim, result.claim.predicate
            is_due = claim.when == "until" and claim.alias == key_name
            if not is_due or predicate is None or result.state == "broken":
                continue
            value = read_measure(predicate, self._stats_for(predicate, view, now))
            satisfied = is_met(predicate, value, slowdown)
            if satisfied is None and result.state == "pending":
                continue
            evaluated = replace(
                result,
                state="held" if satisfied else "broken",
                measured=value,
                unit=MEASURES[predicate.measure].unit,
                since=result.since or now,
                at=now,
                evaluations=result.evaluations + 1,
                slowdown=slowdown,
            )
            self.judgements[index] = self._unless_excused(result, evaluated, now)

    def add_experiment_record(self, record: ExperimentRecord) -> None:
        """Add the results of a finished experiment to the slide's claim results.

        The experiment is ignored if the slide makes no claim about it.
        """
        claim = self._pairs.get(record.name)
        if claim is None or record.name in self._played:
            return
        self._played.add(record.name)
        self.judgements = [
            *self.judgements,
            *(claim_result_from_assertion(claim, c) for c in record.claims),
        ]

    # --- evaluating one claim --------------------------------------------------------------------

    def _evaluate(
        self, result: ClaimResult, view: ClusterView, now: int, slowdown: float
    ) -> ClaimResult:
        claim, predicate = result.claim, result.claim.predicate
        if predicate is None or result.is_final or result.state == "broken":
            return result
        if claim.when == "until":
            return result
        if predicate.beam and result.state == "pending":
            result = replace(result, starting=self._beam_starting)
            # Hide the interim value, which would appear to describe the masterless nodes on screen.
            if claim.alias == END:
                return result
        if claim.alias == END:
            # Display the interim value. The claim is decided when all cues have finished.
            value = read_measure(predicate, self._stats_for(predicate, view, now))
            unit = MEASURES[predicate.measure].unit
            known = value if value.value is not None else result.measured
            if result.state != "pending":
                return result
            return replace(
                result, measured=known, unit=unit, slowdown=max(result.slowdown, slowdown)
            )
        if claim.alias and claim.alias not in self._acted_cues:
            return result  # The claim's cue hasn't acted yet.
        since = self._facts_by_cue[claim.alias] if claim.alias else self.entered
        value = read_measure(predicate, self._stats_for(predicate, view, now, claim.alias))
        slowdown = max(result.slowdown, slowdown)
        satisfied = is_met(predicate, value, slowdown)
        result = replace(
            result,
            measured=value if value.value is not None else result.measured,
            unit=MEASURES[predicate.measure].unit,
            since=since.at,
            evaluations=result.evaluations + (satisfied is not None),
            slowdown=slowdown,
        )
        if claim.when == "within":
            deadline = since.at + round(claim.within_us * slowdown)
            result = replace(result, deadline=max(deadline, self._excused_until))
            if now > result.deadline:
                return replace(result, state="broken", at=now)
            return replace(result, state="held", at=now) if satisfied else result
        if satisfied is None:
            return result
        return replace(result, state="held" if satisfied else "broken", at=now)

    def _evaluate_at_slide_end(
        self, result: ClaimResult, view: ClusterView, now: int, *, is_final: bool
    ) -> ClaimResult:
        predicate = result.claim.predicate
        if predicate is None or result.state in ("held", "broken"):
            return result
        if result.claim.when == "until":
            return replace(result, state="unknown") if is_final else result
        if result.claim.alias != END:
            # A claim whose deadline is still ahead stays pending, because the caller might wait for
            # it.
            return result if result.deadline > now else replace(result, state="unknown")
        value = read_measure(predicate, self._stats_for(predicate, view, now))
        satisfied = is_met(predicate, value, result.slowdown)
        state: ClaimState = "unknown" if satisfied is None else "held" if satisfied else "broken"
        unit = MEASURES[predicate.measure].unit
        if (
            state == "broken"
            and not is_final
            and now < self._ended_at + END_GRACE_US * result.slowdown
        ):
            return replace(result, state="pending", measured=value, unit=unit)
        return replace(result, state=state, measured=value, unit=unit, at=now, evaluations=1)


def claim_result_from_assertion(claim: DeckClaim, assertion: AssertionResult) -> ClaimResult:
    """Convert an experiment's result for one claim to a `ClaimResult`."""
    state: ClaimState = "held" if assertion.held else "broken" if assertion.of else "unknown"
    value = MeasuredValue(assertion.measured, assertion.of, assertion.of_what)
    return ClaimResult(
        claim, state, assertion.text, value, assertion.unit, pair=assertion, evaluations=1
    )


# --- formatting claims -----------------------------------------------------------------------------

MARKS: Final[dict[ClaimState, str]] = {"held": "✓", "pending": "·", "broken": "✕", "unknown": "?"}
ASCII_MARKS: Final[dict[ClaimState, str]] = {
    "held": "+",
    "pending": ".",
    "broken": "X",
    "unknown": "?",
}
ROLES: Final[dict[ClaimState, str]] = {
    "held": "alive",
    "pending": "muted",
    "broken": "dead",
    "unknown": "suspect",
}

PREDICTED: Final = "!"
"""Symbol for a claim that correctly predicted a failure, which shouldn't look like a success."""


def status_symbol(result: ClaimResult, *, ascii_only: bool = False) -> str:
    if result.is_predicted_failure:
        return PREDICTED
    return (ASCII_MARKS if ascii_only else MARKS)[result.state]


def status_style(result: ClaimResult) -> str:
    return "warn" if result.is_predicted_failure else ROLES[result.state]


RELATIONS: Final[dict[Relation, str]] = {
    "=": "",
    ">=": "at least ",
    ">": "more than ",
    "<=": "at most ",
    "<": "less than ",
}


def format_measurement(result: ClaimResult, now: int = 0) -> str:
    """Format a claim's measured value, such as "0 of 599". If the claim is still pending and has a
    deadline, format the elapsed time instead.
    """
    if result.state == "pending" and result.since and now and result.deadline:
        waited = max(0, now - result.since) / 1e6
        return f"{waited:.1f} s so far, of {_format_time_limit(result)}"
    if result.state == "pending" and result.starting:
        return STARTING_TEXT
    measured = result.measured
    if measured is None or measured.value is None or not measured.total:
        return "not yet known" if result.state != "unknown" else "not known in time"
    text = _format_with_unit(measured.value, result.unit)
    predicate = result.claim.predicate
    noun = _pluralize(MEASURES[predicate.measure].noun, measured.value) if predicate else ""
    text_with_noun = f"{text} {noun}".strip()
    if result.state == "pending":
        return f"{text_with_noun} so far"
    # A total of 1 is shown only if nothing else names what was counted.
    shows_total = measured.total > 1 or result.pair or not (noun or result.unit)
    if measured.total_unit and shows_total:
        text += f"{_text_between_value_and_total(result, measured.value)} {measured.total:,} {measured.total_unit}"
    else:
        text = text_with_noun
    # A claim that already held when its action finished has no measured duration.
    took_s = round((result.at - result.since) / 1e6, 2)
    if result.state == "held" and result.claim.when == "within" and result.since and took_s:
        text += f", after {took_s:.2f} s"
    if result.state == "broken" and result.deadline:
        text += f", after {_format_time_limit(result)}"
    text += _slow_machine_note(result, measured.value)
    return f"{text}, as predicted" if result.is_predicted_failure else text


def format_short_value(result: ClaimResult) -> str:
    """Format a claim's value briefly, such as "0 of 599" or "0.3 ms". Return an empty string if
    there is no value.
    """
    measured, predicate = result.measured, result.claim.predicate
    if measured is None or measured.value is None or not measured.total or predicate is None:
        return ""
    value = measured.value
    digits = 0 if value >= 100 else 1 if value >= 1 else 2
    text = _format_with_unit(round(value, digits), result.unit)
    if result.unit:
        return text
    measure = MEASURES[predicate.measure]
    if measure.noun and measure.preposition != "of":
        return f"{text} {_pluralize(measure.noun, value)}"
    return f"{text} of {measured.total:,}" if measured.total > 1 else text


def _format_with_unit(value: float, unit: str) -> str:
    return number(value) + (unit if unit in ("", "%", "x") else f" {unit}")


def _text_between_value_and_total(result: ClaimResult, value: float) -> str:
    """Return the words that go between a measured value and its total.

    For example, the words in "0 lost of 599 answers" are " lost of".
    """
    if result.unit:
        return " of" if result.unit == "%" else ","
    predicate = result.claim.predicate
    measure = MEASURES[predicate.measure] if predicate is not None else None
    if measure is None or not measure.noun:
        return " of"
    return f" {_pluralize(measure.noun, value)} {measure.preposition}"


def _pluralize(noun: str, value: float) -> str:
    """Return the singular or the plural of a noun that is written as "view(s)"."""
    return re.sub(r"[(].*?[)]" if value == 1 else r"[()]", "", noun)


def _format_time_limit(result: ClaimResult) -> str:
    """Format a claim's time limit, including the slowdown factor on a slow machine."""
    text = f"{number(result.claim.within_us / 1e6)} s"
    return text if result.slowdown < 1.05 else f"{text} × {result.slowdown:.1f} on this machine"


def _slow_machine_note(result: ClaimResult, value: float) -> str:
    """Return a note that explains that a claim's threshold was lowered for a slow machine. Return
    an empty string if the value meets the original threshold.
    """
    predicate = result.claim.predicate
    if predicate is None or predicate.bound == ALL or value >= predicate.bound:
        return ""
    relaxed = threshold_for_slowdown(predicate, result.slowdown)
    note = f", {number(relaxed)}{result.unit} required on this machine"
    return "" if relaxed == predicate.bound else note


def format_condition(result: ClaimResult) -> str:
    """Format the condition that a claim must satisfy, such as `views = 1`."""
    if result.pair is not None:
        unit = f" {result.pair.unit}" if result.pair.unit else ""
        return f"{result.pair.relation} {number(result.pair.bound)}{unit}"
    predicate = result.claim.predicate
    if predicate is None:
        return ""
    bound = "all" if predicate.bound == ALL else _format_with_unit(predicate.bound, result.unit)
    text = " ".join((predicate.measure, *predicate.args, predicate.relation, bound))
    return f"beam {text}" if predicate.beam else text


def describe_predicate(predicate: Predicate) -> str:
    """Describe a predicate in prose, as the measure's description followed by the required value."""
    measure = MEASURES.get(predicate.measure)
    if measure is None:
        return predicate.text
    description = measure.says
    if measure.template and predicate.args:
        description = measure.template.format(*predicate.args)
    if predicate.bound == ALL:
        return f"{description}: all"
    unit = f" {measure.unit}" if measure.unit else ""
    return f"{description}: {RELATIONS[predicate.relation]}{number(predicate.bound)}{unit}"


def format_claim(result: ClaimResult, now: int = 0) -> str:
    """Format a claim as one line with its status symbol, text and measured value."""
    return f"{status_symbol(result)} {result.text}  {format_measurement(result, now)}"


def claim_as_json(result: ClaimResult) -> dict[str, Any]:
    """Return a claim's result as a dictionary for `--json`. Durations are in seconds."""
    measured = result.measured or MeasuredValue(None)
    fact = measured.fact
    return {
        "claim": result.text,
        "state": result.state,
        "measured": measured.value,
        "unit": result.unit,
        "of": measured.total,
        "of_what": measured.total_unit,
        "bound": format_condition(result),
        "when": result.claim.when,
        "within_s": result.claim.within_us / 1e6,
        "took_s": (result.at - result.since) / 1e6 if result.at and result.since else None,
        "stretch": round(result.slowdown, 2),
        "looks": result.evaluations,
        "line": result.claim.line,
        "fact": [fact.node, fact.epoch, fact.seq] if fact is not None else None,
        "predicted": result.claim.predicted,
    }
