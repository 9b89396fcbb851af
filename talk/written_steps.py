"""The order in which the piped talk, the handout and the notebook present a slide.

It is the order of the stage: each step has the text or code that it brings into view, its captions,
its picture and its passage of the notes. The steps come from the deck alone, so no cluster runs.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from talk.deck.model import Block, Diagram, Hold, Say, Show, Slide, Step
from talk.deck.notes import passages
from talk.slideshow.layout.scene import displayed_blocks

STATEMENTS: Final = frozenset({"agenda", "outcomes", "result"})
"""The diagrams that show only what the deck states, and therefore belong to no demonstration."""


class WrittenStep(Struct, frozen=True):
    key_presses: int
    """Number of key presses on the slide that lead to the step."""
    blocks: tuple[Block, ...]
    """The text and the code that the audience sees for the first time, without the footnotes."""
    captions: tuple[Say, ...]
    new_diagrams: tuple[Diagram, ...]
    """The diagrams that the step displays for the first time."""
    final_diagram: Diagram | None
    """The diagram, if it ends a demonstration because code, a statement or another slide follows."""
    notes: str
    """The passage, as Markdown. A passage that several steps share belongs to the last of them."""
    has_results: bool
    """Whether the slide's results follow this step."""


class _Screen(Struct, frozen=True):
    """The state of a slide before a key press, and the cue steps since the previous key press."""

    revealed: int
    diagram: Diagram | None
    cue_steps: tuple[Step, ...] = ()


def written_steps(slide: Slide, *, with_notes: bool = False) -> list[WrittenStep]:
    """Return a slide's steps. A step that only adds text joins the next one, so that a list that
    is revealed item by item stays one list.
    """
    screens = list(_screens(slide))
    notes = _notes_by_step(slide) if with_notes else {}
    first_seen = _first_step_of_each_block(slide, screens)
    results_step = _step_with_results(slide, screens)
    steps: list[WrittenStep] = []
    blocks: list[Block] = []
    seen_diagrams: list[Diagram] = []
    for index, screen in enumerate(screens):
        blocks += [block for block, first in first_seen if first == index]
        shown = list(slide.diagrams) if index == 0 else []
        shown += [step.live for step in screen.cue_steps if isinstance(step, Show) and step.live]
        new_diagrams = tuple(diagram for diagram in shown if diagram not in seen_diagrams)
        seen_diagrams += new_diagrams
        is_last = index + 1 == len(screens)
        is_final = _demonstrates(screen) and (is_last or not _demonstrates(screens[index + 1]))
        step = WrittenStep(
            key_presses=index,
            blocks=_without_orphaned_indent(blocks),
            captions=tuple(
                step for step in screen.cue_steps if isinstance(step, Say) and step.text
            ),
            new_diagrams=new_diagrams,
            final_diagram=screen.diagram if is_final else None,
            notes=notes.get(index, ""),
            has_results=index == results_step,
        )
        if is_last or screen.cue_steps or new_diagrams or step.final_diagram or step.notes:
            steps.append(step)
            blocks = []
    return steps


def with_all_highlights(block: Block) -> Block:
    """Return a block that highlights at once the lines that any of its steps highlights."""
    marked = sorted({number for group in block.highlights for number in group})
    is_selective = 0 < len(marked) < len(block.lines)
    return replace(block, highlights=(tuple(marked),) if is_selective else ())


def _demonstrates(screen: _Screen) -> bool:
    return screen.diagram is not None and screen.diagram.kind not in STATEMENTS


def _screens(slide: Slide) -> Iterator[_Screen]:
    """Yield the state before each key press, in the order of `DeckRunner.step_forward`.

    A cue that waits for a condition has no fixed step. It is assumed to follow the cue before it.
    """
    opening = [cue for cue in slide.cues if cue.trigger.kind == "enter"]
    opening += [cue for cue in slide.cues if cue.trigger.kind == "after"]
    later = [cue for cue in slide.cues if cue.trigger.kind in ("key", "at")]
    while later and later[0].trigger.kind == "at":
        opening.append(later.pop(0))

    script = [(0, step) for cue in opening for step in cue.steps]
    script += [(revealed, Hold()) for revealed in range(1, slide.steps + 1)]
    for cue in later:
        key_press = [Hold()] if cue.trigger.kind == "key" else []
        script += [(slide.steps, step) for step in (*key_press, *cue.steps)]

    screen = _Screen(0, next(iter(slide.diagrams), None))
    for revealed, step in script:
        if isinstance(step, Hold):
            yield screen
            screen = _Screen(revealed, screen.diagram)
        else:
            diagram = step.live if isinstance(step, Show) else screen.diagram
            screen = _Screen(revealed, diagram, (*screen.cue_steps, step))
    yield screen


def _first_step_of_each_block(slide: Slide, screens: Sequence[_Screen]) -> list[tuple[Block, int]]:
    """Pair each block with the step that first displays it.

    Columns appear together, because they are read side by side. A block that a diagram always covers
    gets the step that reveals it.
    """
    uncovered = [set(displayed_blocks(slide, screen.diagram)) for screen in screens]
    pairs: list[tuple[Block, int]] = []
    for block in slide.blocks:
        if block.footnote:
            continue
        revealing = [index for index, screen in enumerate(screens) if block.step <= screen.revealed]
        displaying = [index for index in revealing if block in uncovered[index]]
        pairs.append((block, (displaying or revealing)[0]))
    columns_step = min((first for block, first in pairs if block.column), default=0)
    return [(block, columns_step if block.column else first) for block, first in pairs]


def _step_with_results(slide: Slide, screens: Sequence[_Screen]) -> int:
    """Return the last demonstration's end, so that later code isn't credited with the results."""
    demonstrating = [index for index, screen in enumerate(screens) if _demonstrates(screen)]
    if slide.alternates_code_and_diagram and demonstrating:
        return demonstrating[-1]
    return len(screens) - 1


def _notes_by_step(slide: Slide) -> dict[int, str]:
    last_steps = {passage: index for index, passage in enumerate(passages(slide))}
    return {index: passage.markdown for passage, index in last_steps.items()}


def _without_orphaned_indent(blocks: Sequence[Block]) -> tuple[Block, ...]:
    """Move list items to the left if an earlier step has their parents."""
    result: list[Block] = []
    indent = blocks[0].depth if blocks else 0
    for block in blocks:
        indent = min(indent, block.depth)
        result.append(replace(block, depth=block.depth - indent))
    return tuple(result)
