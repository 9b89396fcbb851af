"""`sim --record FILE.rec`: a simulated world as a recording, with faults at the moments that were asked for.

It is played as fast as it goes, and no dashboard is opened. The same words make the same recording.
"""

from __future__ import annotations

import argparse
import re
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from tui.cli.argument_types import seconds
from tui.cli.errors import FINE, NOT_FINE, WRONG_CALL, CommandError
from tui.cli.output import say, warn

if TYPE_CHECKING:
    from cluster.sim.watch import ManualFault, Setup, WatchAnswer, WatchSession
    from tui.recording.writer import Recorder

SLICE_US: Final = 50_000
"""Folded and written together."""
WITHIN_US: Final = 3_600_000_000
"""Real time for a slice: one that ended early on a busy machine would make another file of the same words."""


class PlannedFault(NamedTuple):
    """A fault as it was asked for, and when: microseconds since the world began."""

    at_us: int
    text: str


def planned_faults(asked: list[list[str]] | None, lasting_us: int) -> list[PlannedFault]:
    """Of `--do 5 kill n3`, with or without quotes, in the order of time. Raises CommandError."""
    planned: list[PlannedFault] = []
    for words in asked or []:
        moment, _, text = " ".join(words).strip().partition(" ")
        try:
            at_us = 0 if re.fullmatch(r"0+s?", moment) else round(seconds(moment) * 1e6)
        except argparse.ArgumentTypeError:
            why = f"--do {moment} {text}".rstrip()
            raise CommandError(
                f"{why}: first says when, as in --do 5 kill n3", WRONG_CALL
            ) from None
        if at_us >= lasting_us:
            why = f"--do {moment} {text}: the world ends after {lasting_us / 1e6:g} s (--for)"
            raise CommandError(why, WRONG_CALL)
        planned.append(PlannedFault(at_us, text))
    return sorted(planned, key=lambda each: each.at_us)


def record_world(
    setup: Setup, path: Path, lasting_us: int, planned: list[PlannedFault], prog: str
) -> int:
    """Play the world and write what it says. What was done to it is said, with its moment."""
    from cluster.sim.watch import WatchSession as Session
    from cluster.sim.world import START
    from tui.cli.live_text import disk_refused, progress
    from tui.recording.writer import Recorder as Writing

    faults = [(each, _meant(each, setup, planned)) for each in planned]
    if path.exists():
        raise CommandError(f"{path} is there already: choose another name", WRONG_CALL)
    session = Session(setup)
    try:
        recorder = Writing(path, "sim", START, "sim")
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror or error}", NOT_FINE) from None
    try:
        with recorder:
            world = _RecordedWorld(session, recorder, START, START + lasting_us)
            for each, fault in faults:
                world.play(START + each.at_us)
                world.hurt(each, fault)
            world.play(START + lasting_us)
    except OSError as error:
        raise disk_refused(path, recorder, error, prog) from None
    except KeyboardInterrupt:
        if recorder.written:
            said = progress(recorder, recorder.view.at)
            say(f"{path}: {said}; stopped before its end")
        elif recorder.standing == "":
            path.unlink(missing_ok=True)
        raise
    say(f"{path}: {progress(recorder, world.now)}, seed {setup.seed}")
    lasts = min(20, lasting_us // 1_000_000)
    named = shlex.quote(str(path))
    page = shlex.quote(str(path.with_suffix(".html")))
    say(f"{prog} replay {named} shows it, with --export {page} --for {lasts} it becomes a page")
    return FINE


def _meant(each: PlannedFault, setup: Setup, planned: list[PlannedFault]) -> ManualFault:
    """The fault that the dashboard's `:` line understands. Raises CommandError."""
    from cluster.faults import ORDERS
    from cluster.membership.members import NodeId
    from cluster.sim.faults import node_names
    from cluster.sim.watch import ManualFault as Fault
    from tui.commands import InjectFault, NotUnderstoodError, PressKey, understand
    from tui.view.model import ClusterView, NodeView

    added = sum(other.text.strip() == "add" for other in planned if other.at_us <= each.at_us)
    names = [NodeId(name) for name in node_names(setup.nodes + added)]
    view = ClusterView(nodes={name: NodeView(name) for name in names})
    try:
        match understand(each.text, view):
            case InjectFault(order, nodes, amount):
                amounts = [str(amount)] if order in ("lose", "slow") else []
                return Fault(order, ",".join([*nodes, *amounts]))
            case PressKey(action) if action in ORDERS:
                return Fault(ORDERS[action])
            case _:
                why = "that does nothing to a cluster"
    except NotUnderstoodError as error:
        why = str(error)
    raise CommandError(f"--do {each.at_us / 1e6:g} {each.text}: {why}", WRONG_CALL)


class _RecordedWorld:
    def __init__(self, session: WatchSession, recorder: Recorder, begin: int, end: int) -> None:
        from tui.cli.progress import ProgressBar

        self.now = begin
        """World time."""
        self._session = session
        self._recorder = recorder
        self._begin, self._end = begin, end
        self._bar = ProgressBar("s")

    def play(self, until: int) -> None:
        from cluster.sim.watch import Play

        try:
            while self.now < until:
                self._hear(self._session.answer(Play(min(until, self.now + SLICE_US), WITHIN_US)))
                done, whole = self.now - self._begin, self._end - self._begin
                self._bar.show(done // 1_000_000, max(1, whole // 1_000_000), "")
        finally:
            self._bar.clear()

    def hurt(self, planned: PlannedFault, fault: ManualFault) -> None:
        answer = self._session.answer(fault)
        self._hear(answer)
        if answer.refused:
            warn(f"{planned.at_us / 1e6:g} s  {planned.text}: {answer.refused}")
        else:
            say(f"{planned.at_us / 1e6:g} s  {answer.said}")

    def _hear(self, answer: WatchAnswer) -> None:
        self.now = answer.now
        self._recorder.observe(answer.facts, answer.now)
