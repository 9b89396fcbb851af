"""Tests of a running talk on simulated nodes: cluster changes, cancellation and errors."""

from __future__ import annotations

import asyncio

import pytest

from cluster.config import MS, SECOND
from talk.deck.model import Act, ClusterSpec, Deck, DeckClaim, Predicate, Slide, Wait
from talk.slideshow.backends.backend import ActionResult, ProgressSink, TalkBackendError
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk
from tests.talk.slideshow.decks import KEY, cue, deck, slide

THREE = ClusterSpec(nodes=3, answers_per_s=0)


class Gated(SimulatedBackend):
    """A simulated backend that blocks each cluster start and each action until the test sets the
    event `open`.
    """

    def __init__(self) -> None:
        super().__init__(1)
        self.open = asyncio.Event()
        self.making = self.doing = self.most = 0
        self.made: list[int] = []
        self.failure: Exception | None = None

    async def prepare(
        self, spec: ClusterSpec, *, fresh: bool, progress: ProgressSink, slide: int = 0
    ) -> bool:
        self.making += 1
        self.most = max(self.most, self.making + self.doing)
        try:
            await self.open.wait()
            if self.failure is not None:
                raise self.failure
            self.made.append(spec.nodes)
            return await super().prepare(spec, fresh=fresh, progress=progress, slide=slide)
        finally:
            self.making -= 1

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        self.doing += 1
        self.most = max(self.most, self.making + self.doing)
        try:
            await self.open.wait()
            if self.failure is not None:
                raise self.failure
            return await super().perform(act, progress)
        finally:
            self.doing -= 1


async def turns(performance: RunningTalk, count: int = 5) -> None:
    """Yield to the event loop `count` times, and update the running talk after each time."""
    for _ in range(count):
        await asyncio.sleep(0)
        performance.tick()


@pytest.mark.slow
async def test_rapid_slide_changes_prepare_one_cluster_at_a_time() -> None:
    backend = Gated()
    hurried = RunningTalk(
        deck(*(slide(n, need=ClusterSpec(nodes=n, answers_per_s=0)) for n in (1, 2, 3))), backend
    )
    hurried.go_to_slide(0)
    await turns(hurried)
    hurried.go_to_slide(1)
    hurried.go_to_slide(2)
    await turns(hurried)
    backend.open.set()
    await hurried.wait_until_idle()
    assert backend.most == 1, "two clusters were made at once"
    assert backend.made == [1, 3], "the second slide was already left"
    assert not hurried.director.preparing
    hurried.tick()
    assert hurried.slide_claims is not None
    assert len(hurried.view.nodes) == 3
    await hurried.stop()


@pytest.mark.slow
async def test_cluster_is_not_replaced_during_an_action() -> None:
    backend = Gated()
    performance = RunningTalk(
        deck(
            slide(1, cue(Act("kill", ("n3",)), on=KEY), need=THREE),
            slide(2, need=ClusterSpec(nodes=2)),
        ),
        backend,
    )
    backend.open.set()
    performance.go_to_slide(0)
    await performance.wait_until_idle()
    backend.open.clear()
    performance.step_forward()
    await turns(performance)
    performance.go_to_slide(1)
    await turns(performance)
    assert backend.making == 0, "preparation waits for the running action"
    backend.open.set()
    await performance.wait_until_idle()
    assert backend.most == 1
    assert performance.director.slide.number == 2
    assert performance.director.runs == []
    await performance.stop()


@pytest.mark.slow
async def test_long_action_is_cancelled_when_its_slide_is_left() -> None:
    backend = Gated()
    performance = RunningTalk(
        deck(slide(1, cue(Act("audit"), on=KEY), need=THREE), slide(2, need=ClusterSpec(nodes=2))),
        backend,
    )
    backend.open.set()
    performance.go_to_slide(0)
    await performance.wait_until_idle()
    backend.open.clear()
    performance.step_forward()
    await turns(performance)
    assert backend.doing == 1
    performance.go_to_slide(1)
    await turns(performance)
    assert backend.doing == 0
    backend.open.set()
    await performance.wait_until_idle()
    assert performance.director.slide.number == 2
    await performance.stop()


async def test_action_of_the_previous_slide_does_not_complete_a_current_one() -> None:
    backend = Gated()
    again = RunningTalk(
        deck(slide(1, cue(Act("play", ("modulo",)), Act("heal"))), slide(2)), backend
    )
    again.go_to_slide(0)
    again.tick()
    assert backend.doing == 0
    await asyncio.sleep(0)
    assert backend.doing == 1
    again.go_to_slide(1)
    again.go_to_slide(0)
    again.tick()
    await asyncio.sleep(0)
    assert backend.doing == 2
    assert again.director.runs[0].at == 0
    backend.failure = TalkBackendError("no")
    backend.open.set()
    await again.wait_until_idle()
    assert again.director.runs[0].state == "failed"
    await again.stop()


@pytest.mark.parametrize("error", [TalkBackendError("no room for it"), OSError(12, "no memory")])
async def test_backend_error_is_reported_and_the_talk_continues(error: Exception) -> None:
    backend = Gated()
    backend.open.set()
    backend.failure = error
    performance = RunningTalk(
        deck(slide(1, need=THREE), slide(2, cue(Act("heal"))), slide(3)), backend
    )
    performance.go_to_slide(0)
    await performance.wait_until_idle()
    assert str(error) in performance.director.notice
    assert str(error) in performance.fallback
    performance.step_forward()
    # The first key press retries the cluster's start, and the second retries the action.
    for _ in range(2):
        await performance.wait_until_idle()
        performance.tick()
    await performance.wait_until_idle()
    assert performance.director.runs[0].state == "failed"
    assert str(error) in performance.director.notice
    performance.step_forward()
    assert performance.director.slide.number == 3
    await performance.stop()


@pytest.mark.slow
async def test_progress_count_updates_one_line() -> None:
    class Counting(SimulatedBackend):
        async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
            for message in ("n4 joins", "n5 joins", "500 keys written", "1,000 keys written"):
                progress(message)
            return ActionResult("10 keys moved")

    performance = RunningTalk(deck(slide(1, cue(Act("heal")), need=THREE)), Counting(1))
    performance.go_to_slide(0)
    await performance.wait_until_idle()
    performance.tick()
    await performance.wait_until_idle()
    assert performance.progress_messages == ["n4 joins", "n5 joins", "1,000 keys written"]
    await performance.stop()


@pytest.mark.slow
async def test_a_new_cluster_begins_with_an_empty_view() -> None:
    performance = RunningTalk(
        deck(slide(1, need=THREE), slide(2, need=ClusterSpec(nodes=2))), SimulatedBackend(1)
    )
    performance.go_to_slide(0)
    await performance.wait_until_idle()
    performance.tick()
    assert len(performance.view.nodes) == 3
    performance.step_forward()
    await performance.wait_until_idle()
    assert sorted(performance.view.nodes) == ["n1", "n2"]
    assert performance.renewed == 2
    await performance.stop()


@pytest.mark.slow
async def test_transient_state_during_an_action_is_observed() -> None:
    # Writing 400 quiz answers takes more than a simulated second, in which n3 is suspected and
    # declared dead.
    claims = (
        DeckClaim("n3 is seen", Predicate("suspecting", ("n3",), "=", 0.0, ""), "always", line=1),
        DeckClaim(
            "soon", Predicate("suspecting", ("n3",), ">=", 1.0, ""), "within", "die", 4 * SECOND
        ),
    )
    acts = (Act("kill", ("n3",)), Act("put", ("1000",)), Act("start", ("n3",)))
    whole = Slide(
        1,
        cues=(cue(*acts, Wait(Predicate("views", (), "=", 1.0), 30 * SECOND), alias="die"),),
        claims=claims,
        need=THREE,
    )
    performance = RunningTalk(Deck("", (whole,)), SimulatedBackend(1), unattended=True)
    performance.go_to_slide(0)
    for _ in range(2_000):
        await performance.wait_until_idle()
        performance.tick()
        if not performance.is_busy and performance.director.wait_reason() == "end":
            break
        await performance.backend.pass_time(50 * MS)
    performance.finish_slide()
    judged = performance.shown[-1].results
    assert judged[0].state == "broken", "a transient suspicion breaks the claim"
    assert judged[1].state == "held"
    assert 0 < judged[1].at - judged[1].since < 4 * SECOND
    await performance.stop()


@pytest.mark.slow
async def test_claim_counts_the_effects_of_an_unfinished_action() -> None:
    class Slow(SimulatedBackend):
        async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
            done = await super().perform(act, progress)
            self.simulate_for(SECOND)  # The action returns long after the room has restarted.
            return done

    back = DeckClaim(
        "back soon", Predicate("restart", (), "<", 100.0, ""), "within", "crash", 3 * SECOND
    )
    whole = Slide(
        1,
        cues=(cue(Act("crash", ("room-1",)), alias="crash"),),
        claims=(back,),
        need=ClusterSpec(nodes=1, rooms=2, architecture="single"),
    )
    performance = RunningTalk(Deck("", (whole,)), Slow(1), unattended=True)
    performance.go_to_slide(0)
    await performance.wait_until_idle()
    performance.tick()
    await performance.wait_until_idle()
    performance.tick()
    assert performance.claim_results[0].state == "held"
    await performance.stop()


async def test_stop_cancels_pending_work() -> None:
    backend = Gated()
    performance = RunningTalk(deck(slide(1, cue(Act("heal")), need=THREE)), backend)
    performance.go_to_slide(0)
    await turns(performance)
    assert performance.is_busy
    await performance.stop()
    assert not performance.is_busy
    assert backend.making == 0
