"""Extracts the results that the piped talk prints from the bundled recordings.

Run `python -m tests.talk.recorded_results` after you change a claim or record the talk again.
"""

from __future__ import annotations

import asyncio
import json

from cluster.experiments.pairs.model import PAIRS
from talk.check import DeckReport, check_deck
from talk.cli import BUNDLED_DECK
from talk.deck.parser import open_deck
from talk.results import texts_by_source, written_results
from talk.stage.measures import MEASURES
from talk.stage.recorded import open_recording
from talk.stage.rehearsal_format import slide_names
from talk.transcript import BUNDLED_RESULTS, SlideResults


def results_by_slide_name(report: DeckReport) -> dict[str, SlideResults]:
    names = slide_names(report.deck.slides)
    return {
        names[each.slide.number - 1]: results
        for each in report.slides
        if (results := texts_by_source(written_results(each)))
    }


async def extract_results() -> dict[str, SlideResults]:
    deck = open_deck(str(BUNDLED_DECK), measures=MEASURES, experiment_names=frozenset(PAIRS))
    recording = open_recording(BUNDLED_DECK.with_suffix(".rec"), deck, real_time=False)
    report = await check_deck(deck, recording, lambda _slide: None)
    assert report.exit_status == 0, "run: talk --check --recorded"
    return results_by_slide_name(report)


if __name__ == "__main__":
    text = json.dumps(asyncio.run(extract_results()), indent=1, ensure_ascii=False)
    BUNDLED_RESULTS.write_text(f"{text}\n", "utf-8")
