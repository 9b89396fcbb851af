"""The results of a checked slide, as the piped talk, the handout and the Livebook notebook state them.

A result has a figure only if the figure is the same at any speaker's pace. The length of an outage
that is still going on, for example, depends on when the speaker presses the next key.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.experiments.pairs.model import BOUNDS
from cluster.util.quantities import number
from talk.check import SlideReport
from talk.deck.model import ALL, Act, DeckClaim, Say, Slide
from talk.deck.vocabulary import AUDIT
from talk.pictures.beam import BeamStatus, format_delay_seconds
from talk.slideshow.claims import RELATIONS, ClaimResult, format_measurement, format_short_value
from talk.slideshow.evidence import REPORTS

BEAM_SOURCE: Final = "real BEAM nodes"


class WrittenResult(Struct, frozen=True):
    source: str
    """The kind of nodes on which the result was measured."""
    text: str
    claim: ClaimResult | None = None
    """The claim that measured the result, or None if a diagram did."""

    @property
    def has_failed(self) -> bool:
        return self.claim is not None and self.claim.state != "held"


def result_caption(slide: Slide) -> str:
    """Return the caption that follows the slide's last action, or an empty string if none does. An
    audit doesn't count as an action, because it changes nothing.
    """
    caption = ""
    for cue in slide.cues:
        for step in cue.steps:
            if isinstance(step, Say):
                caption = step.text
            elif isinstance(step, Act) and (
                step.request or AUDIT not in (step.verb, *step.args[:1])
            ):
                caption = ""
    return caption


def written_results(report: SlideReport) -> list[WrittenResult]:
    """Return a slide's results. A claim that held is omitted if it adds no figure to a caption
    or to the detection times.
    """
    results = _detection_times(report.beam)
    is_result_stated = bool(results or result_caption(report.slide))
    for result in report.results:
        if result.state != "held":
            text = _describe_failure(result)
        elif figure := _settled_figure(result):
            text = f"{result.text}: {figure}"
        elif is_result_stated:
            continue
        else:
            text = result.text
        results.append(WrittenResult(_source(result.claim), text, result))
    return results


def texts_by_source(results: Iterable[WrittenResult]) -> dict[str, list[str]]:
    texts: dict[str, list[str]] = {}
    for result in results:
        texts.setdefault(result.source, []).append(result.text)
    return texts


def _settled_figure(result: ClaimResult) -> str:
    """Return the value of a claim that held, or an empty string if the value is no result.

    An `until` claim verifies one moment or one detail of a picture. The exception is the audit's
    total, which is final. A count of events in the nodes' reports grows while the speaker talks.
    """
    predicate, measured = result.claim.predicate, result.measured
    if predicate is None:
        return format_measurement(result)
    if result.claim.when == "until" and predicate.measure != "lost":
        return ""
    if measured is None or measured.total_unit == REPORTS:
        return ""
    if result.unit:
        return format_short_value(result)
    return format_measurement(replace(result, since=0))  # Omits the time that the claim waited.


def _describe_failure(result: ClaimResult) -> str:
    text = f"NOT CONFIRMED: {result.text}: {format_measurement(result)}"
    if (pair := result.pair) is not None:
        return f"{text}; expected {BOUNDS[pair.relation]} {number(pair.bound)} {pair.unit}".rstrip()
    predicate = result.claim.predicate
    if predicate is None:
        return text
    bound = "all" if predicate.bound == ALL else f"{number(predicate.bound)} {result.unit}"
    return f"{text}; expected {RELATIONS[predicate.relation]}{bound}".rstrip()


def _detection_times(beam: BeamStatus) -> list[WrittenResult]:
    """Return the times of the default `beam` diagram, which no claim measures."""
    texts: list[str] = []
    if beam.kill is not None and beam.kill.known:
        texts.append(f"a killed node leaves Node.list after {format_delay_seconds(beam.kill)} s")
    if beam.stop is not None and beam.stop.known:
        delay = f"{format_delay_seconds(beam.stop)} s, with net_ticktime {beam.tick_s}"
        texts.append(f"a frozen node leaves Node.list after {delay}")
    return [WrittenResult(BEAM_SOURCE, text) for text in texts]


def _source(claim: DeckClaim) -> str:
    if claim.predicate is None:
        return "simulated experiment"
    return BEAM_SOURCE if claim.predicate.beam else "Python model"
