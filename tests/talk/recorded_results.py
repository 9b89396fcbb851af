"""Extracts the results that the piped talk prints from the bundled recordings.

Run `python -m tests.talk.recorded_results` after you change a claim or record the talk again.
"""

from __future__ import annotations

import asyncio
import json

from cluster.experiments.pairs.model import PAIRS
from talk.check import SlideReport, check_deck
from talk.cli import BUNDLED_DECK
from talk.deck.model import DeckClaim, Say
from talk.deck.parser import open_deck
from talk.deck.vocabulary import BEAM
from talk.pictures.beam import BeamStatus
from talk.stage.claims import format_measurement
from talk.stage.measures import MEASURES
from talk.stage.performance import RunningTalk
from talk.stage.recorded import open_recording
from talk.stage.rehearsal_format import slide_names
from talk.transcript import BUNDLED_RESULTS, SlideResults

BEAM_SOURCE = "real BEAM nodes"


async def extract_results() -> dict[str, SlideResults]:
    deck = open_deck(str(BUNDLED_DECK), measures=MEASURES, experiment_names=frozenset(PAIRS))
    statuses: dict[int, BeamStatus] = {}

    def keep_beam_status(talk: RunningTalk) -> None:
        statuses[talk.director.slide.number] = talk.beam.cluster.status

    recording = open_recording(BUNDLED_DECK.with_suffix(".rec"), deck, real_time=False)
    report = await check_deck(deck, recording, lambda _slide: None, on_step=keep_beam_status)
    assert report.exit_status == 0, "run: talk --check --recorded"
    names = slide_names(deck.slides)
    return {
        names[each.slide.number - 1]: results
        for each in report.slides
        if (results := _slide_results(each, statuses[each.slide.number]))
    }


def _slide_results(report: SlideReport, beam: BeamStatus) -> SlideResults:
    if any(each.kind == BEAM and not each.subject for each in report.slide.diagrams):
        return {BEAM_SOURCE: _detection_times(beam)}
    results: SlideResults = {}
    for result in report.results:
        if _has_standalone_value(result.claim):
            line = f"{result.text}: {format_measurement(result)}"
        elif report.slide.cue_steps(Say):
            continue  # The captions describe the picture that this claim verifies.
        else:
            line = result.text
        results.setdefault(_source(result.claim), []).append(line)
    return results


def _detection_times(beam: BeamStatus) -> list[str]:
    """Return the times of the default `beam` diagram, which no claim measures."""
    assert beam.kill.known
    assert beam.stop.known
    return [
        f"a killed node leaves Node.list after {beam.kill.after_s * 1_000:.0f} ms",
        f"a frozen node leaves it after {beam.stop.after_s:.0f} s, with net_ticktime {beam.tick_s}",
    ]


def _has_standalone_value(claim: DeckClaim) -> bool:
    """Return whether a claim's value can be read without its picture.

    An `until` claim measures one moment. After a failover, for example, it finds "0 s of outage".
    """
    if claim.when != "until":
        return True
    measure = claim.predicate.measure
    return measure.startswith("lost") or (measure.startswith("outage") and claim.predicted)


def _source(claim: DeckClaim) -> str:
    if claim.predicate is None:
        return "simulated experiment"
    return BEAM_SOURCE if claim.predicate.beam else "Python model"


if __name__ == "__main__":
    text = json.dumps(asyncio.run(extract_results()), indent=1, ensure_ascii=False)
    BUNDLED_RESULTS.write_text(f"{text}\n", "utf-8")
