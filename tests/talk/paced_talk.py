"""Runs the bundled talk on simulated nodes, with a speaker's pauses."""

from __future__ import annotations

from collections.abc import Callable

from cluster.experiments.pairs.model import PAIRS
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_files import saved_experiment_results
from talk.check import DeckReport, SlideReport, check_deck
from talk.deck.model import Deck, Slide, slide_actions
from talk.deck.parser import open_deck
from talk.pacing import Pace, step_count
from talk.slideshow.backends.pair_worker import ExperimentWorkers
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.measures import MEASURES

SEED = 1
"""The seed of the saved experiment results, which don't depend on the pace."""


class ObservedPace(Pace, frozen=True, kw_only=True):
    """Omits the pauses whose effect no claim or cue can observe, because they take most of the time."""

    deck: Deck

    def pause_us(self, slide: Slide, key_presses: int, elapsed_us: int) -> int:
        is_last_step = key_presses == step_count(slide) - 1
        watches_to_the_end = any(
            claim.when == "always" or (claim.when, claim.alias) == ("until", "end")
            for claim in slide.claims
        )
        is_observed = _uses_nodes(slide) and (watches_to_the_end or not is_last_step)
        if is_observed or self._passes_cluster_on(slide):
            return super().pause_us(slide, key_presses, elapsed_us)
        return 0

    def _passes_cluster_on(self, slide: Slide) -> bool:
        for later in self.deck.slides[slide.number :]:
            if later.need is not None and later.need.fresh:
                return False
            if any(claim.predicate and not claim.predicate.beam for claim in later.claims):
                return True
        return False


def _uses_nodes(slide: Slide) -> bool:
    acts = any(action.verb != "play" for action in slide_actions(slide))
    return acts or any(claim.predicate for claim in slide.claims)


async def check_with_pauses(
    interruption_us: int, on_slide: Callable[[SlideReport], None]
) -> DeckReport:
    deck = open_deck(str(BUNDLED_DECK), measures=MEASURES, experiment_names=frozenset(PAIRS))
    workers = ExperimentWorkers(SEED)
    workers.preload_results(saved_experiment_results(deck))
    pace = ObservedPace(speaks=True, interruption_us=interruption_us, deck=deck)
    return await check_deck(deck, SimulatedBackend(SEED, workers), on_slide, pace=pace)
