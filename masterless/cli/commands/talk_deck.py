"""Opens the deck that `talk` or the demo shows, and finds its first slide."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import TYPE_CHECKING, Final

from masterless.cli.errors import CommandError, OptionError

if TYPE_CHECKING:
    from talk.deck.model import Deck
    from talk.outline import TalkOutline


BUNDLED_DECK: Final = Path(__file__).resolve().parents[3] / "talk/slides/road.md"


def load_deck(path: Path) -> Deck:
    from cluster.experiments.pairs.model import PAIRS
    from masterless.cli.commands.talk_files import EXIT_INVALID_DECK
    from talk.deck.model import DeckError
    from talk.deck.parser import find_deck_errors, open_deck
    from talk.slideshow.measures import MEASURES

    pairs = frozenset(PAIRS)
    try:
        return open_deck(str(path), measures=MEASURES, experiment_names=pairs)
    except DeckError as error:
        more = len(find_deck_errors(str(path), measures=MEASURES, experiment_names=pairs)) - 1
        hint = f" ({more} more; use --lint to list all errors)" if more > 0 else ""
        raise CommandError(f"{error}{hint}", EXIT_INVALID_DECK) from None


def is_bundled(deck: Deck) -> bool:
    return Path(deck.path).resolve() == BUNDLED_DECK


def bundled_outline() -> TalkOutline:
    from talk.outline import TalkOutline

    return TalkOutline(load_deck(BUNDLED_DECK))


def first_slide_index(deck: Deck, args: argparse.Namespace) -> int:
    """Return the index of the first slide to show."""
    from talk.deck.model import describe_slide_range

    if args.slide is not None:
        if not 1 <= args.slide <= len(deck.slides):
            raise OptionError(f"--slide must be from {describe_slide_range(deck)}")
        return args.slide - 1
    if args.stage is not None:
        stages = {slide.stage: index for index, slide in enumerate(deck.slides) if slide.stage}
        if args.stage not in stages:
            known = ", ".join(map(str, sorted(stages))) or "none"
            raise OptionError(
                f"the deck has no part {args.stage}. Valid values for --stage: {known}"
            )
        return deck.first_presented_index(stages[args.stage])
    return deck.first_presented_index(0)
