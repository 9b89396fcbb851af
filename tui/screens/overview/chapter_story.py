"""Combines the pictures of a chapter's stages into the rows and the caption of one picture."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import Incident, IncidentStage
from tui.scene import Scene
from tui.screens.overview.chapters import CHAPTER_STAGES, Chapter, ChapterKind
from tui.screens.panels.followed import highlighted_key
from tui.screens.panels.stages import stage_titles
from tui.status.details.caption.moment import Caption
from tui.status.details.incident_stages import incident_stages
from tui.status.details.pictures import join_or_drain_picture, stage_picture
from tui.status.details.pictures.model import StagePicture
from tui.status.details.write_steps import Step, condense
from tui.view.format import duration
from tui.view.memo import IdentityCache

_IMPORTANCE: Final = (
    "returned", "rebuilt", "promoted", "hints", "dead", "suspected", "silent", "back",
    "trees clean", "one view",
)  # fmt: skip
"""The order in which stages get rows, and in which they provide a chapter's caption."""
_DETAIL_LEVELS: Final = 5
_COMPLETE_LEVEL: Final = 3
"""The first level of detail that leaves nothing out."""
_TITLES: Final[dict[ChapterKind, tuple[str, str]]] = {
    "detection": ("how the others found out about {node}", "how the nodes found out"),
    "failover": ("the failover from {node}", "the failover"),
    "hints": ("the hints for {node}", "the hints"),
    "rebuild": ("the rebuild without {node}", "the rebuild"),
    "return": ("the return of {node}", "after the heal"),
    "join": ("the join of {node}", "the join"),
    "drain": ("the drain of {node}", "the drain"),
}
"""The title of each chapter about one node, and of each chapter about the network."""


class Section(NamedTuple):
    """The rows of one stage, with their times in the margin."""

    steps: tuple[Step, ...]
    brief_steps: tuple[Step, ...]
    rank: int
    """The most important section has the lowest rank."""


class ChapterStory(NamedTuple):
    sections: tuple[Section, ...]
    caption: Caption
    titles: tuple[str, ...]


_STORIES: Final = IdentityCache[ChapterStory](4)
_FITTED: Final = IdentityCache[tuple[Step, ...]](8)


def chapter_story(scene: Scene, chapter: Chapter) -> ChapterStory | None:
    """Return the story of a chapter, or None if none of its stages was observed."""
    source, key = chapter.source, highlighted_key(scene)
    if not isinstance(source, Incident):
        picture = join_or_drain_picture(scene.view, source, key)
        section = section_of(picture, source.began, "", 0)
        return ChapterStory((section,), picture.caption, _titles(chapter, source.subject))
    stages = [
        each
        for each in incident_stages(scene.view, scene.now, source)
        if _is_part_of(chapter, source, each)
    ]
    pictures = [stage_picture(scene.view, source, stage, key) for stage in stages]
    if not any(picture.is_observed for picture in pictures):
        return None
    identity = chapter.kind, source.began, tuple((each.name, bool(each.ended)) for each in stages)
    return _STORIES.get_for_all(
        pictures, identity, lambda: _combine(scene, chapter, source, stages, pictures)
    )


def _combine(
    scene: Scene,
    chapter: Chapter,
    source: Incident,
    stages: list[IncidentStage],
    pictures: list[StagePicture],
) -> ChapterStory:
    sections: list[Section] = []
    for stage, title, picture in zip(stages, stage_titles(scene, stages), pictures, strict=True):
        sections.append(section_of(picture, source.began, title, _rank(stage, picture)))
    leading = min(range(len(sections)), key=lambda index: sections[index].rank)
    subject = "" if source.sides else source.subject
    return ChapterStory(tuple(sections), pictures[leading].caption, _titles(chapter, subject))


def _is_part_of(chapter: Chapter, incident: Incident, stage: IncidentStage) -> bool:
    if stage.name not in CHAPTER_STAGES[chapter.kind] or not stage.began or stage.skipped:
        return False
    is_after_return = bool(incident.stage("back").began)
    return stage.name != "one view" or is_after_return == (chapter.kind == "return")


def _rank(stage: IncidentStage, picture: StagePicture) -> int:
    """Rank a stage. What happened to the user's data comes first, and a stage without work last."""
    rank = _IMPORTANCE.index(stage.name)
    if picture.shows_key or (stage.name == "one view" and picture.caption.tone != "good" and stage.ended):  # fmt: skip
        return rank - len(_IMPORTANCE)
    has_work = any(step.links or step.marks for step in picture.steps) or stage.name == "rebuilt"
    return rank if has_work else rank + len(_IMPORTANCE)


def _titles(chapter: Chapter, subject: str) -> tuple[str, ...]:
    about_node, about_network = _TITLES[chapter.kind]
    title = about_node.format(node=subject) if subject else about_network
    short = "the return" if chapter.kind == "return" and subject else about_network
    return f"{title}, slowed down", title, short


def section_of(picture: StagePicture, began: int, title: str, rank: int) -> Section:
    """Return a picture's rows with their times since `began`. The first row also has the title."""
    steps = _with_margins(picture.steps, began, title)
    return Section(steps, _with_margins(picture.brief_steps, began, title), rank)


def _with_margins(steps: Sequence[Step], began: int, title: str) -> tuple[Step, ...]:
    rows: list[Step] = []
    latest_at, latest = 0, ""
    for step in steps:
        # The followed key's rows come first, so a later row can be about an earlier time.
        offset = offset_text(step.at - began) if step.at > latest_at else ""
        margin = (offset,) if offset and offset != latest else ()
        if title and not rows:
            margin = f"{offset} {title}".lstrip(), title, *margin
        rows.append(step._replace(margin=margin))
        latest_at, latest = max(latest_at, step.at), offset or latest
    return tuple(rows)


def offset_text(span_us: int) -> str:
    seconds = max(0, span_us) / 1_000_000
    return f"+{seconds:.2f} s" if seconds < 100 else f"+{duration(span_us)}"


def fit_sections(sections: Sequence[Section], rows: int) -> tuple[Step, ...]:
    """Return at most `rows` rows. Every stage gets one row before any stage gets all of its rows."""
    return _FITTED.get(sections, rows, lambda: _fit_sections(sections, rows))


def _fit_sections(sections: Sequence[Section], rows: int) -> tuple[Step, ...]:
    forms = [_forms(section) for section in sections]
    chosen: dict[int, tuple[Step, ...]] = {}
    by_rank = sorted(range(len(sections)), key=lambda index: sections[index].rank)
    for level in range(_DETAIL_LEVELS):
        for index in by_rank:
            free = rows - sum(len(steps) for other, steps in chosen.items() if other != index)
            steps = forms[index][level]
            if level > 1 and any(step.is_reply for step in steps):
                steps = condense(steps, free)  # Only a write's rows can be merged without a count.
            is_more = len(steps) > len(chosen.get(index, ())) or level >= _COMPLETE_LEVEL
            if is_more and len(steps) <= free:
                chosen[index] = steps
    return tuple(step for index in sorted(chosen) for step in chosen[index])


def _forms(section: Section) -> tuple[tuple[Step, ...], ...]:
    """Return a section's rows at each level of detail, the shortest first."""
    steps = section.steps
    without_notes = (*steps[:1], *(step for step in steps[1:] if not step.note))
    return (
        section.brief_steps[:1],
        section.brief_steps,
        without_notes,
        steps,
        _one_arrow_per_row(steps),
    )


def _one_arrow_per_row(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    """Give each of a node's messages its own row. In one row, they can be misread as a relay."""
    rows: list[Step] = []
    for step in steps:
        if not step.at or len({link.source for link in step.links}) != 1:
            rows.append(step)
            continue
        rows.append(step._replace(links=step.links[:1]))
        rows += [step._replace(links=(link,), margin=()) for link in step.links[1:]]
    return tuple(rows)
