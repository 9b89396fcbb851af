"""Where a scene is shown, as a part of what, and what its viewer may do.

These are independent. For example, a lesson runs in a terminal or in the web page.
"""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

Surface = Literal["terminal", "browser viewer", "web page", "slide", "file"]
"""A browser viewer mirrors a terminal's dashboard, and can't write files or stop the cluster. The
web page runs its own simulation, and shows the actions and a lesson's text itself.
"""

Faults = Literal["none", "links", "all"]
"""The faults that a dashboard can inject. It can only cut links if it didn't start the nodes."""

Capability = Literal[
    "write",  # Write keys, which only the demo and the simulator allow.
    "step",  # Control the messages of a simulation.
    "read logs",  # Show the output of the nodes.
    "list keys",  # Ask the nodes for their stored keys.
    "reset",  # Replace the cluster.
    "rerun",  # Replay the user's actions on the other designs.
    "open tutorial",
    "open talk",
]


class InLesson(Struct, frozen=True):
    """A lesson that the user takes."""

    awaits_prediction: bool = False
    """Whether a question is open. The verdict and the stages could answer it."""
    requested_write: tuple[str, str] | None = None
    """The key and the value that the step writes. Buttons suggest these."""
    is_picture: bool = False
    """Whether this is the picture beside the lesson's card. Only the card may suggest actions."""


class LessonClip(Struct, frozen=True):
    """A step of an exported lesson. Unlike a lesson, it plays without waiting for the user."""

    awaits_prediction: bool


class FromTalk(Struct, frozen=True):
    """The dashboard that the speaker has opened over a slide."""

    slide: str
    """The slide that the quit key returns to, such as "slide 8"."""


Mode = InLesson | LessonClip | FromTalk
