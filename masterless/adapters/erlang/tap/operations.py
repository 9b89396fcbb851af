"""The operations of the distribution protocol, and the positions in their control tuples."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

Action = Literal[
    "send", "exit", "linked exit", "down", "spawn", "spawned", "monitor", "demonitor", "link", "unlink"
]  # fmt: skip


class Operation(NamedTuple):
    action: Action
    sender: int | None
    receiver: int | None
    reference: int | None = None
    content: int | None = None
    """None if the content follows the control tuple as a second term, or if there is none."""


ALTERNATE_ACTION: Final = 37
"""A message or an exit signal with flags, such as a priority (OTP 28)."""
EXIT_FLAG: Final = 16
OPERATIONS: Final = {
    1: Operation("link", 1, 2),
    2: Operation("send", None, 2),
    3: Operation("linked exit", 1, 2, content=3),
    4: Operation("unlink", 1, 2),
    6: Operation("send", 1, 3),
    8: Operation("exit", 1, 2, content=3),
    12: Operation("send", None, 2),
    13: Operation("linked exit", 1, 2, content=4),
    16: Operation("send", 1, 3),
    18: Operation("exit", 1, 2, content=4),
    19: Operation("monitor", 1, 2, reference=3),
    20: Operation("demonitor", 1, 2, reference=3),
    21: Operation("down", 1, 2, reference=3, content=4),
    22: Operation("send", 1, 2),
    23: Operation("send", 1, 2),
    24: Operation("linked exit", 1, 2),
    25: Operation("linked exit", 1, 2),
    26: Operation("exit", 1, 2),
    27: Operation("exit", 1, 2),
    28: Operation("down", 1, 2, reference=3),
    29: Operation("spawn", 2, None, reference=1),
    30: Operation("spawn", 2, None, reference=1),
    31: Operation("spawned", 4, 2, reference=1, content=4),
    32: Operation("spawned", 4, 2, reference=1, content=4),
    33: Operation("send", 1, 2),
    34: Operation("send", 1, 2),
    35: Operation("unlink", 2, 3),
    36: Operation("unlink", 2, 3),
    ALTERNATE_ACTION: Operation("send", 2, 3),
}
"""Operations with the same action differ in a trace token, or in where they have the content."""
ENDINGS: Final = ("exit", "linked exit", "down")


def action_of(code: int) -> Action | None:
    return OPERATIONS[code].action if code in OPERATIONS else None
