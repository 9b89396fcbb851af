"""Parser for claims: `SENTENCE: PREDICATE always|within TIME|at CUE|until KEY`."""

from __future__ import annotations

from talk.deck.grammar.conditions import parse_predicate
from talk.deck.grammar.cue_block import ALIAS, BlockContext
from talk.deck.grammar.tokens import DeckSource, quote_for_error
from talk.deck.model import ClaimTimingRule, DeckClaim

CLAIM_FORMS = (
    "`SENTENCE: PREDICATE always [since CUE]`, `... within 3s [of CUE]`, `... at CUE|end`, "
    "`... until KEY|end`, or `pair NAME`"
)
_ClaimTiming = tuple[ClaimTimingRule, str, int, list[str]]
"""A claim's rule, its cue's name, its deadline in microseconds, and the words of its condition."""


def parse_claim(context: BlockContext, text: str, line: int) -> DeckClaim | None:
    """Parse one line of a `claim` block. Return None if the line is blank or a comment."""
    source = context.source
    text = text.split(" # ")[0].strip()
    if not text or text.startswith("#"):
        return None
    words = text.split()
    if words[0] == "pair" and ":" not in text:
        return _parse_experiment_claim(context, words, line)
    sentence, colon, rest = text.rpartition(": ")
    if not colon or not sentence.strip() or not rest.strip():
        raise source.error(line, f"invalid claim {quote_for_error(text)}; write {CLAIM_FORMS}")
    tokens = rest.split()
    predicted = tokens[-2:] == ["as", "predicted"]
    when, alias, within, measured = _parse_claim_timing(
        source, tokens[:-2] if predicted else tokens, line
    )
    condition = parse_predicate(source, " ".join(measured), line, context.measures)
    sentence = sentence.strip().strip('"')
    return DeckClaim(sentence, condition, when, alias, within, line=line, predicted=predicted)


def _parse_experiment_claim(context: BlockContext, words: list[str], line: int) -> DeckClaim:
    if len(words) != 2:
        raise context.source.error(
            line, "`pair` takes one experiment name, as in `pair two-masters`"
        )
    if context.pairs is not None:
        context.source.parse_keyword(words[1], sorted(context.pairs), line, "experiment")
    return DeckClaim("", None, "at", "end", pair=words[1], line=line)


def _parse_claim_timing(source: DeckSource, words: list[str], line: int) -> _ClaimTiming:
    match words:
        case [*measured, "always"]:
            return "always", "", 0, measured
        case [*measured, "always", "since", alias]:
            return "always", _parse_cue_name(source, alias, line), 0, measured
        case [*measured, "within", time]:
            return "within", "", _parse_deadline_us(source, time, line), measured
        case [*measured, "within", time, "of", alias]:
            within = _parse_deadline_us(source, time, line)
            return "within", _parse_cue_name(source, alias, line), within, measured
        case [*measured, "at", alias]:
            return "at", _parse_cue_name(source, alias, line), 0, measured
        case [*measured, "until", alias]:
            return "until", _parse_cue_name(source, alias, line), 0, measured
        case _:
            raise source.error(
                line,
                f"{quote_for_error(' '.join(words))} does not specify when the claim must hold; write "
                f"{CLAIM_FORMS}",
            )


def _parse_deadline_us(source: DeckSource, text: str, line: int) -> int:
    us = source.parse_duration_us(text, line, "the claim's deadline")
    if not us:
        raise source.error(line, "the deadline must be greater than zero, as in `within 3s`")
    return us


def _parse_cue_name(source: DeckSource, text: str, line: int) -> str:
    if not ALIAS.fullmatch(text):
        raise source.error(line, f"{quote_for_error(text)} is not a valid cue name")
    return text
