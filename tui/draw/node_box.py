"""A node in the cluster picture: a filled box, or a hollow frame if the node is down."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.view.text_width import center, pad_to_width

Condition = Literal["up", "joining", "doubtful", "down"]

FILLS: Final[dict[Condition, str]] = {
    "up": "node.bg",
    "joining": "joining",
    "doubtful": "warn",
    "down": "bad",
}
LARGE_ROWS: Final = 5
"""Height of a box whose name is drawn in large letters."""
_FONT: Final = {
    "n": "... ... ##. #.# #.#",
    "0": "### #.# #.# #.# ###",
    "1": ".#. ##. .#. .#. ###",
    "2": "### ..# ### #.. ###",
    "3": "### ..# .## ..# ###",
    "4": "#.# #.# ### ..# ..#",
    "5": "### #.. ### ..# ###",
    "6": "### #.. ### #.# ###",
    "7": "### ..# ..# ..# ..#",
    "8": "### #.# ### #.# ###",
    "9": "### #.# ### ..# ###",
}


class NodeBadge(NamedTuple):
    """A label on the bottom row of a node's box. If the box is only one row high, only the label's
    symbol is shown.
    """

    symbol: str
    texts: tuple[str, ...]
    """Variants of the text after the symbol, longest first."""
    role: str


ValueKind = Literal["current", "concurrent", "siblings", "hint", "outdated", "missing", "none"]
"""How a node's copy of the followed key compares with the other copies.

"current" is the newest value, and "concurrent" is a value that conflicts with it. "siblings" are
several conflicting values on one node. A "hint" is kept for another node. "missing" means that a
replica lacks the key, and "none" that the node has no copy and needs none.
"""


class StoredValue(NamedTuple):
    """The copy of the followed key on one node."""

    kind: ValueKind
    values: tuple[str, ...] = ()
    """The value as printable text, or one text for each sibling."""
    notes: tuple[str, ...] = ()
    """Variants of the copy's role, longest first, such as "replica" or "hint for n3"."""
    is_last_known: bool = False
    """Whether the node has stopped responding, so that this is the last value that it reported."""


class NodeBox(NamedTuple):
    """Everything that is drawn for one node."""

    name: str
    label: str
    """The name, shortened if it is long."""
    condition: Condition = "up"
    symbol: str = ""
    """The symbol of the node's state, or the mark of a master. Empty for other healthy nodes."""
    caption: str = ""
    """The state or the role, in one word."""
    tags: tuple[NodeBadge, ...] = ()
    selected: bool = False
    share: str = ""
    """The node's part of the ring, such as "41/64", or a recent change of it, such as "+33"."""
    is_new: bool = False
    """Whether the node has just joined the ring."""
    stored: StoredValue | None = None
    """The node's copy of the followed key, or None if the picture shows no values."""


def node_bounds(node: NodeBox, box: Box) -> Box:
    """Return the rectangle that a drawn node covers. A node that is down is drawn as an outline,
    which is larger than the usual filled box.
    """
    if box.height == 1:
        return box if node.tags else box._replace(width=box.width - 1)
    if node.condition == "down":
        return Box(box.x - 1, box.y, box.width + 2, box.height + 1)
    return box


def text_and_fill_colours(node: NodeBox) -> tuple[str, str]:
    """Return the colour roles for the text and the background of a node's filled box."""
    if node.selected and node.condition == "up":
        return "badge", "selection"
    if node.is_new and node.condition == "up":
        return "badge", "accent"
    return "title" if node.condition == "up" else "badge", FILLS[node.condition]


def paint_node(
    frame: Frame, node: NodeBox, box: Box, *, use_colour: bool, block_font: bool
) -> None:
    """Draw a node. `block_font` says whether the glyph set has half blocks for large letters."""
    area = node_bounds(node, box)
    # White alone marks the selection only on a healthy node, and only in colour.
    pointed = node.selected and not (use_colour and node.condition == "up")
    if box.height == 1:
        _paint_one_row_node(frame, node, box, highlighted=pointed, use_colour=use_colour)
    elif node.condition == "down":
        _paint_outlined_node(frame, node, area, highlighted=pointed, block_font=block_font)
    else:
        _paint_filled_node(frame, node, box, highlighted=pointed, block_font=block_font)
    frame.add_hitbox(*area, node.name)


def _paint_one_row_node(
    frame: Frame, node: NodeBox, box: Box, *, highlighted: bool, use_colour: bool
) -> None:
    text_role, fill = text_and_fill_colours(node)
    text = pad_to_width(f"{node.symbol or ' '}{node.label}", box.width - 1)
    if node.condition == "down" and not use_colour:
        text_role, fill = "bad", ""
    frame.text(box.x, box.y, text, text_role, bg=fill, bold=True)
    if highlighted:
        frame.text(box.right - 2, box.y, "◂", text_role, bg=fill, bold=True)
    for tag in node.tags[:1]:
        frame.text(box.right - 1, box.y, tag.symbol, "badge", bg=tag.role, bold=True)


def _paint_filled_node(
    frame: Frame, node: NodeBox, box: Box, *, highlighted: bool, block_font: bool
) -> None:
    text_role, fill = text_and_fill_colours(node)
    rows = [""] * box.height
    letters = _name_in_block_letters(frame, node.label, box) if block_font else []
    if letters:
        beside = f" {node.share:5}" if node.share and len(letters[0]) + 6 < box.width else ""
        rows[1:4] = [
            line + text.ljust(len(beside))
            for line, text in zip(letters, ("", beside, ""), strict=True)
        ]
        rows[0] = f"{node.symbol} {node.caption}".strip() or ("" if beside else node.share)
    else:
        # The share goes below the name. A tag pushes both up, unless there is a caption above.
        middle = box.height // 2 - bool(node.share and node.tags and not node.caption)
        rows[middle] = first_fitting([f"{node.symbol} {node.label}".strip(), node.label], box.width)
        rows[middle - 1] = first_fitting([node.caption], box.width)
        rows[middle + 1] = node.share
    for row, text in enumerate(rows):
        bold = not text or text != node.share
        frame.text(box.x, box.y + row, center(text, box.width), text_role, bg=fill, bold=bold)
    if highlighted:
        frame.text(box.x, box.y + box.height // 2, "▸", text_role, bg=fill, bold=True)
        frame.text(box.right - 1, box.y + box.height // 2, "◂", text_role, bg=fill, bold=True)
    x = box.x
    for index, tag in enumerate(node.tags):
        # Only the last tag has a text, so that two tags fit on the row.
        width = box.right - x if index == len(node.tags) - 1 else 1
        variants = [f"{tag.symbol} {text}" for text in tag.texts]
        text = first_fitting([*variants, tag.symbol], width).center(width)
        x = frame.text(x, box.bottom - 1, text, "badge", bg=tag.role, bold=True)


def _paint_outlined_node(
    frame: Frame, node: NodeBox, area: Box, *, highlighted: bool, block_font: bool
) -> None:
    inner = area.inset(1, 1)
    letters = _name_in_block_letters(frame, node.label, area) if block_font else []
    name = f"{node.symbol} {node.label}"
    caption = first_fitting([node.caption.upper()], inner.width)
    rows = [*letters, f"{node.symbol} {caption}"] if letters else [name, caption]
    rows = [""] * ((inner.height - len(rows)) // 2) + rows + [""] * inner.height
    frame.text(area.x, area.y, f"█{'▀' * inner.width}█", "bad")
    frame.text(area.x, area.bottom - 1, f"█{'▄' * inner.width}█", "bad")
    for y, text in zip(range(inner.y, inner.bottom), rows, strict=False):
        frame.text(area.x, y, f"█{' ' * inner.width}█", "bad")
        frame.text(inner.x, y, center(text, inner.width), "title", bold=True)
    if highlighted:
        frame.text(inner.x, inner.y, "▸", "selection", bold=True)
        frame.text(inner.right - 1, inner.y, "◂", "selection", bold=True)


def _name_in_block_letters(frame: Frame, name: str, box: Box) -> list[str]:
    """Return a name in large letters, as three rows of half blocks.

    The result is empty if the box is too low, the name has more than three characters, or the font
    lacks one of them.
    """
    if box.height < LARGE_ROWS or len(name) > 3 or any(letter not in _FONT for letter in name):
        return []
    frame.add_alt_text(name)
    pixels = [".".join(_FONT[letter].split()[row] for letter in name) for row in range(5)]
    pixels.append("." * len(pixels[0]))
    return [
        "".join(" ▀▄█"[(a == "#") + 2 * (b == "#")] for a, b in zip(upper, lower, strict=True))
        for upper, lower in zip(pixels[::2], pixels[1::2], strict=True)
    ]
