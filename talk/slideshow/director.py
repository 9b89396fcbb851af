"""The state machine that tracks the current slide, its revealed steps and the progress of its cues.

The inputs are key presses, finished actions and clock ticks. The outputs are commands (`SlideshowCommand`) to
prepare a cluster, perform an action or switch to the recording. The director does no I/O and
evaluates conditions through `TimeAndState.met`, so the same deck runs on real processes, in virtual
time and from a recording, and tests can use random decks and keys.

A key press never shortens or overtakes a running cue, because later actions and claims depend on its
waits and sleeps. Only going to another slide abandons a cue. `talk.slideshow.seeking` speeds up the clock
instead, where that is possible.

On stage, `talk.slideshow.navigation` shows earlier slides without moving the director. If the director
itself returns to a slide, the cues wait for a key press, so that no fault is repeated automatically.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from math import ceil
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND
from talk.deck.grammar.conditions import parse_node_number
from talk.deck.model import (
    Act,
    ClusterSpec,
    Cue,
    Deck,
    Diagram,
    Freeze,
    Hold,
    Predicate,
    Say,
    Show,
    Sleep,
    Slide,
    Step,
    Wait,
    is_in_main_sequence,
)
from talk.deck.versions import has_same_demo, matching_slide_index
from talk.slideshow.claims import END, describe_predicate, rename_predicate_nodes
from talk.slideshow.wait_text import describe_wait

# --- inputs and commands ---------------------------------------------------------------------------

CueState = Literal["pending", "running", "waiting", "holding", "late", "done", "failed"]
OVER: Final[frozenset[CueState]] = frozenset({"done", "failed"})


class TimeAndState(Struct, frozen=True):
    """The current time and cluster state, as passed to `DeckRunner` with each event."""

    now: int
    """The cluster's current time, in microseconds."""
    met: Callable[[Predicate], bool | None]
    """Callback that returns whether a condition is true, or None if that isn't known yet."""
    slowdown: float = 1.0
    """The measured slowdown factor of this machine, at least 1."""
    paused_at: str | None = None
    """The action before which a recording is paused. Empty at the end of the slide's recording, and
    None while the clock is running.
    """

    def is_replay_waiting_for(self, run: CueProgress) -> bool:
        """Return whether a recording is paused until this cue (a slide's script) performs its next
        action.

        The caller uses this to end a `sleep` step early. During playback, a sleep can start
        slightly later than it did in the rehearsal, so the recording can reach the next action
        before the sleep is over.
        """
        if not self.paused_at:
            return self.paused_at is not None
        ahead = next((step for step in run.cue.steps[run.at :] if isinstance(step, Act)), None)
        return ahead is not None and ahead.command_text == self.paused_at


class PrepareCluster(Struct, frozen=True, tag="prepare"):
    """A command to prepare the cluster for a slide. The caller reports the result with
    `DeckRunner.on_cluster_prepared`.
    """

    need: ClusterSpec
    fresh: bool
    """Whether to start a new cluster. Otherwise, the running cluster is reused if its faults can be
    undone.
    """
    slide: int = 0
    """Number of the slide that needs the cluster."""


class PerformAction(Struct, frozen=True, tag="perform"):
    """A command to perform an action on the cluster. The caller reports the result with
    `DeckRunner.on_action_result`.
    """

    run: int
    act: Act


class SlideEntered(Struct, frozen=True, tag="enter"):
    """A notification that a slide has started. The slide's claims are measured from this moment."""

    slide: int
    """Index of the slide in the deck."""


class FirstActionDone(Struct, frozen=True, tag="finish"):
    """A notification that the first action of a cue has finished. The deadlines of claims that
    refer to the cue start at this moment.
    """

    slide: int
    run: int
    alias: str


class SwitchToRecording(Struct, frozen=True, tag="fall back"):
    """A command to switch from the live cluster to the backup recording. The talk stays at the
    current slide and step.
    """

    slide: int
    reason: str


SlideshowCommand = (
    PrepareCluster | PerformAction | SlideEntered | FirstActionDone | SwitchToRecording
)


class CueProgress(Struct, frozen=True):
    """The progress of one cue on the current slide."""

    cue: Cue
    state: CueState = "pending"
    at: int = 0
    """Index of the current step."""
    began: int = 0
    step_began: int = 0
    ended: int = 0
    message: str = ""
    """The result or error message of the cue's last action."""
    late_by: int = 0
    """The longest time by which a wait exceeded its timeout, in microseconds."""

    @property
    def step(self) -> Step | None:
        return self.cue.steps[self.at] if self.at < len(self.cue.steps) else None

    @property
    def at_first_action(self) -> bool:
        """Whether the cue is at its first action on the cluster. A slide's claims are timed from
        that action.
        """
        before = self.cue.steps[: self.at]
        return isinstance(self.step, Act) and not any(isinstance(s, Act) for s in before)

    @property
    def has_ended(self) -> bool:
        """Whether the cue has finished or failed."""
        return self.state in OVER

    @property
    def has_only_display_steps_left(self) -> bool:
        """Whether the cue is paused for a key press and has only display changes left to make.

        Such a cue can no longer affect the cluster, so the checks for the end of the slide (`at
        end`) can already run.
        """
        left = self.cue.steps[self.at :]
        return self.state == "holding" and not any(isinstance(s, Act | Wait | Sleep) for s in left)

    @property
    def is_overdue_commentary(self) -> bool:
        """Whether the cue is overdue, and waits only in order to change the display.

        Its condition might be the effect of a later cue, which therefore must be able to start.
        """
        left = self.cue.steps[self.at + 1 :]
        only_displays = all(isinstance(step, Say | Show | Freeze) for step in left)
        return self.state == "late" and bool(left) and only_displays


HARMLESS: Final = frozenset({"play", "put", "audit", "beam"})
"""Actions after which the cluster can be reused without a reset."""
SKIP_HINT: Final = "Tab/F5 skips the slide"
AT_LAST_SLIDE: Final = "this is the last slide"
AT_FIRST_SLIDE: Final = "this is the first slide"
TOO_SOON: Final = f"nodes are starting; {SKIP_HINT}"
TIMEOUT_FACTOR: Final = 2
"""Multiple of a wait's timeout after which an unattended run fails the cue."""
TURN_MAX: Final = 64
"""Maximum number of consecutive display steps that a cue runs for one input."""


WaitReason = Literal["key", "cue", "cluster", "end"]
CueIndexesToRetry = list[int]


def _rename_step_nodes(step: Step, replacements: Mapping[str, str]) -> Step:
    """Return a copy of a step with its node names replaced according to `replacements`."""
    match step:
        case Act(args=args):
            named = (
                ",".join(replacements.get(name, name) for name in arg.split(",")) for arg in args
            )
            return replace(step, args=tuple(named))
        case Wait(predicate=predicate):
            return replace(step, predicate=rename_predicate_nodes(predicate, replacements))
        case _:
            return step


def _seconds_left(duration_us: int) -> str:
    return f"watching the nodes for {max(1, ceil(duration_us / SECOND))} s more"


class DeckRunner:
    """The state machine that moves through a deck's slides and runs their cues."""

    def __init__(self, deck: Deck, *, unattended: bool = False) -> None:
        self.deck = deck
        self.alone = unattended
        """Whether the run is unattended, so that an overdue wait eventually fails."""
        self.place = -1
        self.step = 0
        """Number of pauses that have been passed on the current slide."""
        self.runs: list[CueProgress] = []
        self.caption = ""
        self.live: Diagram | None = None
        self.frozen = False
        self.preparing = False
        self.need: ClusterSpec | None = None
        """The requirement that the cluster was last prepared for."""
        self.dirty = False
        """Whether an action has changed the cluster since it was prepared."""
        self.entered = 0
        """Time at which the current slide was entered, on the cluster's clock."""
        self.notice = ""
        """A message for the presenter, such as an error or the reason why a key had no effect."""
        self.prepare_error = ""
        """The error from preparing the cluster, or an empty string."""
        self.visit = 0
        """Counter that increases whenever a slide is opened. It identifies results of earlier
        visits as stale.
        """
        self.every = False
        """Whether to issue `PrepareCluster` for every slide, which a recording needs in order to seek."""
        self.manual_changes = 0
        """Number of faults and requests that the user has sent to the cluster on this slide."""
        self.crashed_node: str | None = None
        """The node whose unexpected exit has stopped this slide."""
        self.has_replaced_cluster = False
        """Whether the user's changes have cost the cluster that this slide would have continued with."""
        self._is_cluster_spoiled = False
        """Whether the running cluster left the script on an earlier slide, which rules out its reuse."""
        self._revisited = False
        self._return_index: int | None = None
        """Index of the main-sequence slide to return to after a question or the appendix."""
        self.was_key_early = False
        """Whether the forward key was pressed during the step that is still running."""
        self._orders: list[SlideshowCommand] = []

    @property
    def slide(self) -> Slide:
        return self.deck.slides[max(0, self.place)]

    @property
    def last_main_slide_number(self) -> int:
        """The number of the last slide in the main sequence."""
        numbers = (slide.number for slide in self.deck.slides if is_in_main_sequence(slide))
        return max(numbers, default=len(self.deck.slides))

    @property
    def section_number(self) -> int:
        """The number of the current part of the talk, counted from 1, or 0 before the first part."""
        return sum(bool(slide.part) for slide in self.deck.slides[: self.place + 1])

    @property
    def next_slide(self) -> Slide | None:
        place = self._next_slide_index() if self.place >= 0 else 0
        return self.deck.slides[place] if place is not None else None

    @property
    def main_index(self) -> int:
        """The index of the current slide or, during a question, of the slide to return to."""
        if is_in_main_sequence(self.slide) or self._return_index is None:
            return self.place
        return self._return_index

    @property
    def previous_slide_index(self) -> int | None:
        if self.main_index != self.place:
            return self.main_index
        before = (i for i in range(self.place) if is_in_main_sequence(self.deck.slides[i]))
        return max(before, default=None)

    @property
    def has_more_steps(self) -> bool:
        """Whether the next key press would continue the current slide instead of leaving it."""
        return (
            self.step < self.slide.steps
            or self._first_cue_index_with_state("holding") is not None
            or self._next_keypress_cue_index() is not None
        )

    @property
    def is_finished(self) -> bool:
        """Whether the slide has reached the end of its last step. A playground has no result to await."""
        is_waiting = any(map(self._is_under_way, self.runs)) and not self.slide.is_playground
        return not (self.has_more_steps or self.preparing or is_waiting)

    @property
    def is_off_script(self) -> bool:
        """Whether the user or a crash has changed the cluster. Cues and claims then stand still."""
        return self.manual_changes > 0 or self.crashed_node is not None

    @property
    def restarts_on_key(self) -> bool:
        """Whether the next key press restarts the slide, because its script can't continue."""
        return self.is_off_script and not self.is_finished

    @property
    def key_presses(self) -> int:
        """The number of key presses on this slide that have led to the current step."""
        presses = self.step
        for run in self.runs:
            if run.state != "pending":
                presses += run.cue.trigger.kind == "key"
                presses += sum(isinstance(step, Hold) for step in run.cue.steps[: run.at])
        return presses

    @property
    def awaited_cue(self) -> CueProgress | None:
        """The cue that must finish or reach a `hold` before a key press can advance the talk."""
        if self.preparing or self.is_off_script or self.is_finished:
            return None
        if self.step < self.slide.steps or self._first_cue_index_with_state("holding") is not None:
            return None
        pending = self._next_keypress_cue_index()
        for run in filter(self._is_under_way, self.runs):
            is_independent = run.cue.trigger.kind in ("after", "at") or run.is_overdue_commentary
            if pending is None or not is_independent:
                return run
        return None

    def wait_notice(self, now: int) -> str:
        """Say what the slide waits for, if a key press came too early or the wait is overdue."""
        run = self.awaited_cue
        if run is None or not (self.was_key_early or run.state == "late"):
            return ""
        if self.prepare_error and self.deck.cluster_spec(self.place) is not None:
            return f"{self.prepare_error}; {SKIP_HINT}"
        step = run.step
        if run.state == "pending":
            awaited = _seconds_left(self.entered + run.cue.trigger.delay_us - now)
        elif isinstance(step, Sleep):
            awaited = _seconds_left(run.step_began + step.us - now)
        else:
            awaited = describe_wait(step)
        return f"{awaited}; {SKIP_HINT}"

    @property
    def next_automatic_actions(self) -> list[Act]:
        """The actions that are running, or with which a cue is about to start on entering."""
        return [
            run.step
            for run in self.runs
            if isinstance(run.step, Act)
            and (
                run.state == "running"
                or (self._starts_automatically(run) and run.cue.trigger.kind == "enter")
            )
        ]

    @property
    def returns_to_talk_on_key(self) -> bool:
        """Whether the next key press ends the answer to a question, or the appendix."""
        return self.is_finished and self._next_slide_index() == self.main_index

    def preview(self, slide_index: int) -> DeckRunner:
        """Return a separate director that shows all the text of a slide, and has no cues to run."""
        other = DeckRunner(self.deck)
        other.place = slide_index
        other.step = other.slide.steps
        other.live = next(iter(other.slide.diagrams), None)
        return other

    @property
    def overdue_step_warning(self) -> str:
        """A warning about the first scripted step that has waited too long for its condition. It is
        empty if no step is overdue.
        """
        for run in self.runs:
            if run.state == "late" and isinstance(run.step, Wait) and not self.is_off_script:
                timeout_s = run.step.within_us / 1e6
                condition = describe_predicate(run.step.predicate)
                return f"Still waiting after the {timeout_s:g} s limit ({condition})."
        return ""

    @property
    def is_revisit(self) -> bool:
        """Whether the presenter has navigated back to this slide. In that case, the slide's scripts
        start only on a key press.
        """
        return self._revisited

    def wait_reason(self) -> WaitReason:
        """Return what the talk is waiting for: a key press, a running script (cue) or the cluster.

        A talk that has ended waits for nothing.
        """
        if self.preparing:
            return "cluster"
        if any(map(self._is_under_way, self.runs)):
            return "key" if self.is_off_script else "cue"
        if any(run.state == "holding" for run in self.runs) or self.step < self.slide.steps:
            return "key"
        if any(run.state == "pending" and run.cue.trigger.kind == "key" for run in self.runs):
            return "key"
        return "end" if self._next_slide_index() is None else "key"

    @property
    def awaited_key_name(self) -> str:
        """The name of the hold or cue that is waiting for a key press, or `END` after the last cue.
        Empty if the key press has no name or a cue is running.
        """
        if self.wait_reason() in ("cue", "cluster"):
            return ""
        for run in self.runs:
            if run.state == "holding" and isinstance(run.step, Hold):
                return run.step.alias
        if (pending := self._next_keypress_cue_index()) is not None:
            return self.runs[pending].cue.alias
        return END if all(run.has_ended for run in self.runs) else ""

    def _is_under_way(self, run: CueProgress) -> bool:
        """Return whether a cue will continue without a key press."""
        return run.state in ("running", "waiting", "late") or self._starts_automatically(run)

    def _starts_automatically(self, run: CueProgress) -> bool:
        """Return whether a pending cue will start automatically, on entry or after a delay."""
        automatic = run.cue.trigger.kind in ("enter", "after")
        return run.state == "pending" and automatic and not self._revisited

    # --- key presses -----------------------------------------------------------------------------

    def go_to_slide(
        self, slide_index: int, moment: TimeAndState, *, is_revisit: bool = False
    ) -> list[SlideshowCommand]:
        """Open the slide at index `slide_index`. If `is_revisit` is set, reveal all its text and make its cues
        wait for a key press.
        """
        if self.place >= 0 and is_in_main_sequence(self.slide):
            self._return_index = self.place
        elif self.dirty:
            self.need = None  # The faults of a question must not carry over into the talk.
        self._open_slide(slide_index, moment, is_revisit=is_revisit)
        return self._take_pending_commands()

    def restart_slide(
        self, moment: TimeAndState, slide_index: int | None = None
    ) -> list[SlideshowCommand]:
        """Restart a slide, by default the current one, on a new cluster."""
        self._open_slide(
            self.place if slide_index is None else slide_index, moment, new_cluster=True
        )
        return self._take_pending_commands()

    def restart_on_cluster(self, moment: TimeAndState, spec: ClusterSpec) -> list[SlideshowCommand]:
        """Restart a playground on the user's cluster instead of the deck's. Its cues use n1 in place
        of a node that this cluster lacks.
        """
        assert self.slide.need is not None
        lacking = range(spec.nodes + 1, self.slide.need.nodes + 1)
        self._open_slide(self.place, moment, new_cluster=True, chosen_spec=spec)
        self._rename_pending_nodes({f"n{number}": "n1" for number in lacking})
        return self._take_pending_commands()

    def replace_deck(
        self, deck: Deck, slide_index: int, moment: TimeAndState
    ) -> list[SlideshowCommand]:
        """Switch to an edited deck, and continue on the slide at index `slide_index`.

        If the edit changed the slide's live demo, the slide restarts, but text that was already
        revealed stays visible. Otherwise, the slide's cues keep running.
        """
        old, step = self.slide, self.step
        if self._return_index is not None:
            self._return_index = matching_slide_index(self.deck, self._return_index, deck)
        self.deck, self.place = deck, slide_index
        if not has_same_demo(old, self.slide):
            self._open_slide(
                slide_index, moment, new_cluster=self.dirty and not self.slide.is_static
            )
        self.step = self.slide.steps if step == old.steps else min(step, self.slide.steps)
        return self._take_pending_commands()

    def step_forward(self, moment: TimeAndState) -> list[SlideshowCommand]:
        """Advance the talk by one step. Unless a cue is awaited, do the first of these that is possible:

        - Resume a script (cue) that is waiting for a key press.
        - Reveal more text.
        - Start the next script.
        - Open the next slide.
        """
        self._step_forward(moment)
        return self._take_pending_commands()

    def step_backward(self, moment: TimeAndState) -> list[SlideshowCommand]:
        """Hide the last revealed step, or return to the previous slide if there is none."""
        self.notice = ""
        if self.step > 0:
            self.step -= 1
        elif (previous := self.previous_slide_index) is not None:
            self._open_slide(previous, moment, is_revisit=True)
        else:
            self.notice = AT_FIRST_SLIDE
        return self._take_pending_commands()

    def _step_forward(self, moment: TimeAndState) -> None:
        self.notice = ""
        if self.place < 0:
            self._open_slide(0, moment)
            return
        if self.preparing and not (self.slide.is_static and self.step < self.slide.steps):
            self.notice = TOO_SOON
            return
        holding = self._first_cue_index_with_state("holding")
        if self.restarts_on_key:
            self._open_slide(self.place, moment, new_cluster=True)
        elif (awaited := self.awaited_cue) and not self._did_rehearsal_move_on(awaited, moment):
            self.was_key_early = True
        elif holding is not None:
            self._advance_cue(holding, moment)
        elif self.step < self.slide.steps:
            self.step += 1
        elif (pending := self._next_keypress_cue_index()) is not None:
            self._start_cue(pending, moment)
        elif (following := self._next_slide_index()) is not None:
            returns = following == self._return_index and not is_in_main_sequence(self.slide)
            self._open_slide(following, moment, is_revisit=returns)
        else:
            self.notice = AT_LAST_SLIDE

    def _did_rehearsal_move_on(self, awaited: CueProgress, moment: TimeAndState) -> bool:
        """Return whether a recording has paused for the next cue, so that `awaited` can't finish first."""
        pending, step = self._next_keypress_cue_index(), awaited.step
        if pending is None or awaited.state == "pending" or not isinstance(step, Wait):
            return False
        is_unmet = not step.predicate.beam and not moment.met(step.predicate)
        return is_unmet and moment.is_replay_waiting_for(self.runs[pending])

    def _next_slide_index(self) -> int | None:
        """Return the index of the next slide, or None at the end.

        A slide that answers an audience question leads to the next slide for the same question, if
        there is one. Likewise, an appendix slide leads to the next appendix slide.
        """
        here = self.deck.slides[self.place]
        for place in range(self.place + 1, len(self.deck.slides)):
            slide = self.deck.slides[place]
            if slide.skipped:
                continue
            if is_in_main_sequence(slide) or (here.appendix and slide.appendix):
                return place
            if here.question and slide.question == here.question:
                return place
        return None if is_in_main_sequence(here) else self._return_index

    # --- letting the audience choose a node -----------------------------------------------------------

    @property
    def next_action_node(self) -> str:
        """The node that the next key press will act on, if the audience may choose another one."""
        if (
            self.preparing
            or self.is_off_script
            or self.step < self.slide.steps
            or self._first_cue_index_with_state("holding") is not None
        ):
            return ""
        number = self._next_keypress_cue_index()
        if number is None or self.deck.node_choice not in ("", self.runs[number].cue.alias):
            return ""
        acts = (step for step in self.runs[number].cue.steps if isinstance(step, Act))
        return next(
            (act.args[0] for act in acts if act.args and parse_node_number(act.args[0])), ""
        )

    def set_target_node(self, node: str) -> None:
        """Make the slide's pending scripts (cues) act on `node` instead of their current target.

        The two names are swapped. For example, redirecting from n4 to n2 also turns each n2 into
        n4.
        """
        self._rename_pending_nodes({self.next_action_node: node, node: self.next_action_node})

    def _rename_pending_nodes(self, replacements: Mapping[str, str]) -> None:
        for index, run in enumerate(self.runs):
            if run.state == "pending":
                steps = tuple(_rename_step_nodes(step, replacements) for step in run.cue.steps)
                self.runs[index] = replace(run, cue=replace(run.cue, steps=steps))

    # --- switching backends -------------------------------------------------------------------------

    def on_backend_switched(self, now: int) -> CueIndexesToRetry:
        """Continue the talk on another backend, such as a recording, without changing the slide or
        step.

        `now` is the new backend's current time. Commands that were sent to the previous backend
        become stale. Return the indexes of the cues whose action must be repeated.
        """
        self.visit += 1
        self.preparing = self.was_key_early = False
        self.prepare_error = self.notice = ""
        self.entered = now
        for number, run in enumerate(self.runs):
            if run.state != "pending" and not run.has_ended:
                state = "waiting" if run.state == "late" else run.state
                self.runs[number] = replace(run, state=state, began=now, step_began=now)
        return [
            number
            for number, run in enumerate(self.runs)
            if run.state == "running" and isinstance(run.step, Act)
        ]

    # --- events ----------------------------------------------------------------------------------

    def on_cluster_prepared(self, moment: TimeAndState, error: str = "") -> list[SlideshowCommand]:
        """Handle the end of cluster preparation. `error` is the error message if it failed."""
        self.preparing = self._is_cluster_spoiled = False
        self.prepare_error = self.notice = error
        if error:
            self.need = None
            self._orders.append(SwitchToRecording(self.place, error))
        self._enter_slide(moment)
        return self._take_pending_commands()

    def on_action_result(
        self, cue_index: int, moment: TimeAndState, message: str, *, succeeded: bool = True
    ) -> list[SlideshowCommand]:
        """Handle the result of a cue's action. `message` describes the result, and `succeeded` is false if
        the action failed.
        """
        # Ignore a result that belongs to an earlier slide.
        if cue_index < len(self.runs) and self.runs[cue_index].state == "running":
            self.runs[cue_index] = replace(self.runs[cue_index], message=message)
            if not succeeded:
                self.notice = message
                self._end_cue(cue_index, "failed", moment)
            else:
                self._advance_cue(cue_index, moment)
        return self._take_pending_commands()

    def on_node_crashed(self, node: str) -> list[SlideshowCommand]:
        """Stop the slide, whose captions and waits assume that the node is running."""
        self.crashed_node, self.notice = node, ""
        steps_left = (step for run in self.runs for step in run.cue.steps[run.at :])
        if any(isinstance(step, Wait) and step.fallback for step in steps_left):
            self._orders.append(SwitchToRecording(self.place, f"{node} exited unexpectedly"))
        return self._take_pending_commands()

    def on_resumed(self, suspended_us: int) -> None:
        """Stop counting the time for which the talk was suspended toward any delay or timeout."""
        self.entered += suspended_us
        self.runs = [replace(run, step_began=run.step_began + suspended_us) for run in self.runs]

    def tick(self, moment: TimeAndState) -> list[SlideshowCommand]:
        if not (self.preparing or self.is_off_script):
            for number, run in enumerate(self.runs):
                if run.state == "pending" and self._is_triggered(run.cue, moment):
                    self._start_cue(number, moment)
            for number in range(len(self.runs)):
                self._poll_cue(number, moment)
        return self._take_pending_commands()

    def _is_triggered(self, cue: Cue, moment: TimeAndState) -> bool:
        if self._revisited:
            return False
        match cue.trigger.kind:
            case "enter":
                return True
            case "after":
                return moment.now - self.entered >= cue.trigger.delay_us
            case "at":
                predicate = cue.trigger.predicate
                return predicate is not None and moment.met(predicate) is True
            case "key":
                return False

    def _poll_cue(self, cue_index: int, moment: TimeAndState) -> None:
        """Check whether a waiting script (cue) can continue.

        The cue continues if its condition is now true or its sleep has ended. This method also
        handles a wait that has timed out.
        """
        run = self.runs[cue_index]
        if run.state not in ("waiting", "late"):
            return
        waited = moment.now - run.step_began
        match run.step:
            case Sleep(us=us):
                if waited >= us or self._has_replay_ended_sleep(cue_index, moment):
                    self._advance_cue(cue_index, moment)
            case Wait() as wait:
                allowed = round(wait.within_us * moment.slowdown)
                reason = f"timed out waiting for {wait.predicate.text}"
                if moment.met(wait.predicate) is True:
                    self.runs[cue_index] = replace(run, late_by=max(run.late_by, waited - allowed))
                    self._advance_cue(cue_index, moment)
                elif waited > allowed and run.state == "waiting":
                    self.runs[cue_index] = replace(run, state="late", late_by=waited - allowed)
                    if wait.fallback and not self.alone:
                        self._orders.append(SwitchToRecording(self.place, reason))
                elif self.alone and waited > TIMEOUT_FACTOR * allowed:
                    self.runs[cue_index] = replace(run, message=reason)
                    self._end_cue(cue_index, "failed", moment)
            case Say() | Show() | Freeze() | Hold() | Act() | None:
                self._run_cue_steps(
                    cue_index, moment
                )  # Resume a cue that reached `TURN_MAX` steps.

    def _has_replay_ended_sleep(self, cue_index: int, moment: TimeAndState) -> bool:
        """Return whether a recording is paused, and no other cue will resume it without a key press."""
        if moment.is_replay_waiting_for(self.runs[cue_index]):
            return True
        others = (run for index, run in enumerate(self.runs) if index != cue_index)
        return moment.paused_at is not None and not any(map(self._is_under_way, others))

    # --- slides ----------------------------------------------------------------------------------

    def _open_slide(
        self,
        slide_index: int,
        moment: TimeAndState,
        *,
        is_revisit: bool = False,
        new_cluster: bool = False,
        chosen_spec: ClusterSpec | None = None,
    ) -> None:
        earlier_spec = self.deck.cluster_spec(self.place)
        self.place = max(0, min(slide_index, len(self.deck.slides) - 1))
        slide = self.slide
        self.step = slide.steps if is_revisit else 0
        self._revisited = is_revisit
        self.runs = [CueProgress(cue) for cue in slide.cues]
        self.caption = ""
        self.frozen = False
        self.live = slide.diagrams[0] if slide.diagrams else None
        self.was_key_early = False
        self.visit += 1
        was_changed = self.has_replaced_cluster or self.manual_changes > 0
        need = chosen_spec or self.deck.cluster_spec(self.place)
        self.has_replaced_cluster = was_changed and slide.need is None and need is earlier_spec
        if self.is_off_script:
            self.manual_changes, self.need, self._is_cluster_spoiled = 0, None, True
            self.crashed_node = None
        if need is not None and slide.need is None and not new_cluster and slide.is_static:
            # A static slide keeps the running cluster. If there is none, prepare the next one in
            # advance.
            need = self.deck.next_cluster_spec(self.place) if self.need is None else None
        if need is None and self.every:
            need = ClusterSpec()
        if need is not None:
            matches = self.need is not None and self.need.matches(need)
            # A modified cluster is reset only if this slide declares a requirement or is revisited.
            needs_reset = self.dirty and (is_revisit or slide.need is not None)
            restart = new_cluster or (need.fresh and slide.need is not None)
            if not matches or needs_reset or restart or self.every:
                self.preparing = True
                self.need, self.dirty = need, False
                fresh = restart or self._is_cluster_spoiled
                self._orders.append(PrepareCluster(need, fresh, slide.number))
        # If a cluster is being prepared, the slide is entered when that finishes.
        if not self.preparing:
            self._enter_slide(moment)

    def _enter_slide(self, moment: TimeAndState) -> None:
        """Record that the current slide has started.

        The slide's scripts (cues) don't start until the next tick, so that they don't react to
        events from the previous slide.
        """
        self.entered = moment.now
        self._orders.append(SlideEntered(self.place))

    # --- cues ------------------------------------------------------------------------------------

    def _start_cue(self, cue_index: int, moment: TimeAndState) -> None:
        self.runs[cue_index] = run = replace(
            self.runs[cue_index], state="running", began=moment.now
        )
        if not any(isinstance(step, Act) for step in run.cue.steps):
            self._orders.append(FirstActionDone(self.place, cue_index, run.cue.alias))
        self._run_cue_steps(cue_index, moment)

    def _advance_cue(self, cue_index: int, moment: TimeAndState) -> None:
        run = self.runs[cue_index]
        self.runs[cue_index] = replace(run, at=run.at + 1, state="running")
        if run.at_first_action:
            self._orders.append(FirstActionDone(self.place, cue_index, run.cue.alias))
        self._run_cue_steps(cue_index, moment)

    def _run_cue_steps(self, cue_index: int, moment: TimeAndState) -> None:
        """Run a cue's steps until one has to wait or the cue ends."""
        for _ in range(TURN_MAX):
            run = self.runs[cue_index]
            self.runs[cue_index] = run = replace(run, step_began=moment.now)
            match run.step:
                case None:
                    self._end_cue(cue_index, "done", moment)
                    return
                case Act() as act:
                    self.dirty |= act.verb not in HARMLESS or act.is_put
                    self._orders.append(PerformAction(cue_index, act))
                    return
                case Wait() | Sleep():
                    self.runs[cue_index] = replace(run, state="waiting")
                    self._poll_cue(cue_index, moment)
                    return
                case Hold():
                    self.runs[cue_index] = replace(run, state="holding")
                    return
                case Say(text=text):
                    self.caption = text
                case Show(live=live):
                    self.live = live
                case Freeze(on=on):
                    self.frozen = on
            self.runs[cue_index] = replace(run, at=run.at + 1)
        # The remaining steps run at the next tick.
        self.runs[cue_index] = replace(self.runs[cue_index], state="waiting")

    def _end_cue(self, cue_index: int, state: CueState, moment: TimeAndState) -> None:
        self.runs[cue_index] = replace(self.runs[cue_index], state=state, ended=moment.now)

    def _first_cue_index_with_state(self, *states: CueState) -> int | None:
        return next((n for n, run in enumerate(self.runs) if run.state in states), None)

    def _next_keypress_cue_index(self) -> int | None:
        """Return the index of the script (cue) that the next key press will start, or None.

        Normally, only cues that are triggered by a key count. If the presenter has navigated back
        to the slide, every pending cue counts.
        """
        for number, run in enumerate(self.runs):
            if run.state == "pending" and (self._revisited or run.cue.trigger.kind == "key"):
                return number
        return None

    def _take_pending_commands(self) -> list[SlideshowCommand]:
        if self.awaited_cue is None:
            self.was_key_early = False
        orders, self._orders = self._orders, []
        return orders
