"""Tests of the themes: text contrast, node colours under colour blindness, and colour definitions."""

from __future__ import annotations

import re
from itertools import combinations
from pathlib import Path
from typing import Final

import pytest
from rich.color import Color
from rich.color_triplet import ColorTriplet

from tests.tui.draw.colour_vision import EYES, Eyes, apart, contrast, difference
from tests.tui.draw.every_screen import frames
from tui.draw.frame import CellStyle, Frame, intern_style, style_by_id
from tui.draw.themes import COLOURS, PALETTES, ColourDepth, Palette, Theme

COLOURED: Final[tuple[Palette, ...]] = ("dark", "light", "contrast")
FIXED: Final[tuple[ColourDepth, ...]] = ("truecolor", "256")
"""The colour depths that have exact RGB values. The 16-colour palette depends on the terminal."""
TEXT_MIN: Final[dict[Palette, float]] = {"dark": 4.5, "light": 4.5, "contrast": 7.0}
"""Minimum contrast ratio of text in each theme, from WCAG 2.2: criterion 1.4.3 (AA), and criterion
1.4.6 (AAA) for the high-contrast theme.
"""
BAND_MIN: Final[dict[Palette, float]] = {"dark": 2.4, "light": 2.4, "contrast": 4.5}
"""Minimum contrast of a node's faded colour, which is used for sparklines and arcs, not text."""
APART_MIN: Final[dict[ColourDepth, float]] = {"truecolor": 10.0, "256": 9.5}
DECORATION: Final = ("rule", "thread", "track", "border", "band")
XTERM: Final = (
    "#000000", "#cd0000", "#00cd00", "#cdcd00", "#0000ee", "#cd00cd", "#00cdcd", "#e5e5e5",
    "#7f7f7f", "#ff0000", "#00ff00", "#ffff00", "#5c5cff", "#ff00ff", "#00ffff", "#ffffff",
)  # fmt: skip
"""The default colours of xterm."""
XTERM_MIN: Final = 3.9
"""Minimum contrast of text in xterm, whose only grey has a ratio of 4.0 on white."""
ROOT: Final = Path(__file__).parents[3]


def shown(theme: Theme, ink: CellStyle) -> tuple[str, str]:
    """Return the foreground and background colours of a cell style, as #rrggbb."""
    return tuple(_hex(colour.get_truecolor()) for colour in theme.fg_and_bg_colours(ink))


def shown_in_xterm(palette: Palette, ink: CellStyle) -> tuple[str, str]:
    """Like `shown`, for the 16 colours of xterm, which draws bold text in the bright variant."""
    style = Theme("16", palette).style(intern_style(ink))
    foreground = style.color.number | 8 if style.bold else style.color.number
    return XTERM[foreground], XTERM[style.bgcolor.number]


def _hex(triplet: ColorTriplet) -> str:
    return triplet.hex


def written(frame: Frame) -> set[CellStyle]:
    """Return the cell styles that are used for text and numbers."""
    return {
        style_by_id(ink)
        for chars, inks in zip(frame.chars, frame.inks, strict=True)
        for char, ink in zip(chars, inks, strict=True)
        if char.isalnum()
    }


def test_colour_metrics_match_published_values() -> None:
    assert contrast("#000000", "#ffffff") == pytest.approx(21.0)
    assert contrast("#767676", "#ffffff") == pytest.approx(4.54, abs=0.01)
    # The expected values are from Sharma, Wu and Dalal 2005, table 1 (pairs 1, 7, 17 and 25).
    assert difference((50, 2.6772, -79.7751), (50, 0, -82.7485)) == pytest.approx(2.0425, abs=1e-4)
    assert difference((50, 0, 0), (50, -1, 2)) == pytest.approx(2.3669, abs=1e-4)
    assert difference((50, 2.5, 0), (73, 25, -18)) == pytest.approx(27.1492, abs=1e-4)
    assert difference((60.2574, -34.0099, 36.2677), (60.4626, -34.1751, 39.4387)) == pytest.approx(
        1.2644, abs=1e-4
    )
    assert apart("#ff0000", "#00ff00", "usual") > 80
    assert apart("#b30000", "#5c5c00", "deutan") < 10, (
        "red and olive look alike without green cones"
    )


@pytest.mark.slow
@pytest.mark.long
def test_all_screen_text_has_enough_contrast_in_every_theme() -> None:
    inks: dict[CellStyle, str] = {}
    for name, frame in frames():
        for ink in written(frame):
            inks.setdefault(ink, name)
    assert len(inks) > 40
    poor = [
        f"{palette} {depth}: {ink} {contrast(*shown(theme, ink)):.2f} ({name})"
        for palette in COLOURED
        for depth in FIXED
        for theme in [Theme(depth, palette)]
        for ink, name in inks.items()
        if contrast(*shown(theme, ink)) < TEXT_MIN[palette]
    ]
    poor += [
        f"{palette} xterm: {ink} {shown_in_xterm(palette, ink)} ({name})"
        for palette in COLOURED
        for ink, name in inks.items()
        if contrast(*shown_in_xterm(palette, ink)) < XTERM_MIN
    ]
    assert not poor, "\n".join(poor)


@pytest.mark.parametrize("palette", COLOURED)
@pytest.mark.parametrize("behind", ["good", "warn", "dead", "accent"])
def test_bold_badge_has_enough_contrast_in_xterm(palette: Palette, behind: str) -> None:
    assert contrast(*shown_in_xterm(palette, CellStyle("badge", behind, bold=True))) >= XTERM_MIN


@pytest.mark.parametrize("palette", COLOURED)
@pytest.mark.parametrize("depth", FIXED)
def test_every_text_role_has_enough_contrast_on_every_muted_background(
    palette: Palette, depth: ColourDepth
) -> None:
    theme = Theme(depth, palette)
    colours = COLOURS[palette]
    roles = [r for r in colours.roles if not r.endswith(".bg") and r not in DECORATION]
    # Skip the text colours that are never drawn on the default background.
    roles = [role for role in roles if role not in ("badge", "frozen")]
    for role in [*roles, *(f"owner{number}" for number in range(8))]:
        for behind in ("", "selected.bg"):
            ratio = contrast(*shown(theme, CellStyle(role, behind)))
            assert ratio >= TEXT_MIN[palette], f"{role} on {behind or 'the ground'}: {ratio:.2f}"
    for behind in [*(f"owner{number}" for number in range(8)), "selection"]:
        assert contrast(*shown(theme, CellStyle("badge", behind))) >= TEXT_MIN[palette]
    assert contrast(*shown(theme, CellStyle("frozen", "frozen.bg"))) >= TEXT_MIN[palette]


@pytest.mark.parametrize("palette", COLOURED)
def test_second_band_of_every_owner_has_enough_contrast(palette: Palette) -> None:
    theme = Theme("truecolor", palette)
    for number in range(8):
        assert contrast(*shown(theme, CellStyle(f"owner{number}b"))) >= BAND_MIN[palette]


@pytest.mark.parametrize("eyes", EYES)
@pytest.mark.parametrize("depth", FIXED)
@pytest.mark.parametrize("palette", COLOURED)
def test_eight_owner_colours_are_distinguishable(
    palette: Palette, depth: ColourDepth, eyes: Eyes
) -> None:
    # Any two of these colours can belong to adjacent series of a chart.
    theme = Theme(depth, palette)
    hues = [shown(theme, CellStyle(f"owner{number}"))[0] for number in range(8)]
    for one, other in combinations(hues, 2):
        assert apart(one, other, eyes) >= APART_MIN[depth], f"{one} {other}"


@pytest.mark.parametrize("eyes", EYES)
@pytest.mark.parametrize("depth", FIXED)
@pytest.mark.parametrize("palette", COLOURED)
def test_healthy_and_degraded_partitions_are_distinguishable(
    palette: Palette, depth: ColourDepth, eyes: Eyes
) -> None:
    theme = Theme(depth, palette)
    healthy, degraded = (shown(theme, CellStyle(role))[0] for role in ("band", "warn"))
    assert apart(healthy, degraded, eyes) >= APART_MIN[depth]


@pytest.mark.parametrize("palette", COLOURED)
def test_the_bands_of_one_owner_differ_in_every_depth(palette: Palette) -> None:
    for depth in ("truecolor", "256"):
        theme = Theme(depth, palette)
        for number in range(8):
            bands = {shown(theme, CellStyle(f"owner{number}{band}"))[0] for band in ("", "b", "c")}
            assert len(bands) == 3


def test_all_themes_define_the_same_roles() -> None:
    assert {frozenset(COLOURS[name].roles) for name in PALETTES} == {
        frozenset(COLOURS["dark"].roles)
    }
    assert all(len(COLOURS[name].owners) == 8 for name in PALETTES)


@pytest.mark.slow
def test_only_themes_define_colours() -> None:
    named = re.compile(r"#[0-9a-fA-F]{6}\b|Style\(color|Color\.parse")
    found = [
        path.relative_to(ROOT).as_posix()
        for folder in ("tui", "masterless/adapters", "masterless/mix")
        for path in sorted((ROOT / folder).rglob("*.py"))
        if "draw/themes/" not in path.as_posix() and named.search(path.read_text(encoding="utf-8"))
    ]
    assert found in (["tui/draw/themes.py"], ["tui/draw/themes.py", "tui/web/server.py"]), (
        "a page's own frame is HTML; all else asks the theme"
    )


def test_monochrome_styles_have_no_colour() -> None:
    roles = COLOURS["dark"].roles
    for theme in (Theme("none"), Theme("truecolor", "mono")):
        for ink in [*(CellStyle(role) for role in roles), *(CellStyle("", role) for role in roles)]:
            style = theme.style(intern_style(ink))
            assert style.color == style.bgcolor == Color.default()
