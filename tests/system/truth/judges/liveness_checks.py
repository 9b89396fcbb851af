"""Judges every sentence about running nodes while the observer's machine is overloaded.

The check reads the texts themselves, because a sentence can say more than its `Meaning`. A sentence
that says "running" and has no rule here is a fault.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from functools import reduce
from random import Random
from typing import Final, Literal

from msgspec.structs import replace

from cluster.analysis.incidents.observed.cluster import RECENT_US
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.observe.health.findings import health_findings
from cluster.observe.view.model import LAB
from cluster.values.members import NodeId
from tests.system.truth.judges.picture_judge import Judge
from tests.system.truth.runs.run import REPORT_US
from tests.system.truth.runs.schedules import Schedule
from tests.system.truth.runs.wiretap import WiretappedRun
from tui.explain.caption import explain_moment
from tui.explain.followed import followed_copies
from tui.explain.meaning import Meaning
from tui.explain.pictured_story import pictured_story
from tui.scene import Scene
from tui.tabs.registry import paint_screen

Observer = Literal["demo", "inspect", "inspect of the demo"]
"""Only the demo receives the launcher's reports about the processes."""
LATE_MAX_US: Final = 10 * SECOND
_OVERLOAD_S: Final = 6
"""Seconds after which other nodes are late."""
_SCREENS: Final = ("overview", "recovery", "ring")
_NODES: Final = r"(?P<nodes>\bn\d+(?:(?:, | and )n\d+)*)"
_NO_STATEMENT: Final = re.compile(
    r"(recovery|failover|rooms?) (is|are) running|keeps running|[Aa] running (node|peer|suspect)"
    r"|[Rr]unning (nodes|peers)|[Ee]very running node|process is running|that the nodes are running"
    r"|[Oo]nce n\d+ is back"
    r"|─ running ─"  # The title of a recovery stage.
)


class OverloadedRun(WiretappedRun):
    """A run in which some or all reports are up to ten seconds late, and some polls time out."""

    def __init__(self, schedule: Schedule, observer: Observer = "demo") -> None:
        self.observer = observer
        self.hidden: Callable[[Fact], bool] = lambda _fact: False
        """Selects further facts that the observer doesn't receive."""
        self.judged: Counter[str] = Counter()
        """Number of sentences that each rule has judged."""
        super().__init__(schedule)

    def observed(self, fact: Fact) -> Fact | None:
        is_unknown = fact.node == LAB and self.observer != "demo"
        return None if is_unknown or self.hidden(fact) else fact

    @property
    def scene(self) -> Scene:
        scene = replace(super().scene, faults="all" if self.observer == "demo" else "none")
        if self.observer == "inspect of the demo":
            return replace(scene, view=replace(scene.view, launcher="demo"))
        return scene

    def false_sentences_under_load(self) -> list[str]:
        """Play the schedule with random delays, and return the false sentences."""
        rng, found = Random(f"overload {self.world.seed}"), dict[str, None]()
        for second, _ in enumerate(self.scenes(SECOND)):
            found |= dict.fromkeys(self.false_sentences())
            if second % _OVERLOAD_S == 0:
                late = {name: rng.randint(SECOND, LATE_MAX_US) for name in self._draw_nodes(rng)}
                self.delivery.overload(late, self._draw_nodes(rng))
        return list(found)

    def _draw_nodes(self, rng: Random) -> list[NodeId]:
        names = list(self.world.hosts)
        return rng.sample(names, rng.choice((0, 1, 2, len(names) - 1, len(names))))

    def false_sentences(self) -> Iterator[str]:
        for text in dict.fromkeys(texts_of(self.scene)):
            rest = _NO_STATEMENT.sub("", text)
            for pattern, rule in _RULES.items():
                for match in re.finditer(pattern, rest):
                    self.judged[rule.__name__] += 1
                    if not rule(self, match):
                        yield f"false: {match[0]!r} in {text!r}"
            if re.search(r"\brunning\b", reduce(_without, _RULES, rest)):
                yield f"no rule can judge: {text}"

    def _judge(self, span_us: int) -> Judge:
        return Judge(self.wiretap, self.now - span_us, self.now)

    def _has_stopped(self, name: NodeId) -> bool:
        """The demo knows at once. Other observers can see a restart as late as any report."""
        span_us = REPORT_US + (0 if self.observer == "demo" else LATE_MAX_US)
        return not all(self._judge(span_us).states(name, "running"))

    def _is_running(self, name: NodeId) -> bool:
        """Other observers than the demo trust a report, their own or a peer's, for a while."""
        span_us = REPORT_US + (0 if self.observer == "demo" else 2 * RECENT_US)
        return any(self._judge(span_us).states(name, "running"))

    def are_stopped(self, match: re.Match) -> bool:
        return all(map(self._has_stopped, _names_in(match)))

    def are_running(self, match: re.Match) -> bool:
        return all(map(self._is_running, _names_in(match)))

    def all_are_stopped(self, _: re.Match) -> bool:
        return all(map(self._has_stopped, self.world.hosts))

    def others_are_running(self, match: re.Match) -> bool:
        others = self.view.nodes.keys() - _names_in(match)
        return all(self._is_running(name) or self.view.nodes[name].departed for name in others)

    def master_is_stopped(self, _: re.Match) -> bool:
        return self._has_stopped(NodeId("n1"))

    def some_node_is_absent(self, _: re.Match) -> bool:
        judge = self._judge(LATE_MAX_US + REPORT_US)
        return any(judge.absent(Meaning("absent", (name,))) for name in self.world.hosts)

    def so_many_are_stopped(self, match: re.Match) -> bool:
        return sum(map(self._has_stopped, self.world.hosts)) >= int(match["count"])

    def so_many_are_running(self, match: re.Match) -> bool:
        return sum(map(self._is_running, self.world.hosts)) >= int(match["count"])

    def only_so_many_are_running(self, match: re.Match) -> bool:
        stopped = sum(map(self._has_stopped, self.world.hosts))
        return self.so_many_are_running(match) and int(match["count"]) + stopped >= int(
            match["total"]
        )


def _without(text: str, pattern: str) -> str:
    return re.sub(pattern, "", text)


def _names_in(match: re.Match) -> list[NodeId]:
    return re.findall(r"n\d+", match["nodes"])


_RULES: Final[dict[str, Callable[[OverloadedRun, re.Match], bool]]] = {
    r"[Nn]o node is (running|left)": OverloadedRun.all_are_stopped,
    r"The master isn't running": OverloadedRun.master_is_stopped,
    r"(?P<count>\d+)( of |/)(?P<total>\d+) running": OverloadedRun.only_so_many_are_running,
    r"(?P<count>(?<=at least )\d+|\d+(?=\+))\+? running": OverloadedRun.so_many_are_running,
    r"rooms? ha(s|ve) been down": OverloadedRun.some_node_is_absent,
    r"(?P<count>\d+) nodes are down": OverloadedRun.so_many_are_stopped,
    rf"Only {_NODES} ha.*, and (it|they) (is|are)(n't running| down| paused)": OverloadedRun.are_stopped,
    rf"{_NODES} ha(s|ve) (stopped|exited)(?! responding)": OverloadedRun.are_stopped,
    rf"{_NODES} (is|are|has been) (still )?(down|paused)": OverloadedRun.are_stopped,
    rf"{_NODES},? (is|are) (running|back|rejoining|responding again)": OverloadedRun.are_running,
    rf"{_NODES} [\w ]+, and the other nodes keep running": OverloadedRun.others_are_running,
}  # fmt: skip


def texts_of(scene: Scene) -> Iterator[str]:
    """Yield the captions and findings in full, and the lines of the screens that have sentences."""
    copies = followed_copies(scene)
    captions = pictured_story(scene, copies).caption, explain_moment(scene.view, scene.now, copies)
    for caption in filter(None, captions):
        yield from (sentence for wording in caption.wordings for sentence in wording)
    yield copies.caption.text
    for finding in health_findings(scene.view, scene.now):
        yield from (finding.impact, finding.cause, finding.summary, finding.short)
    for screen in _SCREENS:
        yield from paint_screen(screen, scene, 120, 36).lines()
