"""Tests of the export of recordings to SVG, HTML and asciicast files.

`python -m tests.docs.screenshots` regenerates the README's animation.
"""

from __future__ import annotations

import json
import os
import re
from errno import ENOSPC
from itertools import pairwise
from pathlib import Path
from xml.etree import ElementTree

import pytest

import masterless
from cluster.observe.recording.reader import Recording
from tests.support.chromium import NEEDS_CHROMIUM, chromium
from tests.tui.export.readme_animation import PICTURE, readme_animation, readme_frames
from tui.draw.svg import QUARTERS
from tui.export.files import (
    ExportOptions,
    export_timeline,
    partial_export_notes,
)

ROOT = Path(__file__).parents[3]
RECORDING = Path(__file__).parents[2] / "cluster/observe/recording/killed-n3.rec"


@pytest.mark.slow
def test_the_readme_shows_the_current_overview() -> None:
    # Compared outside the assertion, because pytest is very slow to diff texts of this size.
    is_current = readme_animation() == PICTURE.read_text("utf-8")
    assert is_current, "the Overview has changed; run python -m tests.docs.screenshots"
    assert f"]({PICTURE.relative_to(ROOT)})" in (ROOT / "README.md").read_text()


@pytest.mark.slow
def test_readme_animation_shows_its_first_result_within_30_seconds() -> None:
    times = (
        now_s for now_s, frame in readme_frames() if "declared it dead" in " ".join(frame.lines())
    )
    assert next(times) <= 30


def test_readme_animation_leads_from_the_first_screen_to_the_hint_and_its_delivery() -> None:
    text = " ".join(" ".join(ElementTree.parse(PICTURE).getroot().itertext()).split())
    for label in ("Guided demo", "Experiment 1 of 6", "suspects n4", "SIMULATED"):
        assert label in text
    assert re.search(
        r"n4 missed the write of (\w+), so the fallback node n2 keeps a hint.*received \1 from n2",
        text,
    )


@pytest.mark.slow
@pytest.mark.parametrize("why", [OSError(ENOSPC, "No space left on device"), KeyboardInterrupt()])
def test_failed_export_keeps_the_existing_file(
    why: BaseException, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "kept.svg"
    with Recording(RECORDING) as recording:
        export_timeline(recording, file, ExportOptions(at_us=200_000))
    older_picture = file.read_text()

    def full(path: Path, _text: str, **_options: object) -> int:
        path.touch()
        raise why

    with Recording(RECORDING) as recording, monkeypatch.context() as patched:
        patched.setattr(Path, "write_text", full)
        with pytest.raises(type(why)):
            export_timeline(recording, file, ExportOptions(at_us=300_000))
    assert file.read_text() == older_picture
    assert [path.name for path in tmp_path.iterdir()] == ["kept.svg"]


def test_animation_shows_one_version_of_each_row_at_a_time() -> None:
    svg = "{http://www.w3.org/2000/svg}"
    shown: dict[str, list[tuple[float, float]]] = {}
    for row in ElementTree.parse(PICTURE).iter(f"{svg}g"):
        step = row.find(f"{svg}animate")
        text = row.find(f"{svg}text")
        if step is None or text is None:
            continue
        times = [float(time) for time in step.attrib["keyTimes"].split(";")]
        at = step.attrib["values"].split(";").index("visible")
        end = times[at + 1] if at + 1 < len(times) else 1.0
        shown.setdefault(text.attrib["y"], []).append((times[at], end))
    assert len(shown) > 10
    for spans in shown.values():
        assert all(end <= begin for (_, end), (begin, _) in pairwise(spans))


@pytest.mark.slow
def test_cast_ends_with_the_same_text_as_the_svg(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cast, svg = tmp_path / "a.cast", tmp_path / "a.svg"
    where = ["--at", "4", "--screen", "members"]
    assert masterless.main(["replay", str(RECORDING), "--export", str(cast), *where]) == 0
    assert masterless.main(["replay", str(RECORDING), "--export", str(svg), *where]) == 0
    head, only = map(json.loads, cast.read_text().splitlines())
    assert (head["version"], head["width"], head["height"]) == (2, 110, 34)
    plain = re.sub(r"\x1b\[[?\d;]*[a-zA-Z]", "", only[2])
    drawn = "".join(ElementTree.parse(svg).getroot().itertext())
    shapes = dict.fromkeys(map(ord, QUARTERS))  # The SVG draws block characters as paths.
    assert plain.translate(shapes) == "".join(drawn.split()).translate(shapes)
    assert "members" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "why"),
    [
        (["a.gif"], "convert it with agg"),
        (["a.svg", "--at", "900"], "is outside the recording, which is 5 s long"),
        (["a.svg", "--at", "noon"], "noon"),
        (["a.svg", "--select", "n9"], "unknown node n9. Choose from: n1"),
        (["a.svg", "--serve", "0"], "cannot be used with --serve"),
    ],
)
def test_invalid_export_fails_without_writing_a_file(
    words: list[str],
    why: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.chdir(tmp_path)
    assert masterless.main(["replay", str(RECORDING), "--export", *words]) == 2
    assert why in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("words", [["--at", "0"], ["--for", "2"], ["--screen", "ring"]])
def test_export_option_without_export_is_rejected(
    words: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["replay", str(RECORDING), *words]) == 2
    assert "--export FILE" in capsys.readouterr().err


@pytest.mark.slow
def test_animation_stops_at_the_end_of_the_recording(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A frame after the end of the recording would wrongly show all nodes as unresponsive."""
    file = tmp_path / "A.CAST"
    words = ["--at", "4", "--for", "60", "--glyphs", "ascii"]
    assert masterless.main(["replay", str(RECORDING), "--export", str(file), *words]) == 0
    assert "overview, 1.25 s, " in capsys.readouterr().out
    assert json.loads(file.read_text().splitlines()[-1])[0] == 1.25
    assert "●" not in file.read_text()
    assert "REPLAY" in file.read_text()
    assert "LIVE" not in file.read_text()
    assert "quit" not in file.read_text()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a.svg", "a.cast", "a.html"])
@pytest.mark.parametrize("duration", [[], ["--for", "0.25"]], ids=["still", "animation"])
def test_a_partial_export_names_the_options_for_the_rest(
    name: str, duration: list[str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / name
    command = ["replay", str(RECORDING), "--export", str(file), "--at", "2", *duration]
    assert masterless.main(command) == 0
    flags = re.search(r"--at \S+ --for \S+", capsys.readouterr().out)
    assert flags is not None
    text = file.read_text()
    if name.endswith(".svg"):
        text = "".join(ElementTree.fromstring(text).itertext())
    assert "".join(flags.group().split()) in "".join(text.split())


@pytest.mark.slow
def test_the_suggested_options_export_everything(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.cast"
    command = ["replay", str(RECORDING), "--export", str(file), "--screen", "events"]
    assert masterless.main(command) == 0
    flags = re.search(r"--at \S+ --for \S+", capsys.readouterr().out)
    assert flags is not None
    assert masterless.main([*command, *flags.group().split()]) == 0
    assert "--for" not in capsys.readouterr().out + file.read_text()


@pytest.mark.slow
def test_an_export_that_reaches_the_frame_limit_is_reported_as_partial(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    options = ExportOptions(at_us=100_000, lasting_us=60_000_000)
    with Recording(RECORDING) as recording:
        assert not partial_export_notes(recording, options)
        monkeypatch.setattr("tui.export.files.EXPORT_FRAMES_MAX", 5)
        notes = partial_export_notes(recording, options)
    assert all("1.1 s" in note and "--at" in note for note in notes)
    assert len(notes[-1]) <= 78


@pytest.mark.slow
@NEEDS_CHROMIUM
@pytest.mark.real
async def test_html_export_plays_every_screen_and_explains_its_terms(tmp_path: Path) -> None:
    file = tmp_path / "My lecture.html"
    words = ["--for", "2", "--screen", "members", "--theme", "light"]
    assert masterless.main(["replay", str(RECORDING), "--export", str(file), *words]) == 0
    shown = "document.getElementById('picture')?.textContent"
    async with chromium(tmp_path) as browser:
        page = await browser.open(file.as_uri())
        await page.until("document.querySelectorAll('nav button').length >= 7")
        buttons = "[...document.querySelectorAll('nav button')].map((it) => it.textContent)"
        assert (await page.evaluate(buttons))[:3] == ["1 Overview", "2 Ring", "3 Members"]
        assert "--for" in await page.evaluate("document.getElementById('note').textContent")
        assert "HEALTHY" in await page.evaluate(shown)
        await page.press("]")
        await page.until(f"!{shown}.includes('HEALTHY')")
        await page.evaluate("document.getElementById('speed').value = 4")
        await page.press("5", "Space")
        await page.until(
            "document.getElementById('at').value === document.getElementById('at').max"
        )
        await page.until("document.getElementById('play').textContent === '▶'")
        assert "Suspect" in await page.evaluate(shown)
        await page.evaluate(
            "document.querySelector('[data-word=Suspect]')"
            ".dispatchEvent(new MouseEvent('click', {bubbles: true}))"
        )
        output = await page.evaluate("document.getElementById('meaning').textContent")
        assert output.startswith("Suspect – ")
        address = await page.evaluate("location.href")
        phone = await browser.open(address, size=(390, 760), phone=True)
        await phone.until(f"{shown}.includes('Suspect')")
        assert await phone.evaluate("document.documentElement.scrollWidth") <= 390
        assert (page.errors, phone.errors) == ([], [])
        assert {*page.requests, *phone.requests} <= {file.as_uri(), address}


@pytest.mark.slow
def test_animation_starts_before_the_first_mark(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The viewer must see the healthy cluster before the failure."""
    file = tmp_path / "a.cast"
    words = ["--for", "3", "--size", "120x36"]
    assert masterless.main(["replay", str(RECORDING), "--export", str(file), *words]) == 0
    _head, first, *rest = map(json.loads, file.read_text().splitlines())
    assert "HEALTHY" in first[2]
    assert "DEGRADED" in "".join(output for _at, _o, output in rest)
    assert "overview, 3 s" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.long
def test_html_export_is_animated_unless_a_time_is_given(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The default export is an animation, because a single frame at the first recorded event would
    show only the start of the failure.
    """
    words = ["replay", str(RECORDING), "--export", str(tmp_path / "a.html")]
    assert masterless.main(words) == 0
    assert re.search(r", [\d.]+ s, ", capsys.readouterr().out)
    assert masterless.main([*words, "--at", "3"]) == 0
    assert not re.search(r", [\d.]+ s, ", capsys.readouterr().out)


@pytest.mark.slow
def test_bundled_recording_is_exported_from_its_first_frame(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """In this recording, the first timeline events happen before any node has started."""
    recording = str(ROOT / "talk" / "slides" / "road.rec")
    export_to = ["replay", recording, "--export", str(tmp_path / "a.svg")]
    assert masterless.main(export_to) == 0
    assert masterless.main([*export_to, "--at", "0"]) == 2
    found = re.search(r"(--at) ([\d.]+)$", capsys.readouterr().err.strip())
    assert found is not None
    assert masterless.main([*export_to, *found.groups()]) == 0


@pytest.mark.slow
def test_recording_with_a_non_utf8_name_is_exported(tmp_path: Path) -> None:
    strange = tmp_path / os.fsdecode(b"caf\xe9.rec")
    strange.write_bytes(RECORDING.read_bytes())
    assert masterless.main(["replay", str(strange), "--export", str(tmp_path / "a.svg")]) == 0
    ElementTree.parse(tmp_path / "a.svg")
