"""Reduces a pictured story to what a step of the guided demo needs."""

from __future__ import annotations

from typing import Final

from tui.explain.chapter_story import Section
from tui.explain.chapters import CHAPTER_STAGES
from tui.explain.meaning import MarkKind
from tui.explain.pictured_story import PicturedStory
from tui.explain.write_steps import Step, is_counted_copy, with_merged_copies
from tui.status.stories.message_wording import ordinal
from tui.view.memo import IdentityCache

_BACKGROUND_WORK: Final[tuple[MarkKind, ...]] = ("hints delivered", "keys repaired", "no report")
_SECTIONS: Final = IdentityCache[tuple[Section, ...]](4)
_STEPS: Final = IdentityCache[tuple[Step, ...]](4)


def guided_story(story: PicturedStory, *, is_split: bool) -> PicturedStory:
    """Return a chapter without the stages that only served other keys, or a write in plain words."""
    if story.sections:
        sections = _SECTIONS.get(
            story.sections, None, lambda: tuple(map(_guided_section, story.sections))
        )
        return story._replace(sections=sections)
    steps = _STEPS.get(story.steps, is_split, lambda: _guided_steps(story.steps, is_split=is_split))
    return story._replace(steps=steps)


def _guided_section(section: Section) -> Section:
    """Keep only the detection's times, because the later ones measure the wait for a key."""
    if section.stage in CHAPTER_STAGES["detection"]:
        return section
    if section.stage in ("returned", "trees clean") and all(map(_is_total, section.steps)):
        return Section(section.slot, section.rank, section.stage)
    return section._replace(time="")


def _is_total(step: Step) -> bool:
    return bool(step.note) and step.meaning is not None and step.meaning.kind in _BACKGROUND_WORK


def _guided_steps(steps: tuple[Step, ...], *, is_split: bool) -> tuple[Step, ...]:
    requests = [step.meaning for step in steps if step.meaning and step.meaning.kind == "request"]
    if not requests or any(each.code != "put" for each in requests):
        return steps
    if is_split:  # A side has too little width for a remark beside each arrow.
        shortened = map(_with_short_label, map(_with_hint_on_arrow, with_merged_copies(steps)))
        steps = tuple(filter(_is_drawn, shortened))
    return tuple(map(_with_plain_copies, steps))


def _is_drawn(step: Step) -> bool:
    return bool(step.links or step.remark or step.marks or step.note)


def _with_short_label(step: Step) -> Step:
    """Label a write to a replica with its value alone, so that a short arrow keeps its shaft."""
    meaning = step.meaning
    if meaning is None or meaning.code != "replicawrite" or step.role == "warn":
        return step
    return step._replace(labels=(*meaning.values, step.labels[-1]))


def _with_hint_on_arrow(step: Step) -> Step:
    """Replace the remark about a hint. A coordinator's own hint has no arrow, so it stays a remark."""
    meaning = step.remark.meaning if step.remark is not None else None
    if step.remark is None or meaning is None or meaning.kind != "fallback":
        return step
    if step.role != "warn":
        return step._replace(remark=step.remark._replace(labels=("+ hint",)))
    return step._replace(labels=(f"hint for {meaning.about}", "hint"), remark=None)


def _with_plain_copies(step: Step) -> Step:
    """Call each acknowledgement a stored copy, as the guide strip does."""
    if step.meaning is not None and is_counted_copy(step):
        step = step._replace(labels=_copy_labels(step.meaning.count))
    if (remark := step.remark) and remark.meaning is not None and is_counted_copy(remark):
        step = step._replace(remark=remark._replace(labels=_copy_labels(remark.meaning.count)))
    elif remark and remark.meaning is not None and remark.meaning.kind == "copy":
        # A longer label would reach the next node's lifeline.
        step = step._replace(remark=remark._replace(labels=remark.labels[-1:]))
    return step


def _copy_labels(number: int) -> tuple[str, ...]:
    return f"{ordinal(number)} copy stored", f"{ordinal(number)} copy", "stored"
