"""The views of the guided demo: their places, their density, and the point of each step."""

import re
from statistics import median

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import DemoKeyWriter
from cluster.config import MS
from cluster.observe.health.findings import assess_health
from cluster.observe.view.episodes.model import Report
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tests.tui.draw.colour_vision import contrast
from tests.tui.tabs.overview.guided_steps import (
    LARGE,
    SMALL,
    density_of,
    guided_steps,
    steps_of_experiment,
)
from tests.tui.tabs.overview.simulated import card_regions, cards, figures
from tui.draw.frame import Frame, style_by_id
from tui.draw.themes import Theme
from tui.explain.followed import followed_copies
from tui.explain.last_join import last_join_result
from tui.explain.pictured_story import pictured_story
from tui.explain.stage_pictures import hints
from tui.explain.stage_pictures.model import stage_of
from tui.explain.stages import recent_incident

pytestmark = pytest.mark.slow

TITLES = {
    "ring": "2 Ring",
    "membership": "3 Membership",
    "messages": "4 Messages",
    "recovery": "5 Recovery",
}
SIZES = [LARGE, SMALL, (86, 30), (95, 55)]


def overview_steps():
    """Return the steps that have all four panels. The first step has the ranking instead of Messages."""
    steps = [step for step in guided_steps() if "ranking" not in step.scene.focus]
    return [step for step in steps if step.screen == "overview" and not step.narration.summary]


def title_place(frame: Frame, title: str) -> tuple[int, int]:
    """Return the place of a panel's title. The row of tabs has the same words."""
    rows = [(y, line) for y, line in enumerate(frame.lines()) if "1 Overview" not in line]
    return next((line.index(title), y) for y, line in rows if title in line)


def below(frame: Frame, title: str) -> str:
    return "\n".join(frame.lines()[title_place(frame, title)[1] :])


def value_styles(frame: Frame) -> dict:
    """Return the style in the middle of each card."""
    regions = card_regions(frame).items()
    return {n: style_by_id(frame.inks[hit.y + hit.height // 2][hit.x]) for n, hit in regions}


def test_steps_have_few_words_and_numbers() -> None:
    densities = [density_of(step.text()) for step in guided_steps()]
    assert median(each.words for each in densities) <= 165
    assert median(each.numbers for each in densities) <= 35
    for step, density in zip(guided_steps(), densities, strict=True):
        is_table = step.screen == "compare" or step.narration.summary
        assert density.words <= (210 if is_table else 190), step.text()


@pytest.mark.parametrize("size", SIZES)
def test_panels_stay_in_their_places(size) -> None:
    frames = [step.frame(size) for step in overview_steps()]
    places = {tuple(title_place(frame, title) for title in TITLES.values()) for frame in frames}
    assert len(places) == 1


@pytest.mark.parametrize(("has_colour", "lit"), [(True, "━"), (False, "═")])
def test_only_the_views_in_focus_have_a_heavy_border(has_colour, lit) -> None:
    for step in overview_steps():
        frame, focus = step.frame(colour=has_colour), step.scene.focus
        for view, title in TITLES.items():
            x, y = title_place(frame, title)
            is_lit = lit in frame.lines()[y][x : x + 30]
            # Membership and Messages share a border.
            assert is_lit == (view in focus or (view == "messages" and "membership" in focus))


@pytest.mark.parametrize("palette", ["dark", "light", "contrast"])
def test_muted_views_stay_readable(palette) -> None:
    theme, inks = Theme("truecolor", palette), set()
    for step in overview_steps():
        frame = step.frame()
        for chars, row in zip(frame.chars, frame.inks, strict=True):
            inks.update(ink for char, ink in zip(chars, row, strict=True) if char.isalnum())
    faded = [style for style in map(style_by_id, inks) if style.mark == "faded"]
    assert faded
    for style in faded:
        colours = (each.get_truecolor().hex for each in theme.fg_and_bg_colours(style))
        assert contrast(*colours) >= 4.5, style


def test_stages_stay_bright_during_a_recovery() -> None:
    kill, write, start = steps_of_experiment("hint")
    for step in kill, write, start:
        assert "recovery" not in step.scene.focus
        lit, plain = step.frame(), step.frame(narration=step.narration._replace(focus=()))
        _, y = title_place(lit, "5 Recovery")
        assert lit.inks[y : y + 4] == plain.inks[y : y + 4]


def test_outdated_value_is_the_only_filled_one_before_its_repair() -> None:
    step = steps_of_experiment("lost hint")[1]
    copies = followed_copies(step.scene).nodes.values()
    outdated = [copy.node for copy in copies if copy.state == "outdated"]
    filled = [name for name, style in value_styles(step.frame()).items() if style.bg != "bar.bg"]
    assert filled == outdated != []


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_split_has_one_colour_and_one_opinion_for_each_side(size) -> None:
    step = steps_of_experiment("fork")[3]
    frame, copies = step.frame(size), followed_copies(step.scene).nodes.values()
    assert any(copy.hints_for and not copy.is_replica for copy in copies)
    styles = value_styles(frame)
    pairs = {(copy.values, styles[copy.node].bg) for copy in copies if copy.values}
    assert len(pairs) == len({colour for _, colour in pairs}) == 2
    opinions = next(line for line in frame.lines() if " sees " in line or "┃sees" in line)
    assert opinions.count("dead") == 2


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_no_label_covers_an_arrow_in_a_split(size) -> None:
    for step in steps_of_experiment("fork")[1:4]:
        messages = below(step.frame(size), "4 Messages")
        arrows = [line for line in messages.splitlines() if re.search("[◀▶]", line)]
        assert arrows
        assert all(re.search("[─╌]", line) for line in arrows), messages


def test_views_have_no_unexplained_term_or_count() -> None:
    for step in overview_steps():
        views = below(step.frame(), "2 Ring")
        assert not re.search(r"\d hints(?!.*other (clients|keys))", views), views
        assert not re.search(r"[│┃] replicas +\d", views), views
    result = below(steps_of_experiment("hint")[-1].frame(), "4 Messages")
    assert "Anti-entropy" not in result.partition("5 Recovery")[0]


def test_storing_and_delivering_a_hint_each_have_one_name() -> None:
    *_, stored, delivered = steps_of_experiment("hint")
    assert "▸ Keep hints" in stored.text()
    assert re.search(r"Hinted handoff .*─ hint \w+ ─", delivered.text())
    assert "✓ Hinted handoff" in delivered.text()
    scene = delivered.scene
    assert pictured_story(scene, followed_copies(scene)).caption.term == "Hinted handoff"


def test_stage_that_waits_for_the_reader_has_no_time() -> None:
    lines = below(steps_of_experiment("hint")[-1].frame(), "5 Recovery").splitlines()
    chips = re.finditer(r"[^›]+", lines[1])
    captions = [lines[2][chip.start() : chip.end()] for chip in chips]
    assert density_of(captions[3]).numbers == 0
    assert density_of(captions[0]).numbers == 1


def test_return_of_a_removed_node_draws_its_copies_and_not_a_late_hint() -> None:
    scene = steps_of_experiment("rebuild")[-1].scene
    stage = stage_of(scene.view, recent_incident(scene), "returned")
    late = Report("hints delivered", "n3", stage.record.began, peer=stage.subject, count=1)
    episode = replace(stage.episode, reports=(*stage.episode.reports, late))
    picture = hints.hinted_handoff(stage._replace(episode=episode))
    assert [row.meaning.kind for row in picture.brief_steps] == ["followed copy", "replicas copied"]
    assert "hints delivered" not in [each.kind for each in picture.caption.meanings]


def test_verdict_credits_a_return_only_with_the_hints_that_it_brought() -> None:
    step = steps_of_experiment("rebuild")[-1]
    incident = recent_incident(step.scene)
    assert incident.stage("hints").count > incident.stage("returned").count
    text = step.frame((240, 50), narration=None).lines()[1]
    assert "is back" in text
    findings = assess_health(step.scene.view, step.scene.now).findings
    assert f"{incident.stage('hints').count} hints" not in repr(findings)
    assert "✓ Catch up" in step.text()


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_join_explains_the_gain_of_an_old_node(size) -> None:
    for step in steps_of_experiment("join"):
        taker = last_join_result(step.scene.view, step.scene.now).shed.taker
        assert re.search(rf"\+{taker} [a-z]+ ", step.text(size)), step.text(size)


def test_small_ring_names_only_the_replicas_of_the_key() -> None:
    step = guided_steps()[0]
    ring = [line[:24] for line in below(step.frame(SMALL), "2 Ring").splitlines()[:15]]
    replicas = [copy.node for copy in followed_copies(step.scene).nodes.values() if copy.is_replica]
    assert sorted(re.findall(r"n\d", "\n".join(ring))) == replicas


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_every_result_keeps_its_picture(size) -> None:
    results = {name: steps_of_experiment(name)[-1] for name in ("hint", "fork", "rebuild", "join")}
    _, lost, repaired, _, compared = steps_of_experiment("lost hint")
    results |= {"lost hint": lost, "read repair": repaired, "anti-entropy": compared}
    for name, step in results.items():
        assert name in step.frame(size).pictures, step.text(size)
    removal = steps_of_experiment("rebuild")[-2]
    assert sum(map(int, figures(removal.frame(size), "partitions").values())) == 24


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_comparison_adds_one_design_in_each_step(size) -> None:
    designs = "majority", "failover", "masterless", "single", "primary"
    for count, step in zip((1, 2, 3, 3), steps_of_experiment("compare"), strict=True):
        rows = re.findall(r"^[┃│] ?(\w+)", step.text(size), re.MULTILINE)
        assert [each for each in rows if each in designs] == list(designs[:count])


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_lost_hint_has_the_failure_the_hint_the_wipe_and_the_return_in_order(size) -> None:
    messages = below(steps_of_experiment("lost hint")[1].frame(size), "4 Messages")
    assert re.search(r"(?s)is down.*has hint.*✕ wiped.*returns", messages), messages


def test_fork_counts_the_writes_through_each_node() -> None:
    step = steps_of_experiment("fork")[-2]
    vectors = below(step.frame(), "Why siblings?")
    assert "(2nd)" in "\n".join(step.frame(narration=None).lines())
    assert "(2nd)" not in vectors
    for branch in step.scene.view.followed.fork.branches:
        node = branch.siblings[0].replica
        total = sum(n for actor, n in branch.context.items() if actor.startswith(f"{node}."))
        assert f"{node}:{total}" in vectors


def test_replacing_the_siblings_changes_no_earlier_vector() -> None:
    before, after = (
        set(re.findall(r"n\d:\d+(?: n\d:\d+)*", below(step.frame(), "Why siblings?")))
        for step in steps_of_experiment("fork")[-2:]
    )
    assert before < after
    fork = steps_of_experiment("fork")[-2].scene.view.followed.fork
    writers = {actor.partition(".")[0] for record in fork.records for actor in record.context}
    assert all(set(re.findall(r"n\d", vector)) == writers for vector in before)


def test_handoff_of_a_lost_hint_is_no_success() -> None:
    for step in steps_of_experiment("lost hint")[1:]:
        assert "hint lost" in below(step.frame(), "5 Recovery")
        assert all("✓ Hinted handoff" not in step.text(size) for size in SIZES)


def test_write_with_a_hint_has_one_label_and_every_copy() -> None:
    # Only the write on the small side can't reach a quorum without its hint.
    for step, sloppy in (steps_of_experiment("hint")[1], 0), (steps_of_experiment("fork")[3], 1):
        messages = below(step.frame(), "4 Messages")
        assert (messages.count("✓ quorum"), messages.count("sloppy")) == (1, sloppy), messages
        assert "of 3" not in messages
    holders = [copy for copy in followed_copies(step.scene).nodes.values() if copy.values]
    assert messages.count("stored") == len(holders) == 5


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_split_marks_only_the_hints_of_fallback_nodes(size) -> None:
    step = steps_of_experiment("fork")[3]
    holders = [copy for copy in followed_copies(step.scene).nodes.values() if copy.hints_for]
    assert any(copy.is_replica for copy in holders)
    drawn = cards(step.frame(size))
    marked = [copy for copy in holders if "hint" in " ".join(drawn[copy.node])]
    assert marked == [copy for copy in holders if not copy.is_replica] != [], step.text(size)


def test_every_sentence_fits_the_smallest_window() -> None:
    for step in guided_steps():
        caption = step.narration.caption
        assert max(map(len, (caption.rules[-1], caption.events[-1]))) <= 76, caption
        assert max(map(len, (caption.rules[0], caption.events[0]))) <= 116, caption


@pytest.mark.parametrize(
    ("options", "until", "words"),
    [
        ({"architecture": "failover"}, "to write", "another node is the new master"),
        ({"nodes": 3}, "to start", "a hint: a copy"),
    ],
)
async def test_strip_explains_what_another_cluster_shows(monkeypatch, options, until, words):
    speed_up(monkeypatch)
    run = ReaderRun(SMALL, **options)
    await run.obey(until=until)
    await run.wait(2)
    assert words in run.strip, run.text


async def test_immediate_kill_leaves_values_on_the_cards(monkeypatch) -> None:
    speed_up(monkeypatch)
    next_write = DemoKeyWriter.next_write

    def only_if_ordered(writer, *arguments):
        return next_write(writer, *arguments) if writer._ordered_write else None

    # The key comes before the writer's first scheduled write.
    monkeypatch.setattr(DemoKeyWriter, "next_write", only_if_ordered)
    run = ReaderRun(LARGE)
    assert not any(map(run.stored, run.world.hosts))
    run.press("k")
    for _ in range(12):
        await run.next_frame(250 * MS)
    (victim,) = (name for name, host in run.world.hosts.items() if not host.running)
    assert run.stored(victim)
    assert sum(len(rows) == 3 for rows in cards(run.frame).values()) >= 3, run.text
