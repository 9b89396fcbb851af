"""Divides a slide's speaker notes into one passage for each step.

A key press is written as `[Space]` or, with a reminder of its effect, as `[Space: kill n3]`. Notes
without marks follow the pauses that separate them. In any other case, each step has all of the notes.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from talk.deck.lint import strip_stage_directions
from talk.deck.model import Hold, Slide

_KEY_PRESS: Final = re.compile(r"(?<!\S)\[((?:Space|Enter|Esc|Tab|\w|\?)(?::[^][]*)?)\]")


class Passage(NamedTuple):
    """The notes of one step."""

    markdown: str
    """The paragraphs as the author wrote them, without stage directions."""
    parts: tuple[tuple[int, int], ...]
    """The paragraph and the index in `split_speech_and_key_presses` of each part of the passage."""
    next_action: str = ""
    """The reminder in the key press that ends the passage."""

    @property
    def paragraphs(self) -> tuple[str, ...]:
        """The spoken words as plain text."""
        text = re.sub(r"(?m)^More: ", "", self.markdown)
        return split_paragraphs(re.sub(r"`([^`]+)`", r"\1", text))

    @property
    def text(self) -> str:
        """The spoken words on one line."""
        return " ".join(self.paragraphs)


def step_count(slide: Slide) -> int:
    """Return the number of key presses on a slide, including the one that leaves it."""
    key_cues = sum(cue.trigger.kind == "key" for cue in slide.cues)
    return 1 + slide.steps + len(slide.cue_steps(Hold)) + key_cues


def note_paragraphs(slide: Slide) -> tuple[str, ...]:
    return split_paragraphs(slide.notes)


def split_paragraphs(notes: str) -> tuple[str, ...]:
    paragraphs = (" ".join(each.split()) for each in notes.split("\n\n"))
    return tuple(filter(None, paragraphs))


def split_speech_and_key_presses(paragraph: str) -> tuple[str, ...]:
    """Split a paragraph into alternating spoken text and key presses. In the result, the spoken
    text is at even indexes and the key presses are at odd indexes.
    """
    parts: list[str] = []
    position = 0
    for match in _KEY_PRESS.finditer(paragraph):
        parts += [paragraph[position : match.start()], match[1]]
        position = match.end()
    return (*parts, paragraph[position:])


def passages(slide: Slide) -> list[Passage]:
    """Return the passage of each step. A passage includes the key press that ends it."""
    found: list[Passage] = []
    text, parts = "", list[tuple[int, int]]()
    for number, paragraph in enumerate(note_paragraphs(slide)):
        for index, part in enumerate(split_speech_and_key_presses(paragraph)):
            parts.append((number, index))
            if index % 2 and part.startswith("Space"):
                next_action = part.partition(":")[2].strip()
                found.append(Passage(strip_stage_directions(text), tuple(parts), next_action))
                text, parts = "", []
            else:
                text += f"[{part}]" if index % 2 else part
        text += "\n\n"
    found.append(Passage(strip_stage_directions(text), tuple(parts)))
    if len(found) == step_count(slide):
        return found
    all_parts = tuple(part for passage in found for part in passage.parts)
    if len(found) == 1 and len(set(slide.note_steps)) > 1:
        return _passages_between_pauses(slide, all_parts)
    return [Passage(strip_stage_directions(slide.notes), all_parts)] * step_count(slide)


def _passages_between_pauses(slide: Slide, all_parts: tuple[tuple[int, int], ...]) -> list[Passage]:
    """Give each step the notes that follow its pause or, if there are none, the previous notes."""
    opening_cues = (cue for cue in slide.cues if cue.trigger.kind == "enter")
    holds_before_text = sum(isinstance(step, Hold) for cue in opening_cues for step in cue.steps)
    paragraphs = note_paragraphs(slide)
    found: list[Passage] = []
    passage = Passage("", ())
    for key_presses in range(step_count(slide)):
        revealed = max(0, key_presses - holds_before_text)
        if numbers := [n for n, step in enumerate(slide.note_steps) if step == revealed]:
            text = strip_stage_directions("\n\n".join(paragraphs[number] for number in numbers))
            passage = Passage(text, tuple(part for part in all_parts if part[0] in numbers))
        found.append(passage)
    return found


def passage_after(slide: Slide, key_presses: int) -> Passage:
    return passages(slide)[: key_presses + 1][-1]
