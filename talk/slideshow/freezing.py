"""Keeps the moment that a frozen diagram shows.

Facts arrive in batches, and one batch can contain both a brief state and its end. For example, a killed
node is a suspect for only a quarter of a second. After `wait PREDICATE`, `freeze` therefore shows the
view at the fact that made the predicate true, and not the view after that fact's batch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from talk.deck.model import Act, Freeze, Predicate, Wait
from talk.slideshow.director import CueProgress, DeckRunner

ViewAndTime = tuple[ClusterView, int]


class Freezer:
    """The frozen moment of one talk."""

    def __init__(self, director: DeckRunner) -> None:
        self.moment: ViewAndTime | None = None
        """The moment that the diagram shows, or None if it shows the present."""
        self._director = director
        self._awaited_moment: ViewAndTime | None = None
        """The moment at which the predicate before the next `freeze` step became true."""

    def observe(
        self,
        before: ClusterView,
        facts: Sequence[Fact],
        after: ViewAndTime,
        is_met: Callable[[Predicate, ClusterView, int], bool | None],
    ) -> None:
        """Search a batch of facts, which leads from `before` to `after`, for the awaited moment."""
        predicate, (last, at) = _predicate_before_freeze(self._director.runs), after
        if predicate is None or is_met(predicate, before, at) or not is_met(predicate, last, at):
            return
        view = before
        for fact in facts:
            view = fold(view, [fact])
            if is_met(predicate, view, at):
                break
        self._awaited_moment = view, at

    def update(self, present: ViewAndTime) -> None:
        """Freeze or unfreeze the diagram, as the director's latest steps require."""
        director = self._director
        if director.frozen:
            self.moment = self.moment or self._awaited_moment or present
        elif director.is_off_script:
            self.moment = self.moment or present
        else:
            self.moment = None
        if _predicate_before_freeze(director.runs) is None:
            self._awaited_moment = None


def _predicate_before_freeze(runs: Iterable[CueProgress]) -> Predicate | None:
    """Return the predicate after which a cue will freeze the diagram. That cue is at its `wait`, or
    at the action before it, whose effects can arrive before the action has finished.
    """
    for run in runs:
        if run.state in ("running", "waiting", "late"):
            match run.cue.steps[run.at + isinstance(run.step, Act) :]:
                case (Wait(predicate=predicate), Freeze(on=True), *_) if not predicate.beam:
                    return predicate
                case _:
                    pass
    return None
