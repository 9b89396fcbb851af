"""Moves between slides without disturbing the slide that is running.

One slide is live: the director runs its cues on the cluster. Going back only covers that slide with
the picture of an earlier step or slide, so no cluster is restarted and no result is discarded. Going
forward passes through the stored pictures until it uncovers the live slide. An earlier slide
becomes live again when the speaker restarts it, or goes forward on a demonstration that was skipped.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from talk.deck.model import Slide, is_in_main_sequence
from talk.deck.versions import has_same_demo, matching_slide_index
from talk.pictures.slide import data_source_label, is_drawing
from talk.slideshow.director import AT_FIRST_SLIDE, AT_LAST_SLIDE, DeckRunner
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.performance import ForwardMove, PastSlide, RunningTalk

SHOWN_EARLIER: Final = "a picture from earlier; N runs it again"
UNFINISHED: Final = "interrupted; Space restarts it, F5 skips it"
NOT_RUN: Final = "not run yet; Space runs it, F5 skips it"


class _Picture(Struct, frozen=True):
    scene: SlideScene
    is_complete: bool
    """Whether the speaker had reached the slide's last step."""
    earlier_steps: tuple[SlideScene, ...] = ()
    """The pictures of the steps that preceded `scene`."""


class Navigator:
    """Applies the speaker's keys to a talk. `capture` returns the scene of the live slide."""

    def __init__(self, talk: RunningTalk, capture: Callable[[], SlideScene]) -> None:
        self._talk = talk
        self._capture = capture
        self._deck = talk.deck
        self._pictures: dict[int, _Picture] = {}
        self._way_back: set[int] = set()
        """Indexes of the slides that the speaker has passed while going back."""
        self._steps_by_visit: dict[int, tuple[SlideScene, ...]] = {}
        """The pictures of the live slide's earlier steps, under the number of its current visit."""
        self._steps_back = 0
        """Number of steps by which the displayed picture precedes the last one of its slide."""

    def forward(self) -> None:
        talk, past = self._talk, self._talk.past_slide
        if past is None:
            if talk.director.returns_to_talk_on_key:
                self._look_back(talk.director.main_index)
            else:
                with self._keeping_picture():
                    talk.step_forward()
            return
        place, following = past.director.place, past.director.next_slide
        next_place = place if following is None else following.number - 1
        match past.forward_move:
            case "live slide":
                self._look_back(talk.director.place)
            case "next step":
                self._look_back(place, steps_back=self._steps_back - 1)
            case "next picture":
                self._look_back(next_place, steps_back=len(self._earlier_steps(next_place)))
            case "run again" if _has_demo(past.director.slide):
                self.restart()
            case "run again":
                self._open(place)
            case "open next":
                self._open(next_place)
            case "none":
                talk.show_notice(AT_LAST_SLIDE)

    def try_forward_on_node(self, node_number: int) -> bool:
        """Advance the live slide, and apply its next action to the node with this number. Return
        False if the displayed step isn't followed by an action on a node.
        """
        if self._talk.past_slide is not None:
            return False
        with self._keeping_picture():
            return self._talk.try_next_action_on_node(node_number)

    def backward(self) -> None:
        talk = self._talk
        displayed = talk.displayed_director
        # During a hold, the next key press would continue the cue instead of restoring the text.
        is_holding = any(run.state == "holding" for run in displayed.runs)
        if self._steps_back < len(self._earlier_steps(displayed.place)):
            self._look_back(displayed.place, steps_back=self._steps_back + 1)
        elif talk.past_slide is None and displayed.step > 0 and not is_holding:
            talk.step_backward()
        elif (previous := displayed.previous_slide_index) is None:
            talk.show_notice(AT_FIRST_SLIDE)
        else:
            self._way_back.add(displayed.place)
            self._look_back(previous)

    def jump(self, slide_index: int) -> None:
        """Go to a slide. It runs only if the talk hasn't passed it, or if it answers a question."""
        slide_index = max(0, min(slide_index, len(self._talk.deck.slides) - 1))
        if slide_index == self._talk.director.place or self.jumps_to_picture(slide_index):
            self._look_back(slide_index)
        else:
            self._open(slide_index)

    def jumps_to_picture(self, slide_index: int) -> bool:
        """Return whether `jump` would show only a picture of a slide, which then isn't running."""
        director = self._talk.director
        slide, picture = director.deck.slides[slide_index], self._pictures.get(slide_index)
        if slide_index == director.place or not is_in_main_sequence(slide):
            return False
        if slide_index <= director.main_index:
            return picture is not None or slide.is_static
        return picture is not None and picture.is_complete

    def skip_slide(self) -> None:
        """Go to the next slide, even if the displayed slide is unfinished."""
        following = self._talk.displayed_director.next_slide
        self._talk.show_notice(AT_LAST_SLIDE if following is None else "")
        if following is not None:
            self.jump(following.number - 1)

    def restart(self) -> None:
        """Run the displayed slide from its beginning on a new cluster."""
        slide_index = self._talk.displayed_director.place
        with self._keeping_picture():
            self._talk.restart_slide(slide_index)

    def toggle_recording(self) -> None:
        """Return to the live slide, and switch between the cluster and the recording."""
        with self._keeping_picture():
            self._talk.try_toggle_replay()

    def follow_deck_edits(self) -> None:
        """After a reload, keep the pictures of the slides whose demonstration hasn't changed."""
        old, new = self._deck, self._talk.deck
        if old is new:
            return
        pictures, self._pictures, self._deck = self._pictures, {}, new
        for old_index, picture in pictures.items():
            index = matching_slide_index(old, old_index, new)
            if has_same_demo(old.slides[old_index], new.slides[index]):
                self._pictures[index] = picture
        self._way_back = {matching_slide_index(old, index, new) for index in self._way_back}
        if (past := self._talk.past_slide) is not None:
            self._display(matching_slide_index(old, past.director.place, new))

    def _earlier_steps(self, slide_index: int) -> tuple[SlideScene, ...]:
        director = self._talk.director
        if slide_index == director.place:
            return self._steps_by_visit.get(director.visit, ())
        picture = self._pictures.get(slide_index)
        return picture.earlier_steps if picture is not None else ()

    def _leads_to_live_slide(self, past: DeckRunner) -> bool:
        """Return whether the slide after `past` is the live slide, or a picture before it."""
        following, live = past.next_slide, self._talk.director
        if following is None:
            return False
        index = following.number - 1
        is_known = index == live.place or index in self._pictures or index in self._way_back
        return is_known and index <= live.main_index

    def _open(self, slide_index: int) -> None:
        with self._keeping_picture():
            self._talk.go_to_slide(slide_index)

    @contextmanager
    def _keeping_picture(self) -> Generator[None]:
        """Uncover the live slide, and store its picture if the block leaves that slide or step.

        A slide without cues needs no pictures of its steps, because its text can be hidden again.
        """
        director = self._talk.director
        place, has_started = director.place, director.place >= 0 and not director.preparing
        visit, position, steps = director.visit, _position(director), self._earlier_steps(place)
        picture = _Picture(self._capture(), is_complete=director.is_finished, earlier_steps=steps)
        self._talk.past_slide, self._steps_back = None, 0
        self._way_back.clear()
        yield
        if has_started and director.place != place:
            self._pictures[place] = picture
        elif director.visit == visit and director.runs and _position(director) != position:
            self._steps_by_visit = {visit: (*steps, picture.scene)}

    def _look_back(self, slide_index: int, *, steps_back: int = 0) -> None:
        self._talk.show_notice("")
        self._display(slide_index, steps_back=steps_back)

    def _display(self, slide_index: int, *, steps_back: int = 0) -> None:
        talk, self._steps_back = self._talk, steps_back
        if slide_index == talk.director.place and not steps_back:
            talk.past_slide = None
            return
        director = talk.director.preview(slide_index)
        if steps_back:
            picture = _Picture(self._earlier_steps(slide_index)[-steps_back], is_complete=False)
        else:
            picture = self._pictures.get(slide_index) or self._picture_without_demo(director)
        scene, following = picture.scene, director.next_slide
        director.live, director.caption = scene.live, scene.caption
        if not picture.is_complete:
            director.step = min(scene.step, director.step)
        notice, forward_move = "", self._forward_move(director, picture)
        if forward_move == "run again":
            notice = UNFINISHED if slide_index in self._pictures else NOT_RUN
        elif _has_demo(director.slide):
            notice = SHOWN_EARLIER
        scene = replace(
            scene,
            slide=director.slide,
            step=director.step,
            total=director.last_main_slide_number,
            part=director.section_number,
            next_title=following.title if following is not None else "",
            notice=notice,
            is_busy=False,
        )
        talk.past_slide = PastSlide(director, scene, forward_move)

    def _forward_move(self, past: DeckRunner, picture: _Picture) -> ForwardMove:
        """Decide what the next key press does, so that the presenter view can announce it."""
        live_index, following = self._talk.director.place, past.next_slide
        if self._steps_back:
            is_last_picture = past.place == live_index and self._steps_back == 1
            return "live slide" if is_last_picture else "next step"
        was_skipped = not picture.is_complete and _has_demo(past.slide)
        if following is not None and self._leads_to_live_slide(past) and not was_skipped:
            index = following.number - 1
            is_live = index == live_index and not self._earlier_steps(index)
            return "live slide" if is_live else "next picture"
        if not picture.is_complete:
            return "run again"
        return "none" if following is None else "open next"

    def _picture_without_demo(self, director: DeckRunner) -> _Picture:
        """Return the text of a slide that hasn't run, and its diagram if that needs no cluster."""
        slide, live = director.slide, self._capture()
        scene = SlideScene(slide, slide.steps, live.total, live.scene, parts=live.parts)
        if director.live is not None and is_drawing(director.live):
            scene = replace(scene, live=director.live, label=data_source_label(director.live, ""))
        return _Picture(scene, is_complete=not _has_demo(slide))


def _position(director: DeckRunner) -> tuple[object, ...]:
    """Return a value that changes when a key press advances the slide."""
    return director.step, *((run.at, run.state) for run in director.runs)


def _has_demo(slide: Slide) -> bool:
    return bool(slide.cues) or not all(map(is_drawing, slide.diagrams))
