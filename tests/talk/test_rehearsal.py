"""Tests of recording a rehearsal and replaying the talk from it without a cluster."""

from __future__ import annotations

import asyncio
import itertools
from pathlib import Path

import msgspec
import pytest

from cluster.config import SECOND
from cluster.observe.recording.reader import Recording
from cluster.observe.recording.writer import Writer
from cluster.values.members import NodeId
from talk.check import DeckReport, check_deck
from talk.deck.model import Act, ClusterSpec, Deck
from talk.rehearsal import KIND, RehearsalRecorder, experiment_results_path, slide_names
from talk.report import failure_lines
from talk.slideshow.backends.backend import TalkBackendError
from talk.slideshow.backends.recorded import RecordedBackend, open_recording, parse_slide_segments
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk
from tests.talk.small_decks import GOOD, checked, read

TWO = (
    GOOD
    + """\
<!-- end_slide -->

Another cluster
===

```live
nodes
```
```cue
start nodes=2 answers=40
on key as write
put 50
audit
```
```claim
all are there: lost = 0 at end
answers came: answers >= 30 at end
```
<!-- end_slide -->

A pair
===

```live
pair one-token
```
```cue
on enter
play one-token
```
```claim
pair one-token
```
"""
)


async def rehearse(deck: Deck, path: Path) -> DeckReport:
    backend = SimulatedBackend(1)
    with RehearsalRecorder(path, deck, backend.now) as rehearsal:
        return await checked(deck, backend, rehearsal)


@pytest.fixture(name="made", scope="module")
def _made(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, DeckReport]:
    path = tmp_path_factory.mktemp("rehearsal") / "road.rec"
    return path, asyncio.run(rehearse(read(TWO), path))


@pytest.mark.slow
async def test_replay_holds_the_same_claims(
    made: tuple[Path, DeckReport],
) -> None:
    path, talk_run = made
    assert talk_run.exit_status == 0, failure_lines(talk_run, "again")
    deck = read(TWO)
    replayed = await checked(deck, open_recording(path, deck, real_time=False))
    assert replayed.exit_status == 0, failure_lines(replayed, "again")
    assert replayed.backend != talk_run.backend
    assert [s.slide.number for s in replayed.slides] == [s.slide.number for s in talk_run.slides]
    for before, after in zip(talk_run.slides, replayed.slides, strict=True):
        assert [(j.text, j.state) for j in after.results] == [
            (j.text, j.state) for j in before.results
        ]
        assert [run.state for run in after.runs] == [run.state for run in before.runs]
    measured = {j.text: j.measured for j in talk_run.claims}
    for result in replayed.claims:
        first = measured[result.text]
        assert first is not None
        assert result.measured is not None
        assert result.measured.total_unit == first.total_unit
        if result.claim.pair or result.claim.when == "at":
            assert result.measured.value == first.value, result.text


@pytest.mark.slow
def test_rehearsal_records_the_time_and_actions_of_each_slide(
    made: tuple[Path, DeckReport],
) -> None:
    path, talk_run = made
    with Recording(path) as recording:
        assert recording.header.source == "talk"
        found = parse_slide_segments(recording.marks)
        views = [recording.view(visit.end_seq) for visit in found]
    assert [visit.name for visit in found] == slide_names(read(TWO).slides)
    acts = [[act.label for act in visit.acts] for visit in found]
    assert acts == [[], ["kill n3"], ["start n3"], [], ["put 50", "audit"], ["play one-token"]]
    assert all(act.done_t >= act.t for visit in found for act in visit.acts)
    ends = [(visit.t, visit.end_t) for visit in found]
    assert all(a <= b for a, b in ends)
    assert all(before[1] <= after[0] for before, after in itertools.pairwise(ends))
    took = {slide.slide.title: slide.took_us for slide in talk_run.slides}
    for visit in found[1:]:
        assert abs(visit.end_t - visit.t - took[visit.name]) <= SECOND // 10
    assert sorted(views[1].nodes) == ["n1", "n2", "n3"]
    assert sorted(views[4].nodes) == ["n1", "n2"], "another cluster begins with nothing"
    assert found[4].offset_us > 0, "both simulations started at the same time"


@pytest.mark.slow
async def test_replay_pauses_before_an_action_until_a_cue_requests_it(
    made: tuple[Path, DeckReport],
) -> None:
    deck = read(TWO)
    backend = open_recording(made[0], deck, real_time=False)
    await backend.prepare(ClusterSpec(), fresh=False, progress=print, slide=2)
    await backend.pass_time(60 * SECOND)
    brink = backend.now
    before = len(backend.take())
    await backend.pass_time(60 * SECOND)
    assert (backend.now, backend.take()) == (brink, [])
    assert backend.beginning().nodes[NodeId("n3")].process == "running"
    done = await backend.perform(Act("kill", ("n3",)), print)
    assert done.message.startswith("kill n3")
    await backend.pass_time(SECOND)
    facts = backend.take()
    assert len(facts) > before
    assert all(fact.at <= backend.now for fact in facts)
    asked = await backend.perform(Act("audit"), print)
    assert asked.message, "an unrecorded audit is not an error"
    backend.skip(Act("audit"))
    with pytest.raises(TalkBackendError, match="“kill n1”"):
        await backend.perform(Act("kill", ("n1",)), print)
    await backend.stop()


@pytest.mark.slow
async def test_replay_advances_with_the_wall_clock(made: tuple[Path, DeckReport]) -> None:
    deck = read(TWO)
    clock = iter(range(0, 10**15, 10**8))  # Each clock read advances by 0.1 s.
    whole = Recording(made[0])
    backend = RecordedBackend(whole, deck, {}, clock_ns=lambda: next(clock))
    backend.seek(3)
    began = backend.now
    for poll in range(1, 4):
        backend.take()
        assert backend.now <= began + poll * SECOND // 10
    assert (backend.runs_clusters, backend.simulated) == (False, True)
    await backend.stop()


@pytest.mark.slow
async def test_action_replays_exactly_to_its_end(made: tuple[Path, DeckReport]) -> None:
    """After an action such as `kill n3` is replayed, the clock must be exactly at the action's
    recorded end time, because the slide's deadlines are measured from that time.
    """
    clock = iter(range(0, 10**15, 2 * 10**8))  # Each clock read advances by 0.2 s.
    whole = Recording(made[0])
    backend = RecordedBackend(whole, read(TWO), {}, clock_ns=lambda: next(clock))
    backend.seek(2)
    (act,) = getattr(backend, "_pending_actions")  # noqa: B009
    act.done_t = act.t + 1_000  # Give the action the duration of a real kill.
    await backend.perform(Act("kill", ("n3",)), print)
    assert backend.now == act.done_t
    await backend.stop()


ASLEEP = """\
Two seconds
===

```cue
start nodes=2 answers=40
on key
kill n2
sleep 2s
start n2
sleep 1s
```
"""


@pytest.mark.slow
async def test_sleep_that_starts_later_than_rehearsed_still_reaches_the_next_action(
    tmp_path: Path,
) -> None:
    deck, path = read(ASLEEP), tmp_path / "asleep.rec"
    assert (await rehearse(deck, path)).exit_status == 0
    clock = iter(range(0, 10**15, 2 * 10**8))  # Each clock read advances by 0.2 s.
    backend = RecordedBackend(Recording(path), deck, {}, clock_ns=lambda: next(clock))
    talk_run = RunningTalk(deck, backend)
    talk_run.go_to_slide(0)
    await talk_run.wait_until_idle()
    talk_run.step_forward()
    for _ in range(100):
        await talk_run.wait_until_idle()
        talk_run.tick()
    (run,) = talk_run.director.runs
    assert run.state == "done", run.step
    assert backend.awaited_action == ""
    await talk_run.stop()


@pytest.mark.slow
async def test_edited_deck_matches_slides_by_title(
    made: tuple[Path, DeckReport],
) -> None:
    swapped = read(TWO.replace("Words alone\n===", "Other words\n===", 1))
    output: dict[str, str] = {}
    backend = open_recording(made[0], swapped, real_time=False)
    report = await check_deck(
        swapped, backend, lambda s: output.update({s.slide.title: s.blocked_on})
    )
    assert "Other words" not in output, "the renamed slide was not rehearsed"
    assert len(backend.missing) == 1
    assert backend.warning
    assert output["It comes back"] == ""
    assert report.exit_status == 0
    assert all(j.state == "held" for j in report.claims)


@pytest.mark.slow
async def test_slide_added_after_the_rehearsal_does_not_fail_the_check(
    made: tuple[Path, DeckReport],
) -> None:
    added = """\
<!-- end_slide -->

A slide that nobody has rehearsed
===

```cue
on enter as die
kill n2
```
```claim
somebody notices: suspicions >= 1 within 5s of die
```
"""
    deck = read(TWO + added)
    recorded = open_recording(made[0], deck, real_time=False)
    assert recorded.missing == {7}
    report = await checked(deck, recorded)
    assert report.exit_status == 0, failure_lines(report, "again")
    assert [slide.slide.number for slide in report.slides] == [1, 2, 3, 4, 5, 6]


@pytest.mark.slow
async def test_visit_with_the_most_actions_is_replayed(tmp_path: Path) -> None:
    path, deck = tmp_path / "twice.rec", read(GOOD)
    backend = SimulatedBackend(1)
    with RehearsalRecorder(path, deck, backend.now) as rehearsal:
        await check_deck(deck, backend, lambda _slide: None, listeners=[rehearsal])
        rehearsal.marked("slide 2", backend.now)
        rehearsal.marked("slide 3", backend.now)
    recorded = open_recording(path, deck, real_time=False)
    recorded.seek(2)
    recorded.skip(Act("kill", ("n3",)))
    await recorded.stop()


@pytest.mark.slow
async def test_truncated_rehearsal_is_replayed_up_to_its_end(
    made: tuple[Path, DeckReport], tmp_path: Path
) -> None:
    path = tmp_path / "cut.rec"
    data = made[0].read_bytes()
    path.write_bytes(data[: len(data) // 3])
    deck = read(TWO)
    backend = open_recording(path, deck, real_time=False)
    report = await checked(deck, backend)
    assert report.slides[1].results, "its beginning is there"
    assert report.exit_status > 0
    output = "\n".join(failure_lines(report, "again"))
    assert "“A pair”" in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("data", "sentence"),
    [
        (b"", "is not a recording: it doesn't start with the .rec file signature"),
        (b"# A deck\n", "is not a recording"),
        (b"\x89TREC1\r\n", "is truncated before its first record"),
    ],
)
def test_invalid_recording_is_rejected_with_one_line(
    tmp_path: Path, data: bytes, sentence: str
) -> None:
    path = tmp_path / "x.rec"
    path.write_bytes(data)
    with pytest.raises(TalkBackendError, match=sentence) as caught:
        open_recording(path, read(GOOD))
    assert "\n" not in str(caught.value)


@pytest.mark.slow
def test_missing_or_corrupt_files_are_reported(
    made: tuple[Path, DeckReport], tmp_path: Path
) -> None:
    deck = read(TWO)
    with pytest.raises(TalkBackendError, match="No such file"):
        open_recording(tmp_path / "none.rec", deck)
    path = tmp_path / "x.rec"
    path.write_bytes(made[0].read_bytes())
    open_recording(path, deck).recording.close()
    experiment_results_path(path).write_bytes(b"[1, 2")
    with pytest.raises(TalkBackendError, match=experiment_results_path(path).name):
        open_recording(path, deck)


@pytest.mark.slow
def test_cluster_recording_is_rejected_as_a_rehearsal(
    made: tuple[Path, DeckReport], tmp_path: Path
) -> None:
    from cluster.observe.recording.writer import Recorder

    with Recording(made[0]) as recording:
        facts = recording.facts_between(0, 50)
    path = tmp_path / "cluster.rec"
    with Recorder(path, "a cluster", facts[0].at) as recorder:
        recorder.record_facts(facts, facts[-1].at)
    with pytest.raises(TalkBackendError, match=path.name):
        open_recording(path, read(TWO))


@pytest.mark.slow
async def test_a_full_disk_ends_the_recording_and_not_the_talk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deck, backend, output = read(GOOD), SimulatedBackend(1), list[str]()
    with RehearsalRecorder(tmp_path / "a.rec", deck, backend.now) as rehearsal:
        rehearsal.complain = output.append

        def refuse(*_: object) -> None:
            raise OSError(28, "No space left on device")

        monkeypatch.setattr(Writer, "_write", refuse)
        report = await checked(deck, backend, rehearsal)
    assert report.exit_status == 0, "every claim was still checked"
    assert [notice.endswith(": No space left on device") for notice in output] == [True]
    assert not experiment_results_path(rehearsal.path).exists()


@pytest.mark.slow
def test_rehearsal_reports_slide_and_claim_durations(tmp_path: Path) -> None:
    seconds = iter(range(1_000))
    deck = read(GOOD)

    async def rehearse() -> RehearsalRecorder:
        backend = SimulatedBackend(1)
        path = tmp_path / "a.rec"
        with RehearsalRecorder(path, deck, backend.now, lambda: float(next(seconds))) as rehearsal:
            await checked(deck, backend, rehearsal)
            return rehearsal

    timing = asyncio.run(rehearse()).timing
    assert set(timing.slides) == set(slide_names(deck.slides))
    assert all(took > 0 for took in timing.slides.values())
    assert set(timing.claims) == {"n3 is missed", "all are one again"}
    assert 0.1 < timing.claims["n3 is missed"] < 20


@pytest.mark.slow
def test_pair_results_are_stored_beside_the_recording(made: tuple[Path, DeckReport]) -> None:
    assert set(msgspec.json.decode(experiment_results_path(made[0]).read_bytes())) == {"one-token"}
    with Recording(made[0]) as recording:
        assert max(len(note.label) for note in recording.marks if note.kind == KIND) < 200


@pytest.mark.slow
async def test_messages_about_a_rehearsal_have_this_wording(
    made: tuple[Path, DeckReport], tmp_path: Path
) -> None:
    deck = read(TWO.replace("Words alone\n===", "Other words\n===", 1))
    backend = open_recording(made[0], deck, real_time=False)
    assert "1 of the deck's 6 slides are missing" in backend.warning
    backend.seek(2)
    assert (await backend.perform(Act("kill", ("n3",)), print)).message == "kill n3, as recorded"
    assert (
        await backend.perform(Act("audit"), print)
    ).message == "skipped an audit that is not in the recording"
    with pytest.raises(TalkBackendError, match="this slide does not include the step “kill n1”"):
        await backend.perform(Act("kill", ("n1",)), print)
    await backend.stop()
    path = tmp_path / "x.rec"
    path.write_bytes(made[0].read_bytes())
    experiment_results_path(path).write_bytes(b"[1, 2")
    with pytest.raises(TalkBackendError, match="does not contain valid experiment results"):
        open_recording(path, deck)
