"""The director: a state machine for which slide is on, which words are shown, and how far each cue is. Pure.

Inputs are what happened: a key, an act done, a moment. Outputs are orders: prepare a cluster, perform an act, go on
from the recording. Whether a condition holds is asked through `StageMoment.met`; the director knows no cluster, no
clock and no terminal. On the way back cues wait for the key, so that no fault is done twice by itself.

So the same deck runs on processes, in virtual time and from a recording, and tests can feed it random decks and keys.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND
from talk.deck.grammar import is_node
from talk.deck.model import (
    Act,
    Cue,
    Deck,
    Freeze,
    Hold,
    Live,
    Need,
    Predicate,
    Say,
    Show,
    Sleep,
    Slide,
    Step,
    Wait,
)
from talk.stage.claims import aimed_at, awaited

# --- inputs and orders -----------------------------------------------------------------------------

State = Literal["pending", "running", "waiting", "holding", "late", "done", "failed", "skipped"]
OVER: Final[frozenset[State]] = frozenset({"done", "failed", "skipped"})


class StageMoment(Struct, frozen=True):
    """The stage at one moment, as the director sees it."""

    now: int
    """Microseconds, the cluster's clock."""
    met: Callable[[Predicate], bool | None]
    """Whether a condition holds now; None: it cannot be known yet."""
    stretch: float = 1.0
    """How many times longer things may take on this machine, as measured; at least 1."""
    stands: str | None = None
    """The act in front of which the clock stands until a cue asks for it: a recording's. Empty: it
    stands for good; None: it goes on."""

    def stands_for(self, run: CueRun) -> bool:
        """Whether the clock stands until this cue goes on. Played back, a cue may fall asleep a little
        later than at the rehearsal: when what it slept for is there, it has slept enough."""
        if not self.stands:
            return self.stands is not None
        ahead = next((step for step in run.cue.steps[run.at :] if isinstance(step, Act)), None)
        return ahead is not None and ahead.words == self.stands


class Prepare(Struct, frozen=True, tag="prepare"):
    """Make a cluster as the slide needs it. Answered by `Director.prepared`."""

    need: Need
    fresh: bool
    """A new one, whatever runs; else the one that runs will do if it can be mended."""
    slide: int = 0
    """The number of the slide that it is for."""


class Perform(Struct, frozen=True, tag="perform"):
    """Do something to the cluster. Answered by `Director.did`."""

    run: int
    act: Act


class Enter(Struct, frozen=True, tag="enter"):
    """A slide begins: its claims count from now."""

    slide: int
    """Place in the deck."""


class Finish(Struct, frozen=True, tag="finish"):
    """A cue's act has been done: claims and marks count from here."""

    slide: int
    run: int
    alias: str


class FallBack(Struct, frozen=True, tag="fall back"):
    """Go on from the recording, at this slide and step."""

    slide: int
    why: str


Order = Prepare | Perform | Enter | Finish | FallBack


class CueRun(Struct, frozen=True):
    """One cue of the slide that is on."""

    cue: Cue
    state: State = "pending"
    at: int = 0
    """Place among its steps."""
    began: int = 0
    step_began: int = 0
    ended: int = 0
    said: str = ""
    """What its last act did, or why it could not."""
    late_by: int = 0
    """How much longer than allowed its longest wait took, microseconds."""

    @property
    def step(self) -> Step | None:
        return self.cue.steps[self.at] if self.at < len(self.cue.steps) else None

    @property
    def names_it(self) -> bool:
        """Whether its step is what a cue is called by, its first act: claims count from there."""
        before = self.cue.steps[: self.at]
        return isinstance(self.step, Act) and not any(isinstance(s, Act) for s in before)

    @property
    def over(self) -> bool:
        """Whether nothing more will come of it."""
        return self.state in OVER

    @property
    def only_shows(self) -> bool:
        """Whether it is held and all that it still does is to show something: what counts at the end counts now."""
        left = self.cue.steps[self.at :]
        return self.state == "holding" and not any(isinstance(s, Act | Wait | Sleep) for s in left)


HARMLESS: Final = frozenset({"play", "put", "audit", "beam"})
"""Acts after which a cluster is still what it was."""
INSIST_US: Final = 30 * SECOND
"""A second key within this goes on although something is still awaited: as long as its sentence stands."""
INSISTED: Final = "once more goes on without waiting for this"
AT_LAST_SLIDE: Final = "this was the last slide"
AT_FIRST_SLIDE: Final = "this is the first slide"
TOO_SOON: Final = "not yet: the nodes are still starting"
GIVE_UP: Final = 2
"""Where nobody presses keys, a wait is given up after so many times its bound."""
TURN_MAX: Final = 64
"""Steps that one input may bring about: a deck cannot make the director spin."""


Waits = Literal["key", "cue", "cluster", "end"]


def _aimed(step: Step, swap: Mapping[str, str]) -> Step:
    """The same step, done to or waiting for other nodes."""
    match step:
        case Act(args=args):
            named = (",".join(swap.get(name, name) for name in arg.split(",")) for arg in args)
            return replace(step, args=tuple(named))
        case Wait(predicate=predicate):
            return replace(step, predicate=aimed_at(predicate, swap))
        case _:
            return step


class Director:
    def __init__(self, deck: Deck, *, alone: bool = False) -> None:
        self.deck = deck
        self.alone = alone
        """Nobody is there to press a key: what is late for too long is given up."""
        self.place = -1
        self.step = 0
        """How many pauses of the slide have been passed."""
        self.runs: list[CueRun] = []
        self.caption = ""
        self.live: Live | None = None
        self.frozen = False
        self.preparing = False
        self.need: Need | None = None
        """What the cluster was last made for."""
        self.dirty = False
        """Something was done to it since."""
        self.entered = 0
        """When the slide was entered, the cluster's clock."""
        self.notice = ""
        """Why the key did not go on, or what went wrong."""
        self.trouble = ""
        """Why there is no cluster, when there is none."""
        self.visit = 0
        """Counts up with each slide that is opened: what was begun for an earlier one is void."""
        self.every = False
        """Every slide is prepared for, also one that goes on with what runs: a recording is sought."""
        self._back = False
        self._left: int | None = None
        """The slide on the way that was left for a question or for the appendix."""
        self._insisted: int | None = None
        self._orders: list[Order] = []

    @property
    def slide(self) -> Slide:
        return self.deck.slides[max(0, self.place)]

    @property
    def total(self) -> int:
        """The number of the last slide on the way."""
        way = (slide.number for slide in self.deck.slides if self._walked(slide))
        return max(way, default=len(self.deck.slides))

    @property
    def part(self) -> int:
        """The part of the deck that is on, from 1; 0: none has begun."""
        return sum(bool(slide.part) for slide in self.deck.slides[: self.place + 1])

    @property
    def following(self) -> Slide | None:
        place = self._following() if self.place >= 0 else 0
        return self.deck.slides[place] if place is not None else None

    @property
    def late(self) -> str:
        """The thing that is waited for longer than was meant, in a sentence; empty: nothing."""
        for run in self.runs:
            if run.state == "late" and isinstance(run.step, Wait):
                given = run.step.within_us / 1e6
                what = awaited(run.step.predicate)
                return f"It was given {given:g} s and has not come yet ({what})."
        return ""

    @property
    def came_back(self) -> bool:
        """Whether the slide was come back to: each of its cues waits for the key."""
        return self._back

    def waits_for(self) -> Waits:
        """The event that the talk waits for before it goes on."""
        if self.preparing:
            return "cluster"
        if any(run.state in ("running", "waiting", "late") or self._soon(run) for run in self.runs):
            return "cue"
        if any(run.state == "holding" for run in self.runs) or self.step < self.slide.steps:
            return "key"
        if any(run.state == "pending" and run.cue.trigger.kind == "key" for run in self.runs):
            return "key"
        return "end" if self._following() is None else "key"

    def _soon(self, run: CueRun) -> bool:
        """Whether a cue begins by itself before long."""
        alone = run.cue.trigger.kind in ("enter", "after")
        return run.state == "pending" and alone and not self._back

    # --- keys ------------------------------------------------------------------------------------

    def go(self, place: int, moment: StageMoment, *, back: bool = False) -> list[Order]:
        """To a slide. `back`: its words are all shown, and its cues wait for the key."""
        if self.place >= 0 and self._walked(self.slide):
            self._left = self.place
        return self._collected(lambda: self._open(place, moment, back=back, fresh=False))

    def again(self, moment: StageMoment) -> list[Order]:
        """The slide from its beginning, on a new cluster."""
        return self._collected(lambda: self._open(self.place, moment, back=False, fresh=True))

    def forward(self, moment: StageMoment) -> list[Order]:
        """The presenter's one key: let go of what is held, else show more, else the next slide."""
        return self._collected(lambda: self._forward(moment))

    def backward(self, moment: StageMoment) -> list[Order]:
        """One step back: fewer words, else the slide before."""
        return self._collected(lambda: self._backward(moment))

    def _forward(self, moment: StageMoment) -> None:
        self.notice = ""
        if self.place < 0:
            self._open(0, moment, back=False, fresh=False)
            return
        if self.preparing and not (self.slide.words_alone and self.step < self.slide.steps):
            self.notice = TOO_SOON
            return
        holding = self._first("holding")
        if holding is not None:
            self._on(holding, moment)
        elif self.step < self.slide.steps:
            self.step += 1
        elif (pending := self._pending_key()) is not None:
            self._begin(pending, moment)
        elif (busy := self._first("running", "waiting", "late")) is not None:
            self._insist(busy, moment)
        else:
            following = self._following()
            if following is None:
                self.notice = AT_LAST_SLIDE
            else:
                returns = following == self._left and not self._walked(self.slide)
                self._open(following, moment, back=returns, fresh=False)

    def _insist(self, run: int, moment: StageMoment) -> None:
        """A key while something is awaited: the first one warns, the second goes on."""
        if self._insisted is None or not 0 <= moment.now - self._insisted <= INSIST_US:
            self._insisted = moment.now
            self.notice = INSISTED
            return
        self._insisted = None
        self._end(run, "skipped", moment)
        self._forward(moment)

    def _backward(self, moment: StageMoment) -> None:
        self.notice = ""
        if self.step > 0:
            self.step -= 1
            return
        before = [
            place
            for place in range(self.place)
            if self._walked(self.deck.slides[place])
        ]  # fmt: skip
        if self._left is not None and not self._walked(self.slide):
            before = [self._left]
        if before:
            self._open(before[-1], moment, back=True, fresh=False)
        else:
            self.notice = AT_FIRST_SLIDE

    def _walked(self, slide: Slide) -> bool:
        """Whether a slide is on the way from the first to the last."""
        return not (slide.still or slide.question or slide.appendix)

    def _following(self) -> int | None:
        """The next slide on the way; behind a question or in the appendix, the next of its kind."""
        here = self.deck.slides[self.place]
        for place in range(self.place + 1, len(self.deck.slides)):
            slide = self.deck.slides[place]
            if slide.still:
                continue
            if self._walked(slide) or (here.appendix and slide.appendix):
                return place
            if here.question and slide.question == here.question:
                return place
        return None if self._walked(here) else self._left

    # --- the node that the audience names -------------------------------------------------------------

    @property
    def aimed(self) -> str:
        """The node that the next key does something to; empty: it does nothing to one."""
        if self.preparing or self.step < self.slide.steps or self._first("holding") is not None:
            return ""
        number = self._pending_key()
        steps = self.runs[number].cue.steps if number is not None else ()
        acts = (step for step in steps if isinstance(step, Act))
        return next((act.args[0] for act in acts if act.args and is_node(act.args[0])), "")

    def aim(self, node: str) -> None:
        """Does to this node what the slide's cues do to the one that is `aimed` at, and to that one what they
        do to this."""
        swap = {self.aimed: node, node: self.aimed}
        self.runs = [
            replace(run, cue=replace(run.cue, steps=tuple(_aimed(s, swap) for s in run.cue.steps)))
            if run.state == "pending"
            else run
            for run in self.runs
        ]

    # --- another backend ----------------------------------------------------------------------------

    def moved(self, now: int) -> list[int]:
        """Goes on with the same slide and step on another backend, whose clock says `now`. Orders to the one
        before are void. Returns the numbers of cues whose act has to be done again."""
        self.visit += 1
        self.preparing = False
        self.trouble = self.notice = ""
        self.entered = now
        self._insisted = None
        for number, run in enumerate(self.runs):
            if run.state != "pending" and not run.over:
                state = "waiting" if run.state == "late" else run.state
                self.runs[number] = replace(run, state=state, began=now, step_began=now)
        return [
            number
            for number, run in enumerate(self.runs)
            if run.state == "running" and isinstance(run.step, Act)
        ]

    # --- what happened ---------------------------------------------------------------------------

    def prepared(self, moment: StageMoment, trouble: str = "") -> list[Order]:
        """The cluster stands, or why it does not."""

        def then() -> None:
            self.preparing = False
            self.trouble = self.notice = trouble
            if trouble:
                self.need = None
                self._orders.append(FallBack(self.place, trouble))
            self._entered(moment)

        return self._collected(then)

    def did(self, run: int, moment: StageMoment, said: str, *, done: bool = True) -> list[Order]:
        """An act has been done, or could not be."""

        def then() -> None:
            if run >= len(self.runs) or self.runs[run].state != "running":
                return  # of a slide that was left
            self.runs[run] = replace(self.runs[run], said=said)
            if not done:
                self.notice = said
                self._end(run, "failed", moment)
            else:
                self._on(run, moment)

        return self._collected(then)

    def tick(self, moment: StageMoment) -> list[Order]:
        return self._collected(lambda: self._tick(moment))

    def _tick(self, moment: StageMoment) -> None:
        if self.preparing:
            return
        for number, run in enumerate(self.runs):
            if run.state == "pending" and self._due(run.cue, moment):
                self._begin(number, moment)
        for number in range(len(self.runs)):
            self._look(number, moment)

    def _due(self, cue: Cue, moment: StageMoment) -> bool:
        if self._back:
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

    def _look(self, number: int, moment: StageMoment) -> None:
        """Whether what a cue waits for has come."""
        run = self.runs[number]
        if run.state not in ("waiting", "late"):
            return
        waited = moment.now - run.step_began
        match run.step:
            case Sleep(us=us):
                if waited >= us or moment.stands_for(run):
                    self._on(number, moment)
            case Wait() as wait:
                allowed = round(wait.within_us * moment.stretch)
                if moment.met(wait.predicate) is True:
                    self.runs[number] = replace(run, late_by=max(run.late_by, waited - allowed))
                    self._on(number, moment)
                elif waited > allowed and run.state == "waiting":
                    self.runs[number] = replace(run, state="late", late_by=waited - allowed)
                    if wait.fallback and not self.alone:
                        why = f"{wait.predicate.text} did not come in time"
                        self._orders.append(FallBack(self.place, why))
                elif self.alone and waited > GIVE_UP * allowed:
                    self.runs[number] = replace(run, said=f"never: {wait.predicate.text}")
                    self._end(number, "failed", moment)
            case Say() | Show() | Freeze() | Hold() | Act() | None:
                self._do(number, moment)  # more of them than one turn may bring about

    # --- slides ----------------------------------------------------------------------------------

    def _open(self, place: int, moment: StageMoment, *, back: bool, fresh: bool) -> None:
        self.place = max(0, min(place, len(self.deck.slides) - 1))
        slide = self.slide
        self.step = slide.steps if back else 0
        self._back = back
        self.runs = [CueRun(cue) for cue in slide.cues]
        self.caption = ""
        self.frozen = False
        self.live = slide.lives[0] if slide.lives else None
        self._insisted = None
        self.visit += 1
        wanted = self.deck.needed(self.place)
        if wanted is not None and slide.need is None and not fresh and slide.words_alone:
            # Words can stand beside whatever runs; where nothing does, what comes next is made ready.
            wanted = self.deck.needed_after(self.place) if self.need is None else None
        if wanted is None and self.every:
            wanted = Need()
        if wanted is None:
            # A cluster that is still being made for the slide before is waited for: it enters then.
            if not self.preparing:
                self._entered(moment)
            return
        stands = self.need is not None and self.need.same_as(wanted)
        # A slide of words alone can be shown on the way to the next while nothing is touched.
        touched = self.dirty and (back or slide.need is not None)
        again = fresh or (wanted.fresh and slide.need is not None)
        if stands and not touched and not again and not self.every:
            if not self.preparing:
                self._entered(moment)
            return
        self.preparing = True
        self.need, self.dirty = wanted, False
        self._orders.append(Prepare(wanted, again, slide.number))

    def _entered(self, moment: StageMoment) -> None:
        """Its cues begin with the next tick: what they wait for is not judged by the slide before."""
        self.entered = moment.now
        self._insisted = None
        self._orders.append(Enter(self.place))

    # --- cues ------------------------------------------------------------------------------------

    def _begin(self, number: int, moment: StageMoment) -> None:
        self.runs[number] = run = replace(self.runs[number], state="running", began=moment.now)
        if not any(isinstance(step, Act) for step in run.cue.steps):
            self._orders.append(Finish(self.place, number, run.cue.alias))
        self._do(number, moment)

    def _on(self, number: int, moment: StageMoment) -> None:
        run = self.runs[number]
        self.runs[number] = replace(run, at=run.at + 1, state="running")
        if run.names_it:
            self._orders.append(Finish(self.place, number, run.cue.alias))
        self._do(number, moment)

    def _do(self, number: int, moment: StageMoment) -> None:
        """Do what comes next, as far as nothing is awaited."""
        for _ in range(TURN_MAX):
            run = self.runs[number]
            self.runs[number] = run = replace(run, step_began=moment.now)
            match run.step:
                case None:
                    self._end(number, "done", moment)
                    return
                case Act() as act:
                    self.dirty |= act.verb not in HARMLESS
                    self._orders.append(Perform(number, act))
                    return
                case Wait() | Sleep():
                    self.runs[number] = replace(run, state="waiting")
                    self._look(number, moment)
                    return
                case Hold():
                    self.runs[number] = replace(run, state="holding")
                    return
                case Say(text=text):
                    self.caption = text
                case Show(live=live):
                    self.live = live
                case Freeze(on=on):
                    self.frozen = on
            self.runs[number] = replace(run, at=run.at + 1)
        self.runs[number] = replace(
            self.runs[number], state="waiting"
        )  # the rest with the next tick

    def _end(self, number: int, state: State, moment: StageMoment) -> None:
        self.runs[number] = replace(self.runs[number], state=state, ended=moment.now)
        if self.notice == INSISTED and self._first("running", "waiting", "late") is None:
            self.notice = ""  # there is nothing to go on without

    def _first(self, *states: State) -> int | None:
        return next((n for n, run in enumerate(self.runs) if run.state in states), None)

    def _pending_key(self) -> int | None:
        """The next cue that a key begins; of a slide that was come back to, any."""
        for number, run in enumerate(self.runs):
            if run.state == "pending" and (self._back or run.cue.trigger.kind == "key"):
                return number
        return None

    def _collected(self, work: Callable[[], None]) -> list[Order]:
        work()
        orders, self._orders = self._orders, []
        return orders
