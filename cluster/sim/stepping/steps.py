"""The commands that control individual messages in a simulation, and the state of step mode.

The dashboard, cues, links and `masterless.Simulation` all build a `StepCommand`. Its text form is
stable, and `parse_step(command.text)` returns an equal command.
"""

from __future__ import annotations

import re
from typing import Final, Literal, get_args

from msgspec import Struct

from cluster.values.replicas import Context

ANY: Final = "*"
CLIENT: Final = "client"

StepVerb = Literal["step", "run", "deliver", "drop", "hold", "fire", "probe", "back"]
MessageKind = Literal[
    "request", "reply", "forward", "result", "write", "ack", "read", "value", "repair", "hint",
    "ping", "ping-ack", "ping-req", "nack", "heartbeat", "heartbeat-ack", "vote-request", "vote",
    "gossip", "other",
]  # fmt: skip
MESSAGE_KINDS: Final[tuple[MessageKind, ...]] = get_args(MessageKind)
RESPONSE_KINDS: Final = ("reply", "result", "ack", "value", "ping-ack", "nack", "heartbeat-ack")
MESSAGE_VERBS: Final = ("deliver", "drop", "hold")
STEP_SYNTAX: Final[dict[StepVerb, tuple[str, str]]] = {
    "step": ("", "Stop time, and step through each read and write"),
    "deliver": ("FROM TO KIND", "Deliver a message that is waiting"),
    "drop": ("FROM TO KIND", "Drop a waiting message, or else the next one"),
    "hold": ("FROM TO KIND", "Hold a waiting message, or else the next one"),
    "fire": ("[NODE]", "Advance time until a timer fires"),
    "probe": ("FROM TO", "Step through a node's next probe of another node"),
    "back": ("", "Undo the last step"),
    "run": ("", "Leave step mode; held messages stay held"),
}
"""The arguments and the description of each command."""
_WORD_COUNTS: Final[dict[str, tuple[int, ...]]] = {
    "deliver": (0, 3, 4), "drop": (3, 4), "hold": (3, 4), "fire": (0, 1), "probe": (2,),
}  # fmt: skip


class StepCommand(Struct, frozen=True, tag="choice"):
    """One choice of the user. `fire` keeps its node in `sender`."""

    verb: StepVerb
    sender: str = ANY
    receiver: str = ANY
    kind: str = ANY
    key: str = ""
    """The key that the message must concern, or an empty string for any message."""
    nth: int = 1
    """The position among the matching messages or timers, from 1, earliest first."""

    @property
    def text(self) -> str:
        """The command as it is typed, such as `drop n4 n3 write`."""
        words = (self.sender, self.receiver, self.kind, self.key)
        count = max(_WORD_COUNTS.get(self.verb, (0,)))
        position = f"#{self.nth}" if self.nth > 1 else ""
        return " ".join(filter(None, (self.verb, *words[:count], position)))


def parse_step(text: str) -> StepCommand:
    """Parse the text form of a command. Raise `ValueError` with a message for the user."""
    name, *words = re.findall(r"\S+", text, re.ASCII) or [""]
    verb = next((verb for verb in STEP_SYNTAX if verb == name), None)
    if verb is None:
        raise ValueError(f"unknown step command {name!r}; use one of: {', '.join(STEP_SYNTAX)}")
    nth = 1
    if words and verb in (*MESSAGE_VERBS, "fire") and re.fullmatch(r"#-?\d+", words[-1]):
        if not re.fullmatch(r"#[1-9]\d{0,3}", words[-1]):
            raise ValueError(f"{verb} takes a position from #1 to #9999")
        nth = int(words.pop()[1:])
    if len(words) not in _WORD_COUNTS.get(verb, (0,)):
        raise ValueError(f"{verb} takes {STEP_SYNTAX[verb][0] or 'no argument'}")
    sender, receiver, kind, key = *words, *(ANY, ANY, ANY, "")[len(words) :]
    if kind != ANY and kind not in MESSAGE_KINDS:
        raise ValueError(f"unknown kind of message {kind!r}; use {', '.join(MESSAGE_KINDS)} or *")
    return StepCommand(verb, sender, receiver, kind, key, nth)


Fate = Literal["sent", "waiting", "held", "delivered", "dropped", "lost"]
"""The state of a message. A `sent` message is still travelling, and a `waiting` one is about to
arrive. The user chose to lose a `dropped` message. A `lost` one went with its connection or receiver.
"""


class StepMessage(Struct, frozen=True, tag="message"):
    """A message as step mode shows it."""

    sender: str
    receiver: str
    kind: MessageKind
    fate: Fate
    tcp: bool
    label: str
    """The kind and the main content, such as "write cat = new"."""
    details: tuple[tuple[str, str], ...] = ()
    """The content in words, as (name, value)."""
    nth: int = 1
    """The `StepCommand.nth` that selects this message while it waits."""
    behind: str = ""
    """The label of the earlier message that blocks this message's TCP connection, if any."""

    def to_command(self, verb: StepVerb) -> StepCommand:
        return StepCommand(verb, self.sender, self.receiver, self.kind, nth=self.nth)


class StepTimer(Struct, frozen=True):
    """A timeout that the followed operations are waiting for."""

    node: str
    label: str
    """A noun phrase without its article, such as "write timeout on n4"."""
    remaining_us: int
    effect: str = ""
    """What happens when the timer fires, as a clause."""


class StepReplica(Struct, frozen=True):
    """The versions of the followed key on one node's disk."""

    node: str
    values: tuple[str, ...]
    context: Context
    newest: bool
    note: str = ""


class StepNote(Struct, frozen=True, tag="note"):
    """An event on one node, such as a disk write, between the messages of the sequence diagram."""

    node: str
    text: str


class StepState(Struct, frozen=True):
    """Everything that the step screen shows."""

    steps: int
    """Number of steps since step mode began. Undo decreases it."""
    sentence: str
    """The explanation of the last step."""
    operation: str = ""
    """The latest read, write or probe, such as "put cat = new"."""
    progress: str = ""
    """The state of that operation, as the rest of a sentence."""
    key: str = ""
    history: tuple[StepMessage | StepNote, ...] = ()
    """The followed messages and their effects, oldest first."""
    messages: tuple[StepMessage, ...] = ()
    """The messages that wait for the user's choice."""
    timers: tuple[StepTimer, ...] = ()
    background: tuple[StepMessage, ...] = ()
    """The unrelated messages in flight."""
    replicas: tuple[StepReplica, ...] = ()
    roles: dict[str, str] = {}
    """The part that each node plays in the latest operation, such as "coordinator"."""
    forecast: str = ""
    """A sentence that says what a read of `key` would do now."""
    serial: int = 0
    """Identifies the last step. Unlike `steps`, it doesn't restart when step mode begins again."""

    def fire_timer_command(self, timer_index: int) -> StepCommand:
        """Return the command that fires the timer at this index of `timers`."""
        node = self.timers[timer_index].node
        return StepCommand(
            "fire", node, nth=sum(t.node == node for t in self.timers[: timer_index + 1])
        )
