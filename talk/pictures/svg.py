"""Full and incremental frame updates for the audience's web page. This module does no I/O."""

from __future__ import annotations

from typing import Final, Protocol

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from tui.draw.frame import Frame
from tui.draw.svg import TextRun
from tui.draw.themes import Palette


class TalkDisplay(Protocol):
    """The interface through which the web pages read what the talk currently displays."""

    @property
    def frame(self) -> Frame: ...

    @property
    def slide_title(self) -> str: ...

    @property
    def palette(self) -> Palette: ...


UPDATE_BYTES_MAX: Final = 8 * 1_048_576
"""Maximum size of one update in bytes, which allows for a full frame of the largest terminal."""
CELLS_MAX: Final = 1_000
"""Maximum width and height of a frame, in cells."""


class SvgUpdate(Struct, frozen=True):
    """A full frame, or the rows of a frame that changed."""

    width: int
    height: int
    ground: str
    """The background color, as #rrggbb."""
    title: str
    """The slide's title, which becomes the page title."""
    rows: dict[int, list[TextRun]]
    words: str = ""
    """Plain-text version of the text that is drawn in the large font."""


_encoder = msgspec.json.Encoder()
update_decoder: Final = msgspec.json.Decoder(SvgUpdate)


def encode_update(update: SvgUpdate) -> bytes:
    """Encode an update for the page server as JSON with a four-byte length prefix."""
    body = _encoder.encode(update)
    return len(body).to_bytes(4, "big") + body


class SvgCanvas:
    """The latest screen contents for web viewers, with a version number for each row.

    The versions let a viewer that missed some frames catch up with a single update that contains
    all changed rows. Viewers at the same version share one encoded message.
    """

    def __init__(self) -> None:
        self.version = 0
        """Number of updates applied so far."""
        self._latest = SvgUpdate(0, 0, "", "", {})
        self._rows: list[list[TextRun]] = []
        self._row_versions: list[int] = []
        self._encoded_updates: dict[int, str] = {}

    def apply(self, update: SvgUpdate) -> None:
        """Apply an update. An update that changes the frame size must contain every row."""
        if not (0 <= update.width <= CELLS_MAX and 0 <= update.height <= CELLS_MAX):
            return
        self.version += 1
        self._encoded_updates.clear()
        if (update.width, update.height) != (self._latest.width, self._latest.height):
            self._rows = [[] for _ in range(update.height)]
            self._row_versions = [self.version] * update.height
        self._latest = update
        for y, row in update.rows.items():
            if 0 <= y < update.height:
                self._rows[y] = row
                self._row_versions[y] = self.version

    def since(self, version: int) -> str:
        """Return the JSON update with all rows that changed after `version`. Version 0 returns the
        full frame.
        """
        text = self._encoded_updates.get(version)
        if text is None:
            rows = {y: row for y, row in enumerate(self._rows) if self._row_versions[y] > version}
            update = replace(self._latest, rows=rows)
            text = self._encoded_updates[version] = _encoder.encode(update).decode()
        return text
