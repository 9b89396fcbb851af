"""`ClusterDiagram`, the description of the cluster picture that the terminal and the site both draw.

The description has no size. Positions on the ring are fractions of the full circle, clockwise from
the top, and colours are roles. Texts may come from users, so each painter must escape them.
"""

from __future__ import annotations

from typing import NamedTuple

from cluster.util.glyphs import GlyphSet
from tui.pictures.node_box import NodeBox
from tui.pictures.ring.band import Arc, ReplicaMark, RingSegment


class Arrow(NamedTuple):
    """A message, the traffic or a cut link between two nodes."""

    sender: str
    receiver: str
    label: str
    role: str
    lost: bool = False
    is_cut_link: bool = False
    is_hint: bool = False


class ClientBox(NamedTuple):
    """A client's latest request, and its result."""

    node: str
    """The node that received the request."""
    request: str
    result: str
    role: str
    is_earlier: bool = False
    """Whether a fault was injected or healed after the request."""


class RingMarker(NamedTuple):
    """A labelled marker that shows the position of a key or a partition on the ring."""

    turn: float
    labels: tuple[str, ...]
    """Variants of the label, longest first."""
    replicas: tuple[ReplicaMark, ...] = ()


class OwnedRange(NamedTuple):
    """Consecutive partitions that have the same master. `start` and `end` are fractions of the full
    circle.
    """

    start: float
    end: float
    owner: str


class ClusterDiagram(NamedTuple):
    """The content of the cluster picture. If `arcs` is empty, the ring of partitions is not drawn."""

    sides: tuple[tuple[NodeBox, ...], ...]
    """The nodes on each side of a split, or all nodes as one side."""
    arcs: tuple[Arc, ...] = ()
    ranges: tuple[OwnedRange, ...] = ()
    pin: RingMarker | None = None
    links: tuple[tuple[str, str], ...] = ()
    arrows: tuple[Arrow, ...] = ()
    segments: tuple[RingSegment, ...] = ()
    """The parts into which the band is cut, in clockwise order."""
    glyphs: GlyphSet = "braille"
    colour: bool = True
    captions: tuple[str, ...] = ()
    """Variants of a sentence that says where the followed key's values are, longest first."""
    caption_role: str = ""
    tag_width: int = 0
    """The width that the nodes should have for their tags, if there is room."""
    client: ClientBox | None = None
    """Only the site draws the client."""
    compared_pin: RingMarker | None = None
    """The position of a second key, which only the site draws."""
