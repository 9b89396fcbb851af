"""The commands that the stage accepts from a presenter view."""

from __future__ import annotations

from typing import Literal

PresenterCommand = Literal["next", "back", "go", "skip", "again", "recording", "still", "black"]
