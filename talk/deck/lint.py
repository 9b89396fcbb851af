"""Lint warnings for valid decks, such as too much text, a missing fallback or an undecidable claim.

A deck with warnings can still be presented. Only `talk --check` verifies its claims, and
`talk.slideshow.painting` detects content that doesn't fit the screen. This module does no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from itertools import groupby
from typing import Final, Literal

from markdown_it.tree import SyntaxTreeNode
from msgspec import Struct
from msgspec.structs import replace
from pygments.lexers import get_all_lexers

from cluster.values.faults import BY_ORDER
from talk.deck.advice import without_code
from talk.deck.code_attributes import split_language_and_attributes
from talk.deck.comments import DeckCommand, parse_comment, parse_front_matter
from talk.deck.grammar.conditions import parse_node_number
from talk.deck.grammar.tokens import DeckSource, quote_for_error
from talk.deck.inline import RawHtml
from talk.deck.languages import lexer_of
from talk.deck.markdown import (
    CONTROL_LANGUAGES,
    FILE,
    first_line_number,
    parse_content,
    parse_markdown,
)
from talk.deck.model import (
    Act,
    ClusterSpec,
    Deck,
    DeckClaim,
    Hold,
    Predicate,
    Say,
    Slide,
    Wait,
    diagrams_of,
    is_in_main_sequence,
    line_text,
    slide_actions,
)

WORDS_MAX: Final = 18
"""Maximum number of words next to a live diagram. More text distracts the audience from the
diagram.
"""
WORDS_PER_SECOND: Final = 140 / 60
"""Assumed speaking rate in words per second. A typical speaker says 130 to 150 words per minute."""
_KEY_PRESS: Final = re.compile(
    r"(?:^|\s+)\[(?:Space|Enter|Esc|Tab)(?::[^][]*)?\]"
    r"|(?:^|(?<=[.!?\"”)\]])\s+)\[[\w?](?::[^][]*)?\]"
)
"""Pattern for a key press in speaker notes, such as `[Space]` or `[Space: kill n3]`.

A single character is a key only between sentences. Within one, `[1]` is a citation or a list.
"""
_DIRECTION: Final = re.compile(r"(?:^|(?<=[.!?\"”])\s+)\([A-Z][^()]*[.!?\"”]\)")
"""Pattern for a stage direction: whole sentences in parentheses."""
UNSEPARATED_HEADINGS_MIN: Final = 3
"""Number of headings from which a deck's only slide is probably meant to be several slides."""
AGREEMENT: Final = ("views", "rings")
WITHOUT_CLUSTER: Final = ("play", "beam")
"""The actions that don't use the slide's cluster."""

Kind = Literal[
    "words", "overflow", "fallback", "unreachable", "plan", "undecided", "note", "empty", "alone",
    "presenterm", "language", "ignored", "joined",
]  # fmt: skip


class LintWarning(Struct, frozen=True):
    """A lint warning about one line of a deck."""

    line: int
    message: str
    kind: Kind
    path: str = ""
    """Path of the file that contains the line."""

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.message}"


def lint(deck: Deck) -> list[LintWarning]:
    """Return a deck's lint warnings: first those about the whole deck, then those for each slide."""
    warnings = [
        replace(warning, path=deck.path)
        for warning in (*_check_talk_duration(deck), *_check_fallback_recording(deck))
    ]
    warnings += [*_check_missing_durations(deck), *_check_notes(deck)]
    warnings += [
        LintWarning(item.line, item.message, "ignored", item.path) for item in deck.warnings
    ]
    actions: list[Act] = []
    need = ClusterSpec()
    for index, slide in enumerate(deck.slides):
        if slide.need is not None:
            actions, need = [], slide.need
        actions += slide_actions(slide)
        slide_warnings = [warning for check in CHECKS for warning in check(slide)]
        slide_warnings += _check_untriggerable_cues(slide, actions, need)
        slide_warnings += _check_slide_has_cluster(slide, deck.cluster_spec(index))
        slide_warnings.sort(key=lambda warning: warning.line)
        warnings += [replace(warning, path=slide.path) for warning in slide_warnings]
    return warnings


# --- slide text ------------------------------------------------------------------------------------


def _check_empty_slide(slide: Slide) -> Iterator[LintWarning]:
    if not (slide.title or slide.blocks or diagrams_of(slide)):
        yield LintWarning(slide.line, "this slide is empty", "empty")
    if slide.steps and slide.steps > max(
        (block.last_reveal_step for block in slide.blocks), default=0
    ):
        yield LintWarning(
            slide.line, "the last pause on this slide reveals nothing; remove it", "empty"
        )


def missing_separator_note(deck: Deck) -> str:
    """Return advice for a deck whose headings are all on one slide, or else an empty string.

    Other tools start a slide at each heading. This isn't a warning, because a deck that has passed
    `--lint` must keep its exit status.
    """
    slides = [slide for slide in deck.slides if not slide.is_generated_title]
    if len(slides) != 1:
        return ""
    (slide,) = slides
    headings = [block for block in slide.blocks if block.kind == "heading" and not block.column]
    count = len(headings) + bool(slide.title)
    if count < UNSEPARATED_HEADINGS_MIN:
        return ""
    second = headings[0 if slide.title else 1]
    return (
        f"{slide.path}:{second.line}: note: all {count} headings are on one slide, because the deck "
        "has no separator; put a line with <!-- end_slide --> above each heading that starts a new slide"
    )


def _check_joined_quotes(slide: Slide) -> Iterator[LintWarning]:
    """Yield a warning for each block quote whose lines presenterm would keep apart."""
    for block in slide.blocks:
        if block.kind == "quote" and len(block.lines) > 1:
            message = (
                "the lines of this block quote are joined into one paragraph; separate them with a "
                "line that has only >, or write them as one line"
            )
            yield LintWarning(block.line, message, "joined")


def _check_word_count(slide: Slide) -> Iterator[LintWarning]:
    pictures = diagrams_of(slide)
    if all(live.place == "whole" for live in pictures) and slide.has_step_without_diagram:
        return
    beside = without_code(slide.blocks) if slide.alternates_code_and_diagram else slide.blocks
    count = sum(len(line_text(line).split()) for block in beside for line in block.lines)
    count += sum(len(cell.split()) for block in beside for row in block.rows for cell in row)
    if count > WORDS_MAX:
        yield LintWarning(
            slide.line,
            f"{count} words beside a live diagram are too many to read; use at most {WORDS_MAX}",
            "words",
        )
    if slide.diagrams and slide.diagrams[0].place == "whole" and slide.blocks:
        line = slide.blocks[0].line
        yield LintWarning(
            line, "a full-screen diagram leaves no space for text; use place=below", "words"
        )


# --- speaker notes and timing ----------------------------------------------------------------------


def speaking_time_s(slide: Slide) -> float:
    """Estimate the seconds needed to read a slide's notes aloud.

    Key presses, stage directions in parentheses and the optional text after `More:` don't count.
    """
    return sum(speaking_times_by_step_s(slide))


def speaking_times_by_step_s(slide: Slide) -> list[float]:
    """Estimate the speaking time before, between and after the key presses in a slide's notes."""
    passages = _KEY_PRESS.split(slide.notes.partition("More:")[0])
    spoken = (re.sub(r"\([^()]*\)", "", passage) for passage in passages)
    return [len(passage.split()) / WORDS_PER_SECOND for passage in spoken]


def strip_stage_directions(notes: str) -> str:
    """Remove stage directions from speaker notes: key presses and sentences in parentheses."""
    paragraphs = re.split(r"\n\s*\n", notes.strip())
    spoken = (_DIRECTION.sub("", _KEY_PRESS.sub("", part).strip()).strip() for part in paragraphs)
    return "\n\n".join(part for part in spoken if part and not re.fullmatch(r"\([^()]*\)", part))


def speaking_time_summary(deck: Deck) -> str:
    """Return a summary that compares the estimated speaking time with the planned time.

    The summary lists each slide whose notes take longer to read aloud than planned. The summary is
    empty if the deck has no notes or no planned times.
    """
    main_slides = [slide for slide in deck.slides if is_in_main_sequence(slide)]
    spoken = sum(map(speaking_time_s, main_slides))
    planned = sum(slide.seconds for slide in main_slides)
    if not (spoken and planned):
        return ""
    overlong = [
        f"slide {slide.number} ({speaking_time_s(slide):.0f} s of {slide.seconds:.0f})"
        for slide in main_slides
        if 0 < slide.seconds < speaking_time_s(slide)
    ]
    summary = (
        f"reading the notes aloud takes {spoken / 60:.0f} of {planned / 60:.0f} planned minutes"
    )
    return f"{summary}; longer than planned: {', '.join(overlong)}" if overlong else summary


def _check_notes(deck: Deck) -> Iterator[LintWarning]:
    """Yield one warning for all slides without notes, at the first of them."""
    slides = [each for each in deck.slides if each.number > 1 and not (each.notes or each.skipped)]
    if slides:
        message = (
            f"there are no speaker notes for {_describe_slides(slides)}; add "
            "<!-- speaker_note: what to say -->"
        )
        yield LintWarning(slides[0].line, message, "note", slides[0].path)


def _check_missing_durations(deck: Deck) -> Iterator[LintWarning]:
    """Yield one warning for the talk and all slides without a duration, at the first of them."""
    slides = [slide for slide in deck.slides if is_in_main_sequence(slide) and not slide.seconds]
    subjects: list[str] = []
    settings: list[str] = []
    line, path = 1, deck.path
    if not deck.seconds:
        subjects.append("the talk")
        settings.append("talk: {duration: 45min}")
    elif slides:
        line, path = slides[0].line, slides[0].path
    if slides:
        subjects.append(_describe_slides(slides))
    if any(slide.is_generated_title for slide in slides):
        settings.append("talk: {intro: 60s} for the title slide")
    if not all(slide.is_generated_title for slide in slides):
        settings.append("talk: {plan: 60s} on each slide")
    if subjects:
        message = f"there is no duration for {' or for '.join(subjects)}; add {', '.join(settings)}"
        if ruled := [each for each in deck.slides if any(b.kind == "rule" for b in each.blocks)]:
            message += (
                f"; first remove the horizontal lines from {_describe_slides(ruled)}, because --- "
                "ends a slide in a deck that has a talk: comment"
            )
        yield LintWarning(line, message, "plan", path)


def _describe_slides(slides: Sequence[Slide]) -> str:
    """Return a text such as "slide 2" or "slides 2-5, 9"."""
    ranges: list[str] = []
    for _, group in groupby(enumerate(slides), lambda pair: pair[1].number - pair[0]):
        first, *later = (slide.number for _, slide in group)
        ranges.append(f"{first}-{later[-1]}" if later else str(first))
    return f"{'slide' if len(slides) == 1 else 'slides'} {', '.join(ranges)}"


def _check_talk_duration(deck: Deck) -> Iterator[LintWarning]:
    planned = sum(slide.seconds for slide in deck.slides if is_in_main_sequence(slide))
    if 0 < deck.seconds < planned:
        yield LintWarning(
            1,
            f"the slides are planned for {planned / 60:.1f} minutes, but the talk's "
            f"duration is {deck.seconds / 60:.1f} minutes",
            "plan",
        )


def _check_slide_has_cluster(slide: Slide, spec: ClusterSpec | None) -> Iterator[LintWarning]:
    """Yield a warning if a slide's cues might run without a cluster. `spec` is the cluster that the
    slide declares or inherits.
    """
    actions = [act for act in slide_actions(slide) if act.verb not in WITHOUT_CLUSTER]
    if (slide.question or slide.appendix) and slide.cues and slide.need is None:
        message = (
            "a question or appendix slide must specify its cluster; add a line such as `start "
            "nodes=5`"
        )
        yield LintWarning(slide.cues[0].line, message, "alone")
    elif actions and spec is None:
        message = (
            "this action has no cluster; begin the first cue with `start nodes=5`, for example"
        )
        yield LintWarning(actions[0].line, message, "alone")


# --- cues and claims -------------------------------------------------------------------------------


def _check_fallback_recording(deck: Deck) -> Iterator[LintWarning]:
    waiting = [slide for slide in deck.slides if slide.cue_steps(Wait)]
    if waiting and not deck.fallback:
        numbers = ", ".join(str(slide.number) for slide in waiting)
        message = f"there is no fallback if a wait times out on slide {numbers}; specify a recording with talk: {{fallback: x.rec}}"
        yield LintWarning(1, message, "fallback")


def _check_cues(slide: Slide) -> Iterator[LintWarning]:
    entering = [cue for cue in slide.cues if cue.trigger.kind == "enter"]
    for cue in entering[1:]:
        message = "two cues start on entering this slide and would run at the same time; merge them"
        yield LintWarning(cue.line, message, "unreachable")
    for cue in slide.cues:
        for before, step in zip(cue.steps, cue.steps[1:], strict=False):
            if isinstance(step, Say) and isinstance(before, Say):
                message = (
                    "this caption immediately replaces the previous one; add a wait between them"
                )
                yield LintWarning(step.line, message, "unreachable")


def _check_claims(slide: Slide) -> Iterator[LintWarning]:
    names = {cue.alias for cue in slide.cues if cue.alias}
    names |= {hold.alias for hold in slide.cue_steps(Hold)}
    played = {act.args[0] for act in slide_actions(slide) if act.verb == "play" and act.args}
    for claim in slide.claims:
        if claim.pair:
            if claim.pair in played:
                continue
            message = f"this slide never runs the experiment {claim.pair}; add `play {claim.pair}` to a cue"
        elif claim.when == "at" and claim.alias == "end" and not slide.cues:
            message = "this `at end` claim cannot be evaluated, because the slide has no cues"
        elif claim.alias and claim.alias != "end" and claim.alias not in names:
            message = (
                f"this claim cannot be evaluated, because the slide has no cue named {claim.alias}"
            )
        elif claim.when == "within" and not slide.cues:
            message = "this claim has a deadline, but the slide has no cue that could make it true"
        elif claim.when == "within" and _is_agreement_checked_too_early(slide, claim):
            message = (
                "this claim holds trivially, because the nodes still agree until they "
                "detect the fault; claim what they detect, or use `at end`"
            )
        else:
            continue
        yield LintWarning(claim.line, message, "undecided")


def _is_agreement_checked_too_early(slide: Slide, claim: DeckClaim) -> bool:
    """Return whether a slide's claim that the nodes agree is checked too early to prove anything.

    Right after a fault, the nodes still agree simply because none of them has detected the fault
    yet.
    """
    condition = claim.predicate
    if (
        condition is None
        or condition.measure not in AGREEMENT
        or (condition.relation, condition.bound) != ("=", 1)
    ):
        return False
    steps = next((cue.steps for cue in slide.cues if cue.alias == claim.alias), ())
    first = next((step for step in steps if isinstance(step, Act)), None)
    return first is not None and first.verb in BY_ORDER and BY_ORDER[first.verb].makes_unresponsive


def _check_untriggerable_cues(
    slide: Slide, actions: list[Act], spec: ClusterSpec
) -> Iterator[LintWarning]:
    """Yield a warning for each scripted cue that might never start.

    Such a cue waits for a condition on a node, but no action affects that node.
    """
    if any(act.verb in ("split", "undo", "heal") for act in actions):
        return
    touched = {name for act in actions for name in act.targets}
    for cue in slide.cues:
        condition = cue.trigger.predicate
        for name in condition.args if condition and _requires_nonzero_value(condition) else ():
            if name not in touched and 0 < parse_node_number(name) <= spec.nodes:
                message = f"this cue waits for a change in {name}, but no action affects that node"
                yield LintWarning(cue.line, message, "unreachable")


def _requires_nonzero_value(condition: Predicate) -> bool:
    """Return whether a condition can only become true after some event has occurred.

    This is the case if the condition requires a nonzero value, as `suspecting n4 >= 1` does.
    """
    return condition.relation in (">", ">=", "=") and condition.bound != 0


def _check_code_languages(slide: Slide) -> Iterator[LintWarning]:
    """Yield a warning for each misspelled code block language.

    A typo such as `life` for `live` would otherwise silently display the block as code.
    """
    for block in slide.blocks:
        if block.kind == "code" and block.language and lexer_of(block.language) is None:
            block_types = get_close_matches(block.language, (*CONTROL_LANGUAGES, FILE), n=1)
            similar = block_types or get_close_matches(block.language, _known_languages(), n=1)
            if similar:
                message = f"unknown language {quote_for_error(block.language)}; did you mean {similar[0]}?"
                yield LintWarning(block.line, message, "language")


def _known_languages() -> list[str]:
    return [alias for _, aliases, _, _ in get_all_lexers(plugins=False) for alias in aliases]


CHECKS: Final = (
    _check_empty_slide,
    _check_word_count,
    _check_joined_quotes,
    _check_cues,
    _check_claims,
    _check_code_languages,
)
"""The checks that examine a single slide."""


# --- compatibility with presenterm -----------------------------------------------------------------

# These rules come from presenterm's source (`builder/comment.rs`, `builder/error.rs` and
# `code/snippet.rs`). presenterm trims comments and rejects a single-line comment that isn't a
# command. It also rejects an unknown attribute after a code block's language, and `---` ends a
# slide only if an option enables that. The checks need the file's text, because a parsed deck
# doesn't preserve these details.

SHORTHAND = "end_slide_shorthand"


def presenterm_warnings(text: str, path: str, *, has_rules: bool = False) -> list[LintWarning]:
    """Return warnings about syntax that presenterm rejects or displays differently. The text must
    be a valid deck. `has_rules` is whether masterless draws the deck's `---` as a horizontal line.
    """
    source, nodes = DeckSource(path), parse_markdown(text).children
    shorthand = any(
        setting.key == "options" and f"{SHORTHAND}=true" in setting.value
        for node in nodes
        if node.type == "front_matter"
        for setting in parse_front_matter(source, node.content)
    )
    return [
        warning
        for node in nodes
        for warning in _check_presenterm_syntax(source, node, dashes_agree=shorthand or has_rules)
    ]


def _check_presenterm_syntax(
    source: DeckSource, node: SyntaxTreeNode, *, dashes_agree: bool
) -> Iterator[LintWarning]:
    line = first_line_number(node)
    match node.type:
        case "html_block":
            comments = [item for item in parse_content(source, node) if isinstance(item, RawHtml)]
            for item in (item for comment in comments for item in parse_comment(source, *comment)):
                if isinstance(item, DeckCommand) and item.one_line:
                    message = (
                        "presenterm treats this comment as a command; put each key on its own line"
                    )
                    yield LintWarning(item.line, message, "presenterm", source.path)
        case "hr" if not dashes_agree:
            message = f"this ends the slide, but presenterm draws a horizontal line here; write <!-- end_slide -->, or set `options: {{{SHORTHAND}: true}}` in the front matter"
            yield LintWarning(line, message, "presenterm", source.path)
        case "fence" if any(
            word[0] not in "+{" for word in split_language_and_attributes(node.info)[1]
        ):
            message = (
                f"presenterm might reject {quote_for_error(node.info)}; write only the language"
            )
            yield LintWarning(line, message, "presenterm", source.path)
        case _:
            pass
