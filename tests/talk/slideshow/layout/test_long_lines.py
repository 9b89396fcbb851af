"""Tests that wrapping a long line keeps its text and takes linear work."""

from __future__ import annotations

import pytest

from cluster.util.text_width import text_width
from talk.deck.model import Block, BlockKind
from talk.slideshow.layout import lines
from talk.slideshow.layout.code import CONTINUATION
from talk.slideshow.layout.text import lay_out_blocks
from tui.draw import wrapping


@pytest.mark.parametrize("kind", ["code", "text"])
@pytest.mark.parametrize("unit", ["x", "[1, 2], ", "日本", "e\u0301"])
def test_each_character_is_measured_a_few_times(
    kind: BlockKind, unit: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    measured: list[int] = []

    def counting_width(text: str) -> int:
        measured.append(len(text))
        return text_width(text)

    for module in (lines, wrapping):
        monkeypatch.setattr(module, "text_width", counting_width)
    text = unit * (4_000 // len(unit))
    rows = lay_out_blocks([Block(kind, (((text, ""),),), language="json")], 0, 40, centre=False)
    assert sum(measured) < 12 * len(text)
    assert lines.block_width(rows) <= 40
    shown = "".join(map(lines.plain_text, rows)).replace(CONTINUATION, "")
    assert "".join(shown.split()) == "".join(text.split())
