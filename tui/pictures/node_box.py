"""A node in the cluster picture, drawn as a card.

      ✕ n3 killed     The first row has the node's name and state, in the colour of that state.
         milk         The second row has the node's value for the followed key.
       outdated       The third row has the role of that copy.

A card with two rows marks the role beside the value, and a card with one row has only the name.
A picture without values shows each node's share of the ring and its tag instead.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from cluster.observe.details.short_values import shortened, sibling_texts
from cluster.util.text_width import pad_to_width, text_width
from cluster.values.replicas import TOMBSTONE
from tui.draw.frame import CONTROL_REPLACEMENTS, CellStyle, ClickRegion, ColourRole, Frame
from tui.draw.panel import Box, first_fitting, fit

KEY_MARK: Final = "◆"
HINT_MARK: Final = "◇"

Condition = Literal["up", "joining", "doubtful", "down"]

FILLS: Final[dict[Condition, str]] = {
    "up": "node.bg",
    "joining": "joining",
    "doubtful": "warn",
    "down": "bad",
}
_BODY: Final = "bar.bg"
_CAPTION: Final = CellStyle("muted", _BODY)


class NodeBadge(NamedTuple):
    """A label on the bottom row of a node's box. If the box is only one row high, only the label's
    symbol is shown.
    """

    symbol: str
    texts: tuple[str, ...]
    """Variants of the text after the symbol, longest first."""
    role: str


ValueKind = Literal[
    "current",
    "concurrent",
    "siblings",
    "hint",
    "unconfirmed",
    "outdated",
    "missing",
    "none",
    "tombstone",
    "purged",
]
"""How a node's copy of the followed key compares with the other copies.

"current" is the newest value, and "concurrent" is a value that conflicts with it. "siblings" are
several conflicting values on one node. A "hint" is kept for another node. No client was told that an
"unconfirmed" value is saved. "missing" means that a replica lacks the key, and "none" that the node
has no copy and needs none. A "tombstone" is the newest version of a deleted key, until it is "purged".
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
    note_role: ColourRole = "muted"
    placeholder: str = ""
    """The text in place of a missing value, such as "no value"."""


def with_tombstone_as_note(stored: StoredValue) -> StoredValue:
    """Move a tombstone from among its siblings to the note, where a narrow card can spell it out."""
    if stored.kind != "siblings" or stored.is_last_known or stored.values.count(TOMBSTONE) != 1:
        return stored
    values = tuple(value for value in stored.values if value != TOMBSTONE)
    return stored._replace(values=values, notes=(f"+ {TOMBSTONE}", "+ delete", *stored.notes))


_VALUE_STYLES: Final[dict[ValueKind, CellStyle]] = {
    "current": CellStyle("badge", "accent", bold=True),
    "concurrent": CellStyle("badge", "gossip", bold=True),
    "siblings": CellStyle("badge", "gossip", bold=True),
    "hint": CellStyle("badge", "warn", bold=True),
    "unconfirmed": CellStyle("warn", _BODY, bold=True),
    "outdated": CellStyle("muted", _BODY, mark="strike"),
    "missing": CellStyle("bad", _BODY, bold=True),
    "none": CellStyle("muted", _BODY),
    "tombstone": CellStyle("badge", "muted", bold=True),
    "purged": CellStyle("muted", _BODY, mark="strike"),
}


class NodeBox(NamedTuple):
    """Everything that is drawn for one node."""

    name: str
    label: str
    """The name, shortened if it is long."""
    condition: Condition = "up"
    symbol: str = ""
    """The symbol of the node's state, or the mark of a master. Empty for other healthy nodes."""
    caption: str = ""
    """The state, its cause or the role, in one word."""
    tags: tuple[NodeBadge, ...] = ()
    selected: bool = False
    share: str = ""
    """The node's part of the ring, such as "41 replicas", or a recent change, such as "gets 4"."""
    is_new: bool = False
    """Whether the node has just joined the ring."""
    stored: StoredValue | None = None
    """The node's copy of the followed key, or None if the picture shows no values."""

    @property
    def has_value_row(self) -> bool:
        """Whether the node stores the followed key or should store it."""
        return self.stored is not None and self.stored.kind != "none"


def node_bounds(node: NodeBox, box: Box) -> Box:
    """Return the rectangle that a drawn node covers. The last column of one row is for a tag."""
    if box.height == 1 and _one_row_tag(node) is None:
        return box._replace(width=box.width - 1)
    return box


def text_and_fill_colours(node: NodeBox) -> tuple[str, str]:
    """Return the colour roles for the text and the background of a node's filled box."""
    if (node.selected or node.is_new) and node.condition == "up":
        return "badge", "selection"
    return "title" if node.condition == "up" else "badge", FILLS[node.condition]


def value_style(stored: StoredValue) -> CellStyle:
    """Return the style of a value. Only a value that its node can serve has a bright fill."""
    if stored.is_last_known and stored.kind not in ("outdated", "missing", "unconfirmed"):
        return CellStyle("", _BODY)
    return _VALUE_STYLES[stored.kind]


def paint_node(frame: Frame, node: NodeBox, box: Box, *, use_colour: bool) -> None:
    """Draw a node, and make it clickable."""
    text_role, fill = text_and_fill_colours(node)
    if node.condition == "down" and not use_colour:
        text_role, fill = "bad", ""
    style = CellStyle(text_role, fill, bold=True)
    # White alone marks the selection only on a healthy node, and only in colour.
    is_pointed = node.selected and not (use_colour and node.condition == "up")
    if box.height == 1:
        _paint_one_row_node(frame, node, box, style, is_pointed=is_pointed)
    else:
        _paint_card(frame, node, box, style, is_pointed=is_pointed)
    frame.add_hitbox(*node_bounds(node, box), node.name)


def _one_row_tag(node: NodeBox) -> NodeBadge | None:
    if node.stored is None:
        return node.tags[0] if node.tags else None
    if node.stored.kind == "hint":
        return NodeBadge(HINT_MARK, (), "warn")
    if node.stored.kind in ("current", "concurrent", "siblings", "tombstone"):
        return NodeBadge(KEY_MARK, (), _VALUE_STYLES[node.stored.kind].bg)
    return None


def _paint_one_row_node(
    frame: Frame, node: NodeBox, box: Box, style: CellStyle, *, is_pointed: bool
) -> None:
    text = pad_to_width(f"{node.symbol or ' '}{node.label}", box.width - 1)
    frame.text(box.x, box.y, text, style.fg, bg=style.bg, bold=True)
    if is_pointed:
        frame.text(box.right - 2, box.y, "◂", style.fg, bg=style.bg, bold=True)
    if tag := _one_row_tag(node):
        frame.text(box.right - 1, box.y, tag.symbol, "badge", bg=tag.role, bold=True)


def _paint_card(
    frame: Frame, node: NodeBox, box: Box, style: CellStyle, *, is_pointed: bool
) -> None:
    header, body = box.split_top(1)
    name = f"{node.symbol} {node.label}".strip()
    titles = [name, f"{node.symbol}{node.label}", node.label]
    is_body_full = node.stored is not None or bool(node.share) + len(node.tags) >= body.height
    is_state_or_role = bool(node.symbol) or node.is_new
    captioned: list[str] = []
    if node.caption and is_state_or_role and is_body_full:
        # The caption of a node that is down says more than its symbol.
        short_name = node.label if node.condition == "down" else f"{node.symbol}{node.label}"
        captioned = [f"{name} {node.caption}", f"{short_name} {node.caption}"]
        titles[:0] = captioned
    if is_pointed:
        pointed = [f"▸{title}" for title in titles]
        if (
            node.condition == "down"
        ):  # A killed node is usually selected, and the cause matters more.
            pointed[2:2] = titles[:2]
        titles = pointed + titles
        captioned += pointed[: len(captioned)]
    title = first_fitting(titles, box.width)
    if node.stored is None and not (node.caption or node.share or node.tags):
        paint_centred(frame, box, title, style)  # An empty body would mean "stores nothing".
        return
    paint_centred(frame, header, title, style)
    if node.stored is not None:
        _paint_stored_value(frame, node.stored, body)
    elif title in captioned:
        _paint_details(frame, node._replace(caption=""), body)
    else:
        _paint_details(frame, node, body)


def _paint_stored_value(frame: Frame, stored: StoredValue, body: Box) -> None:
    value_box, note_box = body.split_bottom(1 if body.height > 1 else 0)
    text = _value_text(stored, body.width, shows_role=not note_box.height)
    paint_centred(frame, value_box, text, value_style(stored))
    if note_box.height:
        note = first_fitting(stored.notes, body.width)
        paint_centred(frame, note_box, note, CellStyle(stored.note_role, _BODY))


def _value_text(stored: StoredValue, width: int, *, shows_role: bool) -> str:
    """Return the value in `width` columns. If `shows_role` is set, a mark gives the copy's role."""
    values = [value.translate(CONTROL_REPLACEMENTS) for value in stored.values]
    if not values:
        if stored.kind == "purged":  # Without its note, the placeholder would look like a value.
            return first_fitting([stored.placeholder * (not shows_role), *stored.notes], width)
        return first_fitting([stored.placeholder, "none"], width)
    text = shortened(TOMBSTONE, width=width) if values[0] == TOMBSTONE else values[0]
    if len(values) > 1:
        text = first_fitting(sibling_texts(values), width)
    if stored.kind == "unconfirmed":
        return f"{fit(text, width - 1)}?"
    if shows_role and stored.kind == "hint":
        return first_fitting([f"hint {text}", f"{HINT_MARK} {text}"], width) or fit(
            f"{HINT_MARK}{text}", width
        )
    if shows_role and stored.kind == "outdated":
        return first_fitting([f"old {text}"], width) or f"({fit(text, width - 2)})"
    return fit(text, width)


def _paint_details(frame: Frame, node: NodeBox, body: Box) -> None:
    """Fill the body of a card without a value. The share is the first detail to be left out."""
    style = CellStyle("bad" if node.condition == "down" else "", _BODY)
    rows = [(text, style) for text in _caption_rows(node, body)]
    if node.share and len(rows) + len(node.tags) < body.height:
        rows.append((first_fitting(_share_variants(node.share), body.width), _CAPTION))
    for tag in node.tags:
        variants = [f"{tag.symbol} {text}" for text in tag.texts]
        text = first_fitting([*variants, tag.symbol], body.width)
        rows.append((text, CellStyle("badge", tag.role, bold=True)))
    rows = rows[-body.height :]
    paint_centred(frame, body, "", _CAPTION)
    for y, (text, style) in enumerate(rows, start=body.y + (body.height - len(rows)) // 2):
        paint_centred(frame, Box(body.x, y, body.width, 1), text, style)


def _caption_rows(node: NodeBox, body: Box) -> list[str]:
    """Wrap or shorten a caption such as a version. Omit a long state, because it has a symbol."""
    if text_width(node.caption) <= body.width:
        return [node.caption] if node.caption else []
    if node.symbol:
        return []
    words = node.caption.split()
    if len(words) + len(node.tags) > body.height:
        return [fit(node.caption, body.width)]
    return [fit(word, body.width) for word in words]


def _share_variants(share: str) -> list[str]:
    """Return a share and its shorter forms. Only a share that starts with a figure has any."""
    figure = share.split()[0]
    return [share, f"owns {figure}", figure] if figure[0].isdigit() else [share]


def paint_centred(frame: Frame, box: Box, text: str, style: CellStyle) -> None:
    """Fill a box, and write a text in its middle."""
    for y in range(box.y, box.bottom):
        frame.text(box.x, y, " " * box.width, style.fg, bg=style.bg)
    width = text_width(text)
    x, y = box.x + (box.width - width) // 2, box.y + (box.height - 1) // 2
    frame.text(x, y, text, style.fg, bg=style.bg, bold=style.bold)
    if style.mark:
        frame.decorate_region(ClickRegion(x, y, width, 1, ""), style.mark)
