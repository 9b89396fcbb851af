"""Compares the pictures of the recovery stages with the simulator's network and disks.

Each mark, figure and caption has a meaning, which `picture_judge` must find true within the period
of the picture's stage. Its text may name only the nodes, numbers and values of that meaning. A mark
without a meaning, or with a kind that has no rule, is a fault.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.config import MS, SECOND
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.details.key_copies import NodeCopy, snapshot_copies
from cluster.observe.details.short_values import shortened
from cluster.observe.traces.sequence import CLIENT
from cluster.observe.view.episodes.link_faults import LinkEpisode
from cluster.observe.view.episodes.model import episode_id_of
from cluster.protocol.messages import PingReq
from cluster.util.quantities import latency
from cluster.values.fault_actions import parse_fault
from cluster.values.fault_amounts import describe_amount
from cluster.values.faults import FAULTS
from cluster.values.members import NodeId
from tests.system.truth.judges.picture_judge import RULES, Judge, are_names_of
from tests.system.truth.runs.run import REPORT_US
from tests.system.truth.runs.schedules import Schedule
from tests.system.truth.runs.wiretap import WiretappedRun
from tui.explain.active_faults import leading_link_episode
from tui.explain.caption import explain_moment
from tui.explain.caption.moment import Caption
from tui.explain.chapter_story import chapter_story
from tui.explain.chapters import current_chapter, past_chapters
from tui.explain.followed import followed_copies
from tui.explain.meaning import Meaning
from tui.explain.pictured_story import PicturedStory, freed_disk_story, pictured_story
from tui.explain.stage_pictures import join_or_drain_picture, stage_picture
from tui.explain.stage_pictures.hints import follows_mergeable_value
from tui.explain.stage_pictures.model import StagePicture
from tui.explain.write_steps import DiagramRow, Link, shorter_forms
from tui.panels.cards.pictured_nodes import present_nodes
from tui.panels.cards.values import stored_value
from tui.scene import Scene

_SLACK_US: Final = 100 * MS
"""Time by which a packet can precede a stage, or follow it."""
_SETTLED_US: Final = 2 * SECOND
"""Time after its end from which the picture of a stage must not change."""
_DRAWN_US: Final = 30 * SECOND
"""Longest time for which the Overview draws one operation."""
_AFTER_RETURN: Final = ("back", "returned", "trees clean", "one view")
_LATE_KINDS: Final = ("follows", "discarded", "value changed", "master data")
"""The kinds of work that can follow their stage's end, on a node that was running at that end."""
_OPERATION_KINDS: Final = ("replicas", "request", "response", "no quorum", "fallback", "message", "unobserved", "read repair", "quorum", "sloppy quorum")  # fmt: skip
_DISK_LABELS: Final = {"disk full": "full disk", "slow disk": "slow disk"}
"""The words on a card, and the state of the simulated disk that they claim."""
_NODE: Final = re.compile(r"\bn\d+\b")
_OFFSET: Final = re.compile(r"[+-]\d\w+")
_SUBTOTAL: Final = re.compile(r"((?:- ?)?\d+) from (n\d+)")
_NUMBER: Final = re.compile(r"(?<![\w,])\d+(?:,\d{3})*")


class Mark(NamedTuple):
    """One thing that a picture states."""

    meaning: Meaning | None
    texts: tuple[str, ...]
    links: tuple[Link, ...] = ()
    node: NodeId | None = None
    """The node on whose lifeline or in whose column the mark is."""


def marks_of(steps: Sequence[DiagramRow]) -> Iterator[Mark]:
    for step in steps:
        if step.links or step.note:
            yield Mark(step.meaning, step.labels or step.note, step.links)
        for remark in (*step.marks, *filter(None, [step.remark])):
            yield Mark(remark.meaning, remark.labels, node=remark.node)


class PictureCheck:
    """Plays a schedule, and collects what is false in its pictures."""

    def __init__(self, schedule: Schedule, run: WiretappedRun | None = None) -> None:
        self.run = run or WiretappedRun(schedule)
        self.wiretap = self.run.wiretap
        self.judged: Counter[str] = Counter()
        """Number of comparisons of each kind of mark."""
        self._finished: dict[tuple, StagePicture] = {}
        self._drawn: list[Mark] = []
        self._latest: dict[tuple, StagePicture] = {}

    def faults(self, step_us: int = 500 * MS) -> list[str]:
        found: dict[str, None] = {}
        for scene in self.run.scenes(step_us):
            found |= dict.fromkeys(self._scene_faults(scene))
        return list(found)

    def _scene_faults(self, scene: Scene) -> Iterator[str]:
        view, key = scene.view, scene.view.followed.key
        for incident in view.incidents:
            for stage in incident_stages(view, scene.now, incident):
                if stage.began:
                    for fault in self._stage_faults(scene, incident, stage):
                        yield f"{stage.name} of {incident.subjects}: {fault}"
        for episode_id in view.episodes.ids:
            if episode_id.kind in ("join", "drain"):
                judge = Judge(self.wiretap, episode_id.began - SECOND, scene.now)
                picture = join_or_drain_picture(view, episode_id, key)
                for fault in self._picture_faults(picture, judge, (episode_id.subject,)):
                    yield f"{episode_id.kind}: {fault}"
        yield from self._label_faults(scene)
        yield from (f"Overview: {fault}" for fault in self._overview_faults(scene))

    def _overview_faults(self, scene: Scene) -> Iterator[str]:
        """Judge the latest operation, and the caption that explains it together with the cards."""
        copies = followed_copies(scene)
        yield from self._record_label_faults(scene)
        story = pictured_story(scene, copies)
        episode = leading_link_episode(scene, current_chapter(scene, 0))
        if story.caption is not None and episode is not None:
            yield from self._link_faults(scene, episode, story)
            return
        if story.caption is not None and story == freed_disk_story(scene, copies):
            yield from self._repair_faults(scene, story)
            return
        if story.caption is not None:
            yield from self._chapter_faults(scene, story.caption)
            return
        # A mark is judged against the request before it, so each form keeps its requests.
        forms = dict.fromkeys(shorter_forms(story.steps))
        marks = [mark for steps in forms for mark in marks_of(steps)]
        since = scene.now - _DRAWN_US
        if marks != self._drawn:
            self._drawn = marks
            yield from self.mark_faults(marks, Judge(self.wiretap, since, scene.now))
        caption = explain_moment(scene.view, scene.now, copies, story.stale_read, story.drawn)
        yield from self._operation_faults(caption, marks, Judge(self.wiretap, since, scene.now))
        for meaning in caption.meanings:
            # An operation stays drawn for a while, but any other statement is about the present.
            is_drawn = meaning.kind in _OPERATION_KINDS
            judge = Judge(self.wiretap, since if is_drawn else scene.now - REPORT_US, scene.now)
            yield from self._meaning_faults(caption, meaning, judge)
        yield from self._wording_faults(caption, ())

    def _record_label_faults(self, scene: Scene) -> Iterator[str]:
        """Compare the cards' labels of corrupt records, timestamps, deletes and merges with the disks."""
        copies = followed_copies(scene)
        judge = Judge(self.wiretap, scene.now - REPORT_US, scene.now)
        for name, copy in copies.nodes.items():
            if copy.last_known or copy.state == "unknown":
                continue
            card = stored_value(copy)
            text = " ".join((card.placeholder, *card.notes))
            history = [self.wiretap.key in keys for keys in judge.states(name, "corrupt keys")]
            meanings: list[Meaning] = []
            if "corrupt" in text:
                meanings.append(Meaning("corrupt", (name,), code=copies.key))
            elif history and all(history):
                yield f"the card of {name} hides a corrupt record"
            if "repaired" in text:
                meanings.append(Meaning("record repaired", (name,), code=copies.key))
            if "purged" in text:
                meanings.append(Meaning("purged", (name,)))
            elif "tombstone" in card.values:
                meanings.append(Meaning("stores", (name,), values=("tombstone",)))
            for offset in set(_OFFSET.findall(text)):
                amount = parse_fault(f"clock {name} {offset}").amount
                meanings.append(Meaning("wrong timestamp", count=amount, values=copy.values))
            meanings += _merge_meanings(copy, card.notes)
            for meaning in meanings:
                self.judged[f"card: {meaning.kind}"] += 1
                if not RULES[meaning.kind](judge, meaning):
                    yield f"false label {text!r} on {name}"

    def _link_faults(
        self, scene: Scene, episode: LinkEpisode, story: PicturedStory
    ) -> Iterator[str]:
        """Judge the probes and the caption of a cut link or a slow node."""
        assert story.caption is not None
        judge = Judge(self.wiretap, episode.began, scene.now)
        yield from self.mark_faults(list(marks_of(story.steps)), judge, episode.fault.nodes)
        for meaning in story.caption.meanings:
            yield from self._meaning_faults(story.caption, meaning, judge)
        yield from self._wording_faults(story.caption, episode.fault.nodes)

    def _repair_faults(self, scene: Scene, story: PicturedStory) -> Iterator[str]:
        """Judge the repair of a node whose disk has been freed."""
        assert story.caption is not None
        judge = Judge(self.wiretap, story.played_since - _DRAWN_US, scene.now)
        yield from self.mark_faults(list(marks_of(story.steps)), judge)
        for meaning in story.caption.meanings:
            yield from self._meaning_faults(story.caption, meaning, judge)
            for name in meaning.targets or meaning.nodes:
                if judge.states(name, "full disk")[-2:] != [True, False]:
                    yield f"the disk of {name} wasn't freed"
        yield from self._wording_faults(story.caption, ())

    def _label_faults(self, scene: Scene) -> Iterator[str]:
        """Compare the cards' labels of disk faults with the simulated disks."""
        judge = Judge(self.wiretap, scene.now - REPORT_US, scene.now)
        for name in scene.view.nodes:
            label = next(iter(present_nodes(scene).fault_label(scene, name)), "")
            for words, topic in _DISK_LABELS.items():
                self.judged["disk label"] += words in label
                if (words in label) not in map(bool, judge.states(name, topic)):
                    yield f"false label of {name}: {label!r}, about its {topic}"

    def _chapter_faults(self, scene: Scene, caption: Caption) -> Iterator[str]:
        """Judge a chapter's caption in every frame. Its arrows are those of the stages' pictures."""
        chapter = current_chapter(scene, 0)
        if chapter is None or chapter_story(scene, chapter) is None:
            # While a fault is active, its latest observed chapter stays.
            chapter = [each for each in past_chapters(scene) if chapter_story(scene, each)][-1]
        began = chapter.due if chapter.kind == "return" else chapter.source.began
        judge = Judge(self.wiretap, began - SECOND, scene.now)
        for meaning in caption.meanings:
            yield from self._meaning_faults(caption, meaning, judge)
        yield from self._wording_faults(caption, (chapter.source.subject,))

    def _operation_faults(
        self, caption: Caption, marks: Sequence[Mark], judge: Judge
    ) -> Iterator[str]:
        """Yield a fault if a caption explains another key or kind of quorum than the drawn one."""
        meanings = {mark.meaning.kind: mark.meaning for mark in marks if mark.meaning}
        other = {"quorum": "sloppy quorum", "sloppy quorum": "quorum"}.get(caption.term)
        is_refusal = caption.tone == "bad"  # It names the quorum that the write lacked.
        if other in meanings and not is_refusal:
            yield f"the caption {caption.wordings[0]} is below a {other}"
        if "request" not in meanings:
            return
        self.judged["drawn operation"] += 1
        self._is_true(marks[0], judge)
        keys = {call.request.key.decode() for call in judge.drawn_calls}
        for each in caption.meanings:
            if each.kind != "replicas":
                continue
            config, is_read = self.wiretap.world.config.data, meanings["request"].code == "get"
            if each.count != min(config.read_quorum if is_read else config.write_quorum, each.part):
                yield f"the caption {caption.wordings[0]} doesn't have the configured quorum"
            quorum = meanings.get("quorum", each)
            is_stated = quorum in caption.meanings or each.count == min(quorum.count, each.part)
            if each.code not in keys or not is_stated:
                yield f"the caption {caption.wordings[0]} is below another operation"

    def _stage_faults(
        self, scene: Scene, incident: Incident, stage: IncidentStage
    ) -> Iterator[str]:
        picture = stage_picture(scene.view, incident, stage, scene.view.followed.key)
        # The number of hints that a node kept is final only when it has delivered them.
        ended = incident.stage("returned").ended if stage.name == "hints" else stage.ended
        identity = self.wiretap.key, episode_id_of(incident), stage.name, stage.began, ended
        if ended and scene.now > ended + _SETTLED_US:
            earlier = self._finished.setdefault(identity, picture)
            changes = set(marks_of(picture.steps)) ^ set(marks_of(earlier.steps))
            if changes and not any(each.meaning.kind == "discarded" for each in changes):
                yield f"the finished picture has changed: {sorted(each.texts[0] for each in changes)}"
        if self._latest.get(identity) == picture:
            return
        self._latest[identity] = picture
        since = incident.began - SECOND
        if stage.name in _AFTER_RETURN and not incident.false_alarm:
            since = max(since, incident.stage("back").began - _SLACK_US)
        judge = Judge(self.wiretap, since, ended + _SLACK_US if ended else scene.now)
        yield from self._picture_faults(picture, judge, incident.subjects)
        if stage.name == "silent":
            yield from self._omitted_probes(picture, judge)

    def _picture_faults(
        self, picture: StagePicture, judge: Judge, subjects: Sequence[NodeId]
    ) -> Iterator[str]:
        marks = list(marks_of([*filter(None, [picture.lost_hint]), *picture.steps]))
        marks += [each for each in marks_of(picture.brief_steps) if each not in marks]
        yield from self.mark_faults(marks, judge, subjects)
        yield from _unrelated_changes(picture, is_typed=follows_mergeable_value(self.run.view))
        if picture.figure is not None:
            # A figure belongs to the cards, which state their own time.
            until = max(judge.until, picture.snapshot.at) if picture.snapshot else judge.until
            cells = [Mark(c.meaning, c.texts, node=n) for n, c in picture.figure.cells.items()]
            yield from self.mark_faults(cells, Judge(self.wiretap, judge.since, until), subjects)
        for meaning in picture.caption.meanings:
            yield from self._meaning_faults(picture.caption, meaning, judge)
        yield from self._wording_faults(picture.caption, subjects)
        yield from self._card_faults(picture)

    def mark_faults(
        self, marks: Sequence[Mark], judge: Judge, subjects: Sequence[NodeId] = ()
    ) -> Iterator[str]:
        for mark in marks:
            if mark.meaning is None or mark.meaning.kind not in RULES:
                yield f"no rule can judge {mark.texts[0]!r}: {mark.meaning}"
                continue
            if not self._is_true(mark, judge):
                place = mark.node or [link[:2] for link in mark.links]
                yield f"false mark {mark.texts[0]!r} at {place}: {mark.meaning}"
            nodes = [*subjects, mark.node, *(name for link in mark.links for name in link[:2])]
            # These labels quote the client's key, or the node's error message.
            for text in mark.texts if mark.meaning.kind not in ("request", "no quorum") else ():
                if words := self._unstated_words(text, [mark.meaning], nodes):
                    yield f"the label {text!r} has {words}, but means {mark.meaning}"

    def _meaning_faults(self, caption: Caption, meaning: Meaning, judge: Judge) -> Iterator[str]:
        if meaning.kind not in RULES or not self._is_true(Mark(meaning, ()), judge):
            yield f"false caption {caption.wordings[0]}: {meaning}"

    def _wording_faults(self, caption: Caption, subjects: Sequence[NodeId]) -> Iterator[str]:
        if not caption.meanings:
            yield f"the caption {caption.wordings[0]} has no meaning"
        for sentences in caption.wordings:
            if words := self._unstated_words(" ".join(sentences), caption.meanings, subjects):
                yield f"the caption {sentences} has {words}, but means {caption.meanings}"

    def _is_true(self, mark: Mark, judge: Judge) -> bool:
        meaning = mark.meaning
        assert meaning is not None
        self.judged[meaning.kind] += 1
        rule = RULES[meaning.kind]
        if mark.node is not None and not meaning.nodes:
            meaning = meaning._replace(nodes=(mark.node,))
        is_placed = mark.node in (None, *meaning.nodes, *meaning.targets)
        if not is_placed and "quorum" not in meaning.kind:  # A decision is on the coordinator.
            return False
        if meaning.kind in _LATE_KINDS and self._were_running(meaning, mark, judge.until):
            judge = Judge(self.wiretap, judge.since, self.run.now)
        if not mark.links:
            judge.ending = "sent"
            return rule(judge, meaning)
        for source, target, judge.ending in mark.links:
            ends = [(name,) if name != CLIENT else () for name in (source, target)]
            if not rule(judge, meaning._replace(nodes=ends[0], targets=ends[1])):
                return False
        return True

    def _were_running(self, meaning: Meaning, mark: Mark, at: int) -> bool:
        nodes = (*meaning.nodes, *meaning.targets, *(link.target for link in mark.links))
        return all(self.wiretap.states(name, "running", at, at)[-1:] == [True] for name in nodes)

    def _unstated_words(
        self, text: str, meanings: Sequence[Meaning], nodes: Sequence[NodeId | None]
    ) -> list[str]:
        """Return the nodes, numbers and values in a text that its meanings don't have."""
        named, numbers = set(nodes), set[int]()
        names = [name for each in meanings for name in (*each.values, *each.before)]
        keys = [self.wiretap.key.decode(), *(e.code for e in meanings if e.kind == "replicas")]
        keys = [shortened(key) for key in keys if key]
        for name in sorted((*names, *keys), key=len, reverse=True):
            text = re.sub(rf"(?<!\w){re.escape(name)}(?!\w)", "", text)
        for each in meanings:
            if each.kind == "round trip":
                text = text.replace(latency(each.count), "")
            if each.kind == "wrong timestamp" or (each.kind == "fault" and each.code in FAULTS):
                row = FAULTS[each.code or "clock"]
                text = text.replace(describe_amount(row, each.count), "") if each.count else text
            named.update(each.nodes, each.targets, [each.about])
            numbers.update(
                (each.count, each.part), map(len, (each.nodes, each.targets, each.values))
            )
            if each.kind == "quorum":
                numbers.update(range(each.count, self.run.schedule.scenario.replicas + 1))
        words = [name for name in _NODE.findall(text) if name not in named]
        words += [n for n in _NUMBER.findall(text) if int(n.replace(",", "")) not in numbers]
        return words + self._unstated_values(text)

    def _unstated_values(self, text: str) -> list[str]:
        """Return the values in a text. A long value is recognized by its last word."""
        endings = {value.split()[-1] for value in self.wiretap.values}
        endings = {word for word in endings if not word.isdigit()}  # Numbers have their own check.
        return [word for word in re.findall(r"\w+", text) if word in endings]

    def _omitted_probes(self, picture: StagePicture, judge: Judge) -> Iterator[str]:
        """Yield a fault if the drawn ping was followed by requests that the picture leaves out."""
        ping = picture.steps[0]
        if ping.meaning.kind != "unanswered ping":
            return
        prober, target, _ = ping.links[0]
        asked = {
            name
            for name in judge.hosts
            for each in self.wiretap.sent[prober, name]
            if isinstance(each.body, PingReq) and (each.at, each.body.target) == (ping.at, target)
        }
        named = {
            n for m in picture.caption.meanings if m.kind == "probe request" for n in m.targets
        }
        is_drawn = any(
            each.meaning.kind == "probe request" for each in marks_of(picture.brief_steps)
        )
        if asked != named or bool(asked) != is_drawn:
            yield f"{prober} asked {sorted(asked)} to ping {target}, but the picture has {sorted(named)}"

    def _card_faults(self, picture: StagePicture) -> Iterator[str]:
        snapshot = picture.snapshot
        if snapshot is None:
            return
        period = snapshot.at - REPORT_US, snapshot.at + 2 * REPORT_US
        for name, copy in snapshot_copies(snapshot, self.wiretap.key.decode()).nodes.items():
            if copy.values and not copy.last_known:
                self.judged["card"] += 1
                stored = self.wiretap.states(name, "values", *period)
                if not any(are_names_of(copy.values, values) for values in stored):
                    yield f"false card of {name}: {copy.values}"


def _merge_meanings(copy: NodeCopy, notes: Sequence[str]) -> Iterator[Meaning]:
    """Yield what a card's notes state about a counter or a last-write-wins register."""
    for note in notes:
        for amount, writer in _SUBTOTAL.findall(note):
            count = int(amount.replace(" ", ""))
            yield Meaning("subtotal", (copy.node,), about=writer, count=count)
    if copy.kind == "lww" and not copy.dropped and notes[0].startswith("lost "):
        yield Meaning("lost merge", (copy.node,), values=(notes[0].removeprefix("lost "),))


def _unrelated_changes(picture: StagePicture, *, is_typed: bool) -> Iterator[str]:
    """Yield a fault for each arrow whose badge shows a value that the arrow didn't carry."""
    for step in (*picture.steps, *picture.brief_steps):
        change = step.remark.meaning if step.remark is not None else None
        if change is None or change.kind != "value changed" or step.meaning is None:
            continue
        if is_typed and change.before:
            continue  # The badge has the merge of the arrow's value with the earlier one.
        if step.meaning.values and set(step.meaning.values).isdisjoint(change.values):
            yield f"the arrow {step.labels[0]!r} has the badge {step.remark.labels[0]!r}"
