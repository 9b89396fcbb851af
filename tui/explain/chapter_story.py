"""Combines one example of each of a chapter's stages into the rows and the caption of one picture.

Each stage has its own rows, which stay blank until it begins. A stop of the walk instead draws its whole
stage, and gives the remaining rows to the earlier stages.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.config import MS
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.masters import architecture_of
from cluster.util.memo import IdentityCache
from cluster.util.quantities import duration
from tui.explain.caption.moment import Caption
from tui.explain.chapters import CHAPTER_STAGES, Chapter
from tui.explain.followed import highlighted_key
from tui.explain.stage_pictures import join_or_drain_picture, stage_picture
from tui.explain.stage_pictures.chapter_captions import ChapterKind, chapter_caption
from tui.explain.stage_pictures.key_repairs import lost_hint_row
from tui.explain.stage_pictures.model import StagePicture, stage_of
from tui.explain.stage_pictures.partitions import is_leave
from tui.explain.stages import stage_titles
from tui.explain.write_steps import DiagramRow
from tui.scene import Scene


class Slot(NamedTuple):
    """The place of a stage in its chapter."""

    rows_min: int
    rows_max: int


_SLOTS: Final[dict[StageName, Slot]] = {
    "returned": Slot(3, 4),
    "rebuilt": Slot(4, 5),
    "dead": Slot(2, 2),
    "silent": Slot(2, 3),
    "suspected": Slot(1, 2),
    "back": Slot(1, 1),
    "trees clean": Slot(1, 2),
    "one view": Slot(1, 1),
}
"""The stages that share a chapter, in the order in which they get rows and columns."""
_WITHOUT_HINT: Final[dict[StageName, Slot]] = {
    "trees clean": Slot(4, 4),
    "returned": Slot(0, 3),
    "back": Slot(0, 1),
    "one view": Slot(0, 1),
}
"""The stages of a return in which no hint brings the followed key. A low panel omits most of them."""
_WHOLE: Final = Slot(5, 12)
"""The place of a chapter's only stage."""
_REPAIR_BY_MASTER: Final = Slot(4, 6)
_SIMULTANEOUS_US: Final = 50 * MS
_TITLES: Final[dict[ChapterKind, tuple[str, str]]] = {
    "detection": ("how the others found out about {node}", "how the nodes found out"),
    "failover": ("the failover from {node}", "the failover"),
    "hints": ("the hints for {node}", "the hints"),
    "loss": ("the lost hint for {node}", "the lost hint"),
    "rebuild": ("the rebuild without {node}", "the rebuild"),
    "return": ("the return of {node}", "after the heal"),
    "join": ("the join of {node}", "the join"),
    "drain": ("the drain of {node}", "the drain"),
}
"""The title of each chapter about one node, and of each chapter about the network."""


class Section(NamedTuple):
    """The example of one stage."""

    slot: Slot
    rank: int = 0
    """The most important section has the lowest rank."""
    stage: StageName | None = None
    """None for a join, a drain or the loss of a hint."""
    steps: tuple[DiagramRow, ...] = ()
    """Empty until the stage begins."""
    title: str = ""
    time: str = ""
    details: tuple[DiagramRow, ...] = ()
    """All steps of the stage at which a walk has stopped."""


class ChapterStory(NamedTuple):
    sections: tuple[Section, ...]
    caption: Caption
    titles: tuple[str, ...]


_SECTIONS: Final = IdentityCache[tuple[Section, ...]](16)


def whole_section(picture: StagePicture) -> Section:
    """Return the only section of a picture that has no stages."""
    return Section(_WHOLE, steps=picture.brief_steps)


def chapter_story(scene: Scene, chapter: Chapter) -> ChapterStory | None:
    """Return the story of a chapter, or None if none of its stages was observed."""
    source = chapter.source
    caption = chapter_caption(scene.view, chapter.kind, source)
    if not isinstance(source, IncidentAccount):
        picture = join_or_drain_picture(scene.view, source, highlighted_key(scene))
        titles = _titles(scene, chapter, source.subject)
        if is_leave(scene.view, source):
            titles = f"the departure of {source.subject}", "the departure"
        return ChapterStory((whole_section(picture),), caption, titles)
    if chapter.kind == "loss":
        loss = _loss_sections(lost_hint_row(stage_of(scene.view, source, "hints")), source)
        return ChapterStory(tuple(loss), caption, _titles(scene, chapter, source.subject))
    names = CHAPTER_STAGES[chapter.kind]
    stages = [s for s in incident_stages(scene.view, scene.now, source) if s.name in names]
    pictures = _pictures_so_far(scene, chapter, source, stages)
    if not pictures:
        return None
    if scene.walk is not None and scene.walk.stage in pictures:
        caption = pictures[scene.walk.stage].caption
    sections = _SECTIONS.get_for_all(
        list(pictures.values()),
        (chapter.kind, source.began, tuple(pictures), scene.walk is not None),
        lambda: _sections(scene, source, stages, pictures),
    )
    subject = "" if source.sides else source.subject
    return ChapterStory(sections, caption, _titles(scene, chapter, subject))


def _pictures_so_far(
    scene: Scene, chapter: Chapter, incident: IncidentAccount, stages: list[IncidentStage]
) -> dict[StageName, StagePicture]:
    """Return the pictures of the stages that have begun, or that a walk has reached."""
    is_after_return = bool(incident.stage("back").began)
    pictures: dict[StageName, StagePicture] = {}
    for stage in stages:
        if stage.skipped or (stage.name == "one view" and is_after_return != (chapter.kind == "return")):  # fmt: skip
            continue
        if stage.began:
            picture = stage_picture(scene.view, incident, stage, highlighted_key(scene))
            if scene.walk is not None and scene.walk.stage == stage.name:
                return {**pictures, stage.name: picture}
            if picture.is_observed:
                pictures[stage.name] = picture
    return pictures


def _sections(
    scene: Scene,
    source: IncidentAccount,
    stages: list[IncidentStage],
    pictures: dict[StageName, StagePicture],
) -> tuple[Section, ...]:
    sections = _loss_sections(pictures["back"].lost_hint if "back" in pictures else None, source)
    slots = _WITHOUT_HINT if _is_repaired_without_hint(pictures) else _SLOTS
    for stage, title in zip(stages, stage_titles(scene, stages, source), strict=True):
        slot = slots.get(stage.name, _WHOLE)
        if stage.name == "one view" and architecture_of(scene.view) != "masterless":
            slot = _REPAIR_BY_MASTER
        section = Section(slot, [*slots, stage.name].index(stage.name), stage.name)
        picture = pictures.get(stage.name)
        if picture is not None and picture.brief_steps:
            if scene.walk is not None and scene.walk.stage == stage.name:
                section = section._replace(details=picture.steps, rank=-1)
            first = (section.details or picture.brief_steps)[0]
            time = step_time(
                first._replace(at=first.at or stage.began), source.began, is_short=True
            )
            section = section._replace(
                steps=picture.brief_steps, title=picture.title or title, time=time
            )
        sections.append(section)
    return tuple(sections)


def _loss_sections(loss: DiagramRow | None, incident: IncidentAccount) -> list[Section]:
    if loss is None:
        return []
    time = step_time(loss, incident.began, is_short=True)
    return [Section(Slot(1, 1), rank=1, steps=(loss,), title="Disk wiped", time=time)]


def _is_repaired_without_hint(pictures: dict[StageName, StagePicture]) -> bool:
    def has_arrow(name: StageName) -> bool:
        return name in pictures and any(step.links for step in pictures[name].brief_steps)

    is_lost = "back" in pictures and pictures["back"].lost_hint is not None
    return (is_lost or has_arrow("trees clean")) and not has_arrow("returned")


def _titles(scene: Scene, chapter: Chapter, subject: str) -> tuple[str, ...]:
    if chapter.kind == "detection" and subject and scene.view.is_stopped:
        return f"the failure of {subject}", "the failure"
    about_node, about_network = _TITLES[chapter.kind]
    title = about_node.format(node=subject) if subject else about_network
    short = "the return" if chapter.kind == "return" and subject else about_network
    return title, short


def offset_text(span_us: int, *, is_short: bool = False) -> str:
    """Return "+0.55 s". The short form has about two significant digits."""
    seconds = max(0, span_us) / 1_000_000
    if is_short and seconds >= 99.5:  # Two units would displace the name of the stage.
        return f"+{seconds:.0f} s" if seconds < 999.5 else f"+{seconds / 60:.0f} min"
    decimals = 2
    if is_short and seconds >= 0.995:
        decimals = 1 if seconds < 9.95 else 0
    return f"+{seconds:.{decimals}f} s" if seconds < 100 else f"+{duration(span_us)}"


def step_time(step: DiagramRow, began: int, *, is_short: bool = False) -> str:
    """Return a row's time since `began`, as "≥0.55 s" if some of its nodes acted later."""
    text = offset_text(step.at - began, is_short=is_short)
    return text.replace("+", "≥") if step.last_at - step.at > _SIMULTANEOUS_US else text
