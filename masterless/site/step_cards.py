"""Writes the caption of an experiment's step, and the label of the button that leaves it."""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.details.short_values import shortened
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from masterless.site.content import Card, CardParagraph, highlight_data, plain_card
from tui.dashboard.demo.moves import Move
from tui.dashboard.demo.outcomes import Outcome, filled
from tui.dashboard.demo.progress import Run
from tui.dashboard.demo.remarks import position_texts
from tui.dashboard.demo.situation import Situation
from tui.draw.panel import first_fitting

SUMMARY: Final = "Summary"
_OFFER_CHARACTERS: Final = 44
"""Length of an offer that fits in two lines of a phone's button."""


class VisitorChoices(NamedTuple):
    """The key and the node that the visitor had chosen when the experiments began."""

    key: str = ""
    node: NodeId | None = None


def with_replaced_choices(card: Card, choices: VisitorChoices, at: Situation) -> Card:
    """Begin the first card with the key and the node that the experiment uses instead of the visitor's."""
    own: list[str] = []
    if choices.key not in ("", at.view.followed.key):
        own.append(f"key ({at.key}, not {shortened(escape_key(choices.key))})")
    victim = at.view.nodes.get(at.victim)
    if victim is not None and victim.process == "gone" and choices.node not in (None, at.victim):
        own.append(f"node ({at.victim}, not {choices.node})")
    if not own:
        return card
    remark = CardParagraph([(f"The experiment uses its own {' and '.join(own)}.", "warn")])
    return replace(card, paragraphs=(remark, *card.paragraphs))


def outcome_card(outcome: Outcome, at: Situation, copies: KeyCopies, position: str) -> Card:
    texts = (
        outcome.headline,
        outcome.site_events or outcome.events[0],
        outcome.site_rule or outcome.rules[0],
    )
    card = plain_card(*filled(texts, at), caption=position, story=position)
    return highlight_data(card, copies, term=outcome.term)


def position_text(run: Run, *, is_onset: bool = False) -> str:
    moves = run.experiment.moves
    made = run.made_moves or moves[:1]
    number = _count_pages(made) - (is_onset and made[-1].onset is not None)
    return f"{position_texts(run)[-1]} · step {number} of {_count_pages(moves)}"


def _count_pages(moves: tuple[Move, ...]) -> int:
    return sum((move.key is not None) + (move.onset is not None) for move in moves)


def next_label(offers: tuple[str, ...], at: Situation) -> str:
    wordings = filled(offers, at)
    return f"Next: {first_fitting(wordings, _OFFER_CHARACTERS) or wordings[-1]}"
