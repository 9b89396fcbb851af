"""The text of a lesson's card, as paragraphs that don't depend on the size of the screen."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.wording.key_operations import describe_operation
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from talk.deck.markdown import join_lines
from talk.deck.model import Block, StyledRun, line_text
from talk.learn.controls import user_input_for_action
from talk.learn.lesson import LessonStep, manual_page_name
from talk.learn.state import LessonState, StepOutcome
from talk.pictures.code import highlight_syntax
from talk.slideshow.claims import ClaimResult, format_short_value
from tui.draw.frame import StyledText
from tui.keymap import PROGRAM

_ROLES: Final = {"strong": "title", "em": "title", "code": "accent", "link": "accent"}
OPERATIONS_MAX: Final = 3
"""Maximum number of reads and writes that a result lists."""


class Paragraph(NamedTuple):
    text: StyledText
    marker: tuple[str, str] = ("", "")
    """The bullet or symbol before the first line, and its role."""
    selected: bool = False
    answer: int = 0
    """The number of the answer that the paragraph offers, or 0."""
    links: tuple[str, ...] = ()
    """The URLs in the paragraph. The text ends with one span for each, which says how to open it."""


KeyAndInstruction = tuple[str, str]
Section = list[Paragraph]
"""Paragraphs that have no blank line between them, and stay on one page if they can."""


def card_sections(state: LessonState) -> list[Section]:
    step = state.step
    if state.phase == "failed":
        return [[Paragraph([(f"The cluster did not start: {state.error}", "bad")])]]
    if state.detour:
        advice = (
            "That wasn't part of this step, but no harm is done. Explore as long as you like. When "
            "you continue, the lesson starts a new cluster and brings it back to where you were."
        )
        return [[Paragraph([(state.detour, "warn")])], [Paragraph([(advice, "")])]]
    choice = state.choices.get(state.shown)
    if state.showing_result:
        return _result_sections(step, choice, state.outcomes[state.shown])
    if step.is_challenge:
        return _challenge_sections(state)
    sections = _blocks_to_sections(step.text)
    if step.choices:
        question = sections.pop() if sections else []
        answers = [
            Paragraph(
                _to_styled_text(answer.text),
                (f"{'●' if n == choice else '○'} {n + 1} ", "accent"),
                n == choice,
                n + 1,
            )
            for n, answer in enumerate(step.choices)
        ]
        sections.append(question + answers)
    return sections


def _challenge_sections(state: LessonState) -> list[Section]:
    """Return the goal, or the hint that replaces it, and the current state of each claim."""
    parts = challenge_text(state)
    return [*(parts.hint or parts.text), parts.claims]


class ChallengeText(NamedTuple):
    text: list[Section]
    """The goal, followed by any instructions."""
    claims: Section
    hint: list[Section]
    """The hint that the reader has asked for, if any."""


def challenge_text(state: LessonState) -> ChallengeText:
    step = state.step
    blocks = [block for block in step.text if block not in step.hints]
    marks = {"held": ("✓ ", "good"), "broken": ("✕ ", "bad")}
    goals = [Paragraph([(g.text, "")], marks.get(g.state, ("○ ", "muted"))) for g in state.goals]
    hint = [step.hints[state.hint - 1]] if state.hint else []
    return ChallengeText(_blocks_to_sections(blocks), goals, _blocks_to_sections(hint))


def _challenge_prompt(state: LessonState) -> KeyAndInstruction:
    count = len(state.step.hints)
    if state.has_failed_challenge:
        return "enter", "You broke a rule. Start again on a new cluster."
    if state.hint < count:
        return "enter", f"Stuck? Show hint {state.hint + 1} of {count}."
    return ("enter", "Show the goal again.") if count else ("", "Reach the goal in any way.")


def next_key_prompt(
    state: LessonState, status_text: str, typed_text: str = "", selected_node: NodeId | None = None
) -> KeyAndInstruction:
    """Return the key that the reader should press next, and what the key does.

    `typed_text` is the text on the dashboard's command line, and `selected_node` is the selected node.
    """
    step, steps = state.step, state.lesson.steps
    match state.next_action:
        case "wait":
            return "", status_text
        case "choose":
            return f"1-{len(step.choices)}", "Choose your answer with a digit, or with ↑ and ↓."
        case "act":
            if step.is_challenge:
                return _challenge_prompt(state)
            return _action_prompt(step, typed_text, selected_node)
        case "rebuild":
            return "enter", "Try again." if state.error else "Continue the lesson."
        case "reveal":
            return "enter", "Check your answer." if state.is_awaiting_user else "See the result."
        case "advance":
            return "enter", f"Next: {steps[state.shown + 1].title}"
        case "finish":
            return "enter", "Finish this lesson."


def _action_prompt(step: LessonStep, typed_text: str, selected: NodeId | None) -> KeyAndInstruction:
    control = user_input_for_action(step.action)
    if control.command and typed_text.strip() == control.command:
        return "enter", f"Run the command :{control.command}"
    if not control.command and control.node and selected not in (None, control.node):
        return "enter", f"Select {control.node} again. {selected} is selected now."
    return control.key_label, step.instruction


def _result_sections(
    step: LessonStep, answer_index: int | None, outcome: StepOutcome
) -> list[Section]:
    sections: list[Section] = []
    if not outcome.is_as_expected:
        text = "The cluster did not do what this lesson expected. This can happen on a busy computer. Any later experiment gets a new cluster. What happened:"
        sections.append([Paragraph([(text, "warn")], ("! ", "warn"))])
    elif step.is_challenge:
        sections.append([Paragraph([("Solved.", "good")])])
    elif answer_index is not None:
        sections.append(_answer_feedback(step, answer_index))
    if measurements := outcome_paragraphs(outcome):
        sections.append(measurements)
    explanation = _blocks_to_sections(step.explanation)
    if explanation and not outcome.is_as_expected:
        explanation[0].insert(0, Paragraph([("What normally happens:", "title")]))
    return sections + explanation


def _answer_feedback(step: LessonStep, answer_index: int) -> Section:
    answer = step.choices[answer_index]
    if answer.correct:
        right = Paragraph([("Right: ", "good"), *_to_styled_text(answer.text)])
        return [right, Paragraph(_to_styled_text(answer.feedback))] if answer.feedback else [right]
    correct = next(each for each in step.choices if each.correct)
    chosen = [(text, "muted") for text, _ in answer.text]
    return [
        Paragraph([("You chose: ", "warn"), *chosen, (" ", ""), *_to_styled_text(answer.feedback)]),
        Paragraph([("The answer: ", "good"), *_to_styled_text(correct.text)]),
    ]


def outcome_paragraphs(outcome: StepOutcome) -> Section:
    """Describe the reads, the writes and the claims of a finished step."""
    paragraphs = [
        Paragraph([(describe_operation(operation), "muted")], ("◆ ", "accent"))
        for operation in _merge_repeated_failures(outcome.operations)[:OPERATIONS_MAX]
    ]
    paragraphs += map(_claim_paragraph, outcome.results)
    if outcome.error:
        paragraphs.append(Paragraph([(outcome.error, "")], ("✕ ", "bad")))
    return paragraphs


def _merge_repeated_failures(operations: Iterable[KeyOperation]) -> list[KeyOperation]:
    """Merge consecutive requests that failed for the same reason, so that they share one line."""
    merged: list[KeyOperation] = []
    for (outcome, *_), group in groupby(operations, attrgetter("outcome", "verb", "key", "detail")):
        requests = list(group)
        if outcome == "failed":
            nodes = joined([request.node for request in requests])
            requests = [replace(requests[0], node=NodeId(nodes))]
        merged += requests
    return merged


def _claim_paragraph(result: ClaimResult) -> Paragraph:
    value = format_short_value(result)
    if result.state != "held":
        text = f"Expected: {result.text}. Measured: {value or 'no value'}."
        return Paragraph([(text, "")], ("✕ ", "bad"))
    # The claim's text often counts something else than its measure does, so counts are omitted.
    figure = f" ({value})" if result.unit and value else ""
    return Paragraph([(result.text, ""), (figure, "muted")], ("✓ ", "good"))


def _blocks_to_sections(blocks: Iterable[Block]) -> list[Section]:
    sections: list[Section] = []
    in_list = False
    for block in blocks:
        is_item = block.kind in ("item", "number")
        if is_item and in_list:
            sections[-1] += _block_paragraphs(block)
        else:
            sections.append(_block_paragraphs(block))
        in_list = is_item
    return sections


def _block_paragraphs(block: Block) -> Section:
    if block.kind == "code":
        lines = highlight_syntax(tuple(map(line_text, block.lines)), block.language)
        return [Paragraph(list(line), ("│ ", "border")) for line in lines]
    if block.rows:
        return [Paragraph([(" │ ".join(row), "")]) for row in block.rows]
    text = _to_styled_text(join_lines(block.lines))
    for url in block.links:
        page = manual_page_name(url)
        text.append((f" ({PROGRAM} help {page})" if page else f" ({url})", "muted"))
    markers = {"item": "· ", "number": f"{block.number}. ", "quote": "│ "}
    return [Paragraph(text, (markers.get(block.kind, ""), "accent"), links=block.links)]


def _to_styled_text(runs: Iterable[StyledRun]) -> StyledText:
    return [(text, _ROLES.get(style, "")) for text, style in runs]
