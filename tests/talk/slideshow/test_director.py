"""Tests of `Director`, the state machine that runs a slide deck: key presses, the order of scripted
actions (cues), waits and backward navigation.
"""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from talk.deck.model import (
    Act,
    ClusterSpec,
    CueTrigger,
    Diagram,
    Freeze,
    Hold,
    Predicate,
    Say,
    Show,
    Sleep,
    Step,
    Wait,
)
from talk.slideshow.director import (
    AT_FIRST_SLIDE,
    AT_LAST_SLIDE,
    SKIP_HINT,
    TIMEOUT_FACTOR,
    TOO_SOON,
    TURN_MAX,
    FirstActionDone,
    SlideEntered,
)
from talk.slideshow.wait_text import describe_wait
from tests.talk.slideshow.decks import KEY, Board, cue, deck, slide, so

FIVE = ClusterSpec()
KILL = Act("kill", ("n4",))
SUSPECT = Wait(so("suspected"), 3 * SECOND)


def on(*slides_: object, **kwargs: bool) -> Board:
    """Return a test harness for a deck of these slides, at the first slide and with its cluster
    ready.
    """
    board = Board(deck(*slides_), **kwargs)  # type: ignore[arg-type]
    board.go()
    if board.director.preparing:
        board.prepared()
    board.passes()
    return board


def test_space_reveals_the_steps_then_starts_the_cue_then_advances() -> None:
    board = on(slide(1, cue(KILL, on=KEY), steps=2, need=FIVE), slide(2))
    assert board.director.wait_reason() == "key"
    board.space()
    board.space()
    assert board.director.step == 2
    assert not board.acts
    board.space()
    assert board.acts == ["kill n4"]
    board.did()
    assert board.states == ["done"]
    board.space()
    assert board.director.slide.number == 2
    assert board.director.wait_reason() == "end"
    board.space()
    assert board.director.notice == AT_LAST_SLIDE


@pytest.mark.parametrize("step", [SUSPECT, Sleep(60 * SECOND), Act("put", ("9",))])
def test_early_space_does_not_overtake_the_setup_even_if_it_is_overdue(step: Step) -> None:
    board = on(slide(1, cue(step), cue(KILL, on=KEY), need=FIVE))
    for _ in range(3):
        board.space()
        board.passes(4 * SECOND)
    assert board.states[1] == "pending"


def test_cues_that_only_react_do_not_block_the_next_cue() -> None:
    timed = cue(Say("later"), on=CueTrigger("after", 60 * SECOND))
    board = on(slide(1, cue(SUSPECT, Say("suspected")), timed, cue(KILL, on=KEY), need=FIVE))
    board.passes(4 * SECOND)
    board.space()
    assert board.acts == ["kill n4"]


def test_recording_in_which_the_speaker_overtook_a_wait_still_plays() -> None:
    board = on(slide(1, cue(SUSPECT), cue(KILL, on=KEY), need=FIVE))
    board.awaited_action = "kill n4"
    board.space()
    assert board.acts == ["kill n4"]


def test_cue_runs_its_steps_in_order_and_waits_for_conditions() -> None:
    ring = Diagram("cluster")
    steps = (Say("look"), KILL, SUSPECT, Show(ring), Freeze(), Hold(), Sleep(SECOND), Say("there"))
    board = on(slide(1, cue(*steps, alias="die"), need=FIVE, live=True))
    assert board.director.caption == "look"
    assert board.states == ["running"]
    board.did()
    assert board.states == ["waiting"]
    board.passes(2 * SECOND)
    assert board.states == ["waiting"]
    board.true.add("suspected")
    board.passes()
    assert board.states == ["holding"]
    assert board.director.live == ring
    assert board.director.frozen
    board.passes(60 * SECOND)
    assert board.states == ["holding"], "no key was pressed"
    board.space()
    assert board.states == ["waiting"]
    board.passes(SECOND)
    assert board.states == ["done"]
    assert board.director.caption == "there"
    assert board.director.runs[0].late_by == 0


def test_claims_count_from_the_first_action_or_the_start_of_a_cue() -> None:
    wordy = cue(Say("a"), Act("put", ("9",)), Act("kill", ("n1",)), alias="acts", on=KEY)
    board = on(slide(1, wordy, cue(Say("b"), Hold(), alias="words"), need=FIVE))
    finished = [o.alias for o in board.orders if isinstance(o, FirstActionDone)]
    assert finished == ["words"]
    board.space()
    board.space()
    board.obey()
    finished = [o.alias for o in board.orders if isinstance(o, FirstActionDone)]
    assert finished == ["words", "acts"]


def test_late_wait_falls_back_only_if_the_deck_requests_it() -> None:
    for fallback in (False, True):
        board = on(slide(1, cue(Wait(so("x"), SECOND, fallback)), need=FIVE))
        board.passes(SECOND + 1)
        assert board.states == ["late"]
        board.passes(60 * SECOND)
        assert [reason.split()[-1] for reason in board.fallbacks] == (["x"] if fallback else [])
        board.true.add("x")
        board.passes()
        assert board.states == ["done"]
        assert board.director.runs[0].late_by > 59 * SECOND


def test_slow_machine_extends_a_wait() -> None:
    board = on(slide(1, cue(Wait(so("x"), SECOND)), need=FIVE))
    board.stretch = 3.0
    board.passes(2 * SECOND)
    assert board.states == ["waiting"]
    board.passes(2 * SECOND)
    assert board.states == ["late"]


def test_unattended_wait_fails_without_a_fallback() -> None:
    board = on(slide(1, cue(Wait(so("x"), SECOND, fallback=True)), need=FIVE), unattended=True)
    board.passes(2 * SECOND)
    board.passes(SECOND * TIMEOUT_FACTOR)
    assert board.states == ["failed"]
    assert board.director.runs[0].message.endswith(" x")
    assert not board.fallbacks


def test_early_space_names_each_wait_until_the_step_has_finished() -> None:
    board = on(slide(1, cue(KILL, SUSPECT, Sleep(2 * SECOND), Hold(), KILL), need=FIVE), slide(2))
    notice = board.director.wait_notice
    assert not notice(board.now)
    board.space()
    assert describe_wait(KILL) in notice(board.now)
    board.did()
    assert describe_wait(SUSPECT) in notice(board.now)
    board.true.add("suspected")
    board.passes()
    assert "2 s" in notice(board.now)
    board.passes(2 * SECOND)
    board.space()
    assert (board.states, notice(board.now)) == (["running"], "")


def test_overdue_wait_names_the_way_out_without_a_key_press() -> None:
    board = on(slide(1, cue(SUSPECT), need=FIVE, live=True), slide(2))
    board.passes(4 * SECOND)
    assert SKIP_HINT in board.director.wait_notice(board.now)


def test_wait_for_a_cluster_that_did_not_start_repeats_the_cause() -> None:
    board = Board(deck(slide(1, cue(SUSPECT), need=FIVE, live=True), slide(2)))
    board.go(0)
    board.prepared("no such slide")
    board.space()
    board.passes(4 * SECOND)
    assert "no such slide" in board.director.wait_notice(board.now)


def test_returning_to_a_text_slide_requests_no_cluster() -> None:
    board = on(
        slide(1, need=FIVE), slide(2, steps=1), slide(3, cue(KILL), need=ClusterSpec(nodes=3))
    )
    board.go(2)
    board.prepared()
    board.back()
    assert board.director.slide.number == 2
    assert [order.need.nodes for order in board.prepares] == [5, 3]
    board.space()
    assert board.director.slide.number == 3
    assert len(board.prepares) == 2, "the unchanged cluster is reused"


def test_initial_text_slide_prepares_the_next_cluster() -> None:
    board = Board(deck(slide(1, need=FIVE), slide(2), slide(3, need=ClusterSpec(nodes=3))))
    board.go(1)
    board.prepared()
    board.space()
    assert board.director.slide.number == 3
    assert [order.need.nodes for order in board.prepares] == [3]


def test_going_back_reveals_all_steps_and_runs_no_action() -> None:
    board = on(slide(1, cue(KILL), steps=1, need=FIVE), slide(2))
    board.did()
    board.space()
    board.space()
    assert board.director.slide.number == 2
    acts = list(board.acts)
    board.back()
    assert board.director.slide.number == 1
    assert board.director.step == 1
    assert board.director.preparing, "the slide needs a cluster without faults"
    board.prepared()
    board.passes(60 * SECOND)
    assert board.acts == acts
    assert board.director.wait_reason() == "key"
    board.space()
    assert board.acts == [*acts, "kill n4"], "the key does it again"


def test_back_hides_steps_before_it_leaves_the_slide() -> None:
    board = on(slide(1), slide(2, steps=2))
    for _ in range(3):
        board.space()
    assert (board.director.slide.number, board.director.step) == (2, 2)
    board.back()
    assert (board.director.slide.number, board.director.step) == (2, 1)
    board.back()
    board.back()
    assert board.director.slide.number == 1
    board.back()
    assert board.director.notice == AT_FIRST_SLIDE


def test_again_restarts_the_slide_with_a_new_cluster() -> None:
    board = on(slide(1, cue(KILL, on=KEY), need=FIVE))
    board.space()
    board.did()
    board.again()
    assert [order.fresh for order in board.prepares] == [False, True]
    board.prepared()
    board.passes()
    assert board.states == ["pending"]


def test_equal_requirements_reuse_the_cluster_unless_it_has_faults() -> None:
    board = on(
        slide(1, need=FIVE), slide(2, need=FIVE), slide(3, cue(KILL)), slide(4), slide(5, need=FIVE)
    )
    board.space()
    assert len(board.prepares) == 1
    board.space()
    board.passes()
    board.did()
    board.space()
    assert board.director.slide.number == 4
    assert len(board.prepares) == 1, "a slide without a requirement keeps the cluster"
    board.space()
    assert len(board.prepares) == 2
    assert not board.prepares[-1].fresh


def test_wait_is_not_evaluated_before_its_slide_is_entered() -> None:
    board = on(slide(1, need=FIVE), slide(2, cue(Wait(so("x"), SECOND), Say("too early"))))
    board.true.add("x")  # The condition is still true from the previous slide.
    board.take(board.director.step_forward(board.moment))
    assert isinstance(board.orders[-1], SlideEntered)
    assert board.states == ["pending"]
    assert not board.director.caption


def test_slide_change_during_preparation_waits_for_the_cluster() -> None:
    board = Board(
        deck(slide(1, need=FIVE), slide(2, need=FIVE), slide(3, need=ClusterSpec(nodes=3)))
    )
    board.go(0)
    board.go(1)
    assert len(board.prepares) == 1
    assert not any(isinstance(order, SlideEntered) for order in board.orders)
    board.go(2)
    assert [order.need.nodes for order in board.prepares] == [5, 3]
    board.prepared()
    assert sum(isinstance(order, SlideEntered) for order in board.orders) == 1


def test_failed_cluster_is_reported_and_the_text_is_still_shown() -> None:
    board = Board(deck(slide(1, steps=1, need=FIVE), slide(2, need=FIVE)))
    board.go()
    board.space()
    assert board.director.step == 1, "words need no cluster"
    board.space()
    assert board.director.notice == TOO_SOON
    board.prepared("there is no memory")
    assert board.director.prepare_error == "there is no memory"
    assert board.fallbacks == ["there is no memory"]
    board.space()
    assert len(board.prepares) == 2, "the next slide tries again"


def test_failed_action_ends_its_cue_and_is_reported() -> None:
    board = on(slide(1, cue(KILL, Say("never said")), need=FIVE), slide(2))
    board.did(done=False, message="n4 is not running")
    assert board.states == ["failed"]
    assert board.director.notice == "n4 is not running"
    board.space()
    assert board.director.slide.number == 2


def test_cue_starts_on_a_condition_or_after_a_delay() -> None:
    board = on(
        slide(
            1,
            cue(Say("late"), on=CueTrigger("after", 2 * SECOND)),
            cue(Say("split"), on=CueTrigger("at", predicate=so("split"))),
            need=FIVE,
        )
    )
    assert board.director.wait_reason() == "cue", "the first cue starts automatically"
    board.passes(2 * SECOND)
    assert board.states == ["done", "pending"]
    board.true.add("split")
    board.passes()
    assert board.director.caption == "split"


def test_steps_beyond_the_turn_limit_run_in_the_next_turn() -> None:
    steps: list[Step] = [Say(str(number)) for number in range(2 * TURN_MAX + 5)]
    board = on(slide(1, cue(*steps), need=FIVE))
    board.passes()
    board.passes()
    assert board.states == ["done"]
    assert board.director.caption == str(2 * TURN_MAX + 4)


def test_questions_and_appendix_are_reached_only_by_jumping() -> None:
    from msgspec.structs import replace

    question = replace(slide(3), question=4)
    more = replace(slide(4), question=4)
    behind = replace(slide(5), appendix=True)
    last = replace(slide(6), appendix=True)
    board = on(slide(1), slide(2), question, more, behind, last)
    board.space()
    assert board.director.wait_reason() == "end"
    board.go(2)
    board.space()
    assert board.director.slide.number == 4, "the rest of the answer"
    board.space()
    assert board.director.slide.number == 2, "back to where it was asked"
    board.go(4)
    board.space()
    assert board.director.slide.number == 6
    board.back()
    assert board.director.slide.number == 2, "back to the talk"


def test_late_notice_lasts_until_the_wait_completes() -> None:
    board = on(slide(1, cue(SUSPECT), need=FIVE))
    assert board.director.overdue_step_warning == ""
    board.passes(3 * SECOND + 1)
    assert board.states == ["late"]
    assert " 3 s " in board.director.overdue_step_warning
    assert "(suspected)" in board.director.overdue_step_warning
    board.true.add("suspected")
    board.passes()
    assert board.director.overdue_step_warning == ""


def test_blocked_recording_skips_only_the_sleep_before_its_action() -> None:
    steps = (Sleep(4 * SECOND), Say("now"), KILL, Sleep(4 * SECOND), Act("start", ("n4",)))
    other = cue(Sleep(9 * SECOND), Act("heal"), on=CueTrigger("after"))
    board = on(slide(1, cue(*steps), other))

    board.awaited_action = "kill n2"
    board.passes(3 * SECOND)
    assert board.states == ["waiting", "waiting"], "the recording is blocked on another action"
    board.awaited_action = "kill n4"
    board.passes()
    assert board.states == ["running", "waiting"]
    assert board.acts == ["kill n4"]
    board.did()
    assert board.states == ["waiting", "waiting"], "the sleep before the next action continues"
    board.awaited_action = ""
    board.passes()
    assert board.states == ["running", "running"], "nothing more was recorded"
    assert board.acts == ["kill n4", "start n4", "heal"]


def test_next_cue_can_be_retargeted_to_another_node() -> None:
    gone = Predicate("believing-dead", ("n3",), text="believing-dead n3 = all")
    kill = cue(Act("kill", ("n3",)), Wait(gone, SECOND), Act("cut", ("n3", "n4")), on=KEY)
    board = Board(deck(slide(1, kill)))
    board.go()
    assert board.director.next_action_node == "n3"
    board.director.set_target_node("n4")
    assert board.director.next_action_node == "n4"
    board.space()
    waits = board.director.runs[0].cue.steps[1]
    assert isinstance(waits, Wait)
    assert waits.predicate.text == "believing-dead n4 = all"
    board.did()
    board.true.add("believing-dead")
    board.passes()
    assert board.acts == ["kill n4", "cut n4 n3"]
    assert board.director.next_action_node == "", "the cue has started"


def test_notices_of_the_director_have_this_wording() -> None:
    assert (AT_FIRST_SLIDE, AT_LAST_SLIDE) == ("this is the first slide", "this is the last slide")
    board = on(slide(1, cue(Wait(so("x"), SECOND, fallback=True)), need=FIVE))
    board.passes(SECOND + 1)
    assert board.director.overdue_step_warning == "Still waiting after the 1 s limit (x)."
    board.passes(60 * SECOND)
    assert board.fallbacks == ["timed out waiting for x"]
