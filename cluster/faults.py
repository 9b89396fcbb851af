"""The table of faults: what can be done to a node, its links, its disk or its clock, and by whom.

Everything that offers, does or tells a fault reads it: keys and `:` of the dashboard, the command line,
a node's HTTP interface, decks, the lab and the simulator. To add one: a row here, what it does in
`cluster.sim.faults` and in whoever else can do it (`cluster.lab` or `cluster.runtime.transport_faults`).
"""

from __future__ import annotations

import re
from typing import Final, Literal, NamedTuple, get_args

LastingFault = Literal[
    "kill", "pause", "partition", "cut", "isolate", "loss", "delay", "wipe", "rot",
    "slow disk", "full disk", "skew", "join", "leave", "forget",
    "late start", "restore", "rollback", "misconfigure",
]  # fmt: skip
"""Faults that go on until something ends them."""
FaultKind = Literal[LastingFault, "start", "resume", "heal", "drain", "undrain"]
"""As facts and recordings spell them."""
FaultOrder = Literal[
    "kill", "start", "pause", "resume", "isolate", "cut", "partition", "heal", "lose", "slow",
    "wipe", "add", "drain", "leave", "undo",
]  # fmt: skip
"""What people can ask for while a cluster runs; `undo` takes the latest of them back."""
ORDERS: Final[dict[str, FaultOrder]] = {order: order for order in get_args(FaultOrder)}

Doer = Literal["lab", "node", "simulator", "dashboard", "shell", "deck"]
"""The lab acts on processes, a node (started with --allow-faults) on its own sockets, the simulator on its
world. A dashboard's `:`, `masterless fault` and a deck's cues offer what one of them can do."""
FaultArguments = Literal["nothing", "node", "pair", "side", "share", "node and time"]

LOST_PERCENT_MAX: Final = 90
"""Of all packets, by hand; what loses more is a cut."""
DELAY_MS_MAX: Final = 60_000
"""By which a node can be told to hold up what it sends."""


class Fault(NamedTuple):  # msgspec's Struct would cost `masterless --help` 20 ms
    kind: FaultKind
    takes: FaultArguments
    inverse: FaultKind
    done: str
    """Said of the node once it has happened: "n4 killed"."""
    help: str
    by: tuple[Doer, ...]
    order: FaultOrder | None = None
    """Where people say it with another word than facts do."""
    doing: str = ""
    """Said while it is done from a dashboard: "killing {}"."""
    ended: str = "healed"
    silencing: bool = False
    """It explains why a node is not heard."""
    destructive: bool = False
    """Afterwards a disk no longer holds what it had acknowledged. Its inverse brings nothing back: it is
    the moment from which other copies are asked for what was lost."""

    @property
    def on_links(self) -> bool:
        """Whether it acts on what a node sends and receives, and is healed there."""
        return self.silencing and self.inverse == "heal"


# fmt: off
_ROWS: Final = (
    Fault("kill", "node", "start", "killed", "end a process at once (SIGKILL)",
          ("lab", "simulator", "dashboard", "deck"), ended="started again", silencing=True, doing="killing {}"),
    Fault("start", "node", "kill", "started", "start a node that is gone, on its own disk",
          ("lab", "simulator", "dashboard", "deck"), ended="stopped", doing="starting {}"),
    Fault("pause", "node", "resume", "paused", "stop a process where it is (SIGSTOP)",
          ("lab", "simulator", "dashboard", "deck"), ended="resumed", silencing=True, doing="pausing {}"),
    Fault("resume", "node", "pause", "resumed", "let it go on (SIGCONT)",
          ("lab", "simulator", "deck"), doing="letting {} go on"),
    Fault("cut", "pair", "heal", "cut off", "cut the link between two nodes",
          ("lab", "node", "simulator", "dashboard", "shell", "deck"), silencing=True, doing="cutting the link between {}"),
    Fault("isolate", "node", "heal", "cut off", "cut every link of one node",
          ("lab", "simulator", "dashboard", "deck"), silencing=True, doing="cutting the links of {}"),
    Fault("partition", "side", "heal", "split off", "cut these nodes off from all others",
          ("lab", "simulator", "dashboard", "shell", "deck"), silencing=True, doing="cutting {} off"),
    Fault("heal", "nothing", "cut", "healed", "mend every link",
          ("lab", "node", "simulator", "dashboard", "shell", "deck"), doing="mending the links"),
    Fault("loss", "share", "heal", "loses packets",
          "lose so many of all packets, as in 20%; `lose nothing` ends it",
          ("lab", "node", "simulator", "dashboard", "shell", "deck"), "lose", silencing=True,
          doing="losing {} % of all packets"),
    Fault("delay", "node and time", "heal", "slowed down",
          "hold up all it sends, as by 2s; `slow n1 nothing` ends it",
          ("lab", "node", "simulator", "dashboard", "shell", "deck"), "slow", silencing=True,
          doing="slowing {} down"),
    Fault("wipe", "node", "start", "lost its disk", "end a process and empty its disk",
          ("lab", "simulator", "deck"), silencing=True, destructive=True),
    Fault("join", "nothing", "leave", "joins", "start one more node",
          ("lab", "simulator", "dashboard", "deck"), "add", doing="adding a node"),
    Fault("drain", "node", "undrain", "is being drained",
          "have a node hand over all it holds, and stay", ("lab", "simulator", "deck")),
    Fault("undrain", "node", "drain", "takes its places again", "let a drained node own keys again",
          ("lab",)),
    Fault("leave", "node", "join", "leaves", "have a node hand over all it holds, and go",
          ("lab", "simulator", "deck"), silencing=True),
    Fault("forget", "node", "start", "was forgotten", "end a process and have the others forget it for good",
          ("simulator",), silencing=True, destructive=True),
    Fault("rot", "node", "heal", "has a rotting disk", "damage some records on a disk",
          ("simulator",), destructive=True),
    Fault("slow disk", "node", "heal", "has a slow disk", "make each fsync take longer",
          ("simulator",)),
    Fault("full disk", "node", "heal", "has a full disk", "refuse every write", ("simulator",)),
    Fault("skew", "node", "heal", "has a wrong clock", "set a clock wrong, and let it drift",
          ("simulator",)),
    Fault("late start", "node", "start", "has not started", "delay the first start of a founder",
          ("simulator",), ended="started", silencing=True),
    Fault("restore", "node", "start", "was restored from a backup",
          "replace a disk with an older copy, and start the node with --restored",
          ("simulator",), silencing=True, destructive=True),
    Fault("rollback", "node", "start", "was rolled back",
          "replace a disk with an older copy, and start the node without --restored",
          ("simulator",), silencing=True, destructive=True),
    Fault("misconfigure", "node", "start", "has other founders", "restart a node with other --founders",
          ("simulator",), silencing=True),
)
# fmt: on
FAULTS: Final[dict[str, Fault]] = {fault.kind: fault for fault in _ROWS}
BY_ORDER: Final[dict[str, Fault]] = {fault.order or fault.kind: fault for fault in _ROWS}


def offered(doer: Doer) -> tuple[Fault, ...]:
    """The faults that one of them can cause, in the order in which help lists them."""
    return tuple(fault for fault in _ROWS if doer in fault.by)


# --- amounts, as people write them -------------------------------------------------------------------

_LATE: Final = re.compile(r"([0-9]{1,5}(?:\.[0-9]{1,3})?)(ms|s)")
NOTHING: Final = "nothing"


def percent_of(share: str) -> int:
    """How many of a hundred packets a share is: `20%` is 20, `nothing` is 0, -1 for what is neither."""
    if share == NOTHING:
        return 0
    digits = share.removesuffix("%")
    fits = share.endswith("%") and digits.isascii() and digits.isdigit() and len(digits) <= 2
    return int(digits) if fits and 1 <= int(digits) <= LOST_PERCENT_MAX else -1


def late_ms_of(text: str) -> int:
    """By how many milliseconds: `2s` is 2,000, `nothing` is 0, -1 for what is neither."""
    if text == NOTHING:
        return 0
    found = _LATE.fullmatch(text)
    late = round(float(found[1]) * (1_000 if found[2] == "s" else 1)) if found else -1
    return late if 1 <= late <= DELAY_MS_MAX else -1
