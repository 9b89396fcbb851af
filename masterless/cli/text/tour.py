"""The text of `demo --tour`, which is printed while the cluster fails and recovers.

A printed line can't be corrected, so a stage waits for its late reports and polls. A fault ends that
wait, because the stages that preceded the fault must be printed before it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.lab.options import DemoOptions
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.recording.stage_moments import walked_stages
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.view.episodes.model import OBSERVATION_US, EpisodeId, episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.incident_summary import fault_label
from cluster.observe.wording.layout import wrap_lines
from cluster.observe.wording.stage_text import stage_title
from cluster.util.glyphs import SETS, GlyphSet, convert_for_glyph_set
from cluster.util.grammar import counted, joined
from cluster.values.fault_actions import FaultAction
from masterless.cli.text.pictures import (
    WIDTH,
    TextPicture,
    membership_lines,
    ownership_lines,
    stage_as_text,
    text_scene,
    write_as_text,
)
from masterless.cli.text.present import member_lines
from tui.explain.caption.moment import Caption
from tui.explain.stage_pictures import join_or_drain_picture, stage_picture

_REPEATED_TERMS: Final[dict[StageName | None, str]] = {
    "back": "gossip",
    "returned": "hinted handoff",
}
"""The stages whose second sentence only explains a term that an earlier stage can have explained."""
_OUTAGE: Final = ("silent", "suspected", "dead", "hints")
"""The stages that a repair ends, which are therefore printed before it."""
_GOSSIP: Final = "Nodes pass such news on to each other, which is called gossip."
_TEMPORARY_RULE: Final = (
    "A temporary copy is on a node that isn't a replica, until all replicas have the value."
)


class _SectionId(NamedTuple):
    episode: EpisodeId
    stage: StageName | None = None
    """None for a join or a drain."""
    is_after_return: bool = False
    """A cluster can converge without a node, and again after the node has returned."""


class _Section(NamedTuple):
    id: _SectionId
    ended: int
    incident: IncidentAccount | None = None


class TourText:
    """Prints the cluster, one write, and then each fault and each stage of its recovery."""

    def __init__(self, print_line: Callable[[str], None], glyphs: GlyphSet) -> None:
        self.unobserved_stages: set[tuple[EpisodeId, StageName]] = set()
        """The stages that were printed as not observed. A later report doesn't change that text."""
        self._print_line = print_line
        self._scene = text_scene(ClusterView(), 0, glyphs)
        self._began = 0
        """The time at which the healthy cluster was printed. Earlier joins belong to its start."""
        self._is_injecting = False
        self._has_ended = False
        self._printed: set[_SectionId] = set()
        self._explained_terms: set[str] = set()
        self._key = ""
        self._values: dict[str, tuple[str, ...]] = {}
        """The values of the followed key on each node, as they were last printed."""

    def print_title(self, options: DemoOptions, how_to_stop: str) -> None:
        nodes = counted(options.nodes, "real node")
        self._say(f"# A tour of {nodes} ({options.architecture}, seed {options.seed})", how_to_stop)

    def print_cluster(self) -> None:
        """Print the members, the ring's owners and the latest write."""
        scene = self._scene
        self._began, self._key = scene.now, scene.view.followed.key
        self._say("", "## The cluster", self._verdict())
        if owners := ownership_lines(scene):
            self._say(*membership_lines(scene), *owners)
        else:
            self._say(*member_lines(scene.view, scene.now))
        self._print_picture("One write", write_as_text(scene))
        tick = SETS[scene.glyphs].yes
        self._say(f"{tick} marks a saved value. Other clients keep writing the answers of a quiz.")

    def update(self, view: ClusterView, now: int) -> None:
        """Print the stages whose reports are complete."""
        self._scene = text_scene(view, now, self._scene.glyphs)
        if self._began and not (self._is_injecting or self._has_ended):
            self._print_sections(lambda section: 0 < section.ended <= now - OBSERVATION_US)

    def expect_fault(self, fault: FaultAction) -> None:
        """Print the stages that precede a fault. Later ones wait for the notice of its outcome."""

        def precedes_fault(section: _Section) -> bool:
            return bool(section.ended) or (fault.is_repair and section.id.stage in _OUTAGE)

        self._print_sections(precedes_fault)
        self._is_injecting = True

    def print_notice(self, text: str) -> None:
        self._is_injecting = False
        if self._has_ended:
            self._say(text)
        else:
            self._say("", f"> {text}")

    def print_end(self) -> None:
        """Print the remaining stages, even those that are still running, and the final verdict."""
        self._print_sections(lambda _section: True)
        self._has_ended = True
        self._say("", "## Result", self._verdict())

    def _verdict(self) -> str:
        return brief_verdict(self._scene.view, self._scene.now, WIDTH).text

    def _incidents(self) -> list[IncidentAccount]:
        accounts = incident_accounts(self._scene.view, self._scene.now)
        return [
            each for each in accounts if each.fault or (each.confirmed and each.began > self._began)
        ]

    def _sections(self) -> Iterator[_Section]:
        for incident in self._incidents():
            for stage in walked_stages(incident):
                is_after_return = stage.name == "one view" and incident.returned
                section_id = _SectionId(episode_id_of(incident), stage.name, is_after_return)
                yield _Section(section_id, stage.ended, incident)
        episodes = self._scene.view.episodes
        moves = [each for each in episodes.ids if each.kind in ("join", "drain")]
        for episode in filter(None, map(episodes.find, moves)):
            if episode.id.began > self._began:
                yield _Section(_SectionId(episode.id), episode.ended)

    def _print_sections(self, is_due: Callable[[_Section], bool]) -> None:
        """Print the new sections of each episode, up to its first one that isn't due."""
        waiting: set[EpisodeId] = set()
        for section in self._sections():
            if section.id in self._printed or section.id.episode in waiting:
                continue
            if is_due(section):
                self._printed.add(section.id)
                self._print_section(section)
            else:
                waiting.add(section.id.episode)

    def _print_section(self, section: _Section) -> None:
        view, incident = self._scene.view, section.incident
        episode, name, key = section.id.episode, section.id.stage, view.followed.key
        if key != self._key:
            self._say(f"The tour now follows {key}, because the fault doesn't affect {self._key}.")
            self._key = key
        if incident is None or name is None:
            title = f"The {episode.kind} of {episode.subject}"
            picture = join_or_drain_picture(view, episode, key)
        else:
            number = sum(each.episode == episode for each in self._printed)
            stage = stage_title(name, (), incident)
            title = f"Stage {number}: {stage}"
            if len(self._incidents()) > 1:
                title += f" ({joined(incident.subjects) or 'all nodes'}: {fault_label(incident)})"
            picture = stage_picture(view, incident, incident.stage(name), key)
            if not picture.is_observed:
                self.unobserved_stages.add((episode, name))
        text = stage_as_text(self._scene, picture, episode, is_running=not section.ended)
        self._print_picture(title, text, name)

    def _print_picture(
        self, title: str, picture: TextPicture, stage: StageName | None = None
    ) -> None:
        """Print a picture's caption, its messages, and the stored values if they have changed."""
        self._say("", f"## {title}", *self._sentences(picture.caption, stage))
        copies = picture.copies.nodes.values()
        values: dict[str, tuple[str, ...]] = {
            each.node: each.values for each in copies if each.values
        }
        has_new_values = bool(picture.values) and not values.items() <= self._values.items()
        if picture.messages or has_new_values:
            self._say(*picture.names, *picture.messages)
        if has_new_values:
            self._values = values
            self._say(*picture.values)
            if any(each.is_temporary for each in copies):
                self._say(_TEMPORARY_RULE)

    def _sentences(self, caption: Caption, stage: StageName | None) -> list[str]:
        """Return a caption's sentences. The text is read in order, so it explains a term once."""
        first, second = caption.wordings[0]
        is_explained = caption.term in self._explained_terms
        self._explained_terms.add(caption.term)
        if is_explained and caption.term == _REPEATED_TERMS.get(stage):
            return [first]
        if not is_explained and (stage, caption.term) == ("dead", "gossip"):
            return [first, _GOSSIP, second]
        return [first, second]

    def _say(self, *lines: str) -> None:
        for line in wrap_lines(lines, WIDTH):
            self._print_line(convert_for_glyph_set(line, self._scene.glyphs))
