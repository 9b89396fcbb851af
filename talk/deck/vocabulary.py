"""The keywords for a deck's diagrams and actions, and the reference tables of `talk --keywords`.

`talk.stage.live` and `talk.stage.simulated` implement the actions, and `talk.pictures.slide` draws
the diagrams. The type checker and the tests detect a keyword that lacks an implementation.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Protocol, get_args

from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.faults import FaultArguments, offered
from cluster.rooms.behaviour import Keep
from talk.deck.model import Place


class Verb(Struct, frozen=True):
    """The definition of an action that a cue can perform."""

    name: str
    takes: str
    """The argument synopsis for help text, such as `NODE`, `[COUNT]` or `A,B | C,D`."""
    least: int
    most: int
    does: str
    """The description for help text."""


class PictureKind(Struct, frozen=True):
    """The definition of a live diagram: its name, argument synopsis, default position and
    description.
    """

    name: str
    takes: str
    place: Place
    shows: str


_FAULT_ARGUMENTS: Final[dict[FaultArguments, tuple[str, int, int]]] = {
    "nothing": ("", 0, 0),
    "node": ("NODE", 1, 1),
    "pair": ("NODE NODE", 2, 2),
    "side": ("NODE,NODE", 1, 1),
    "share": ("SHARE", 1, 1),
    "node and time": ("NODE TIME", 2, 2),
}
BEAM: Final = "beam"
"""Prefix that applies an action, diagram or measure to the three BEAM nodes instead of the
masterless cluster.
"""
BEAM_ACTS: Final[dict[str, tuple[str, ...]]] = {
    "crash": tuple(f"room-{number}" for number in range(1, 13)),
    **dict.fromkeys(("kill", "pause", "resume", "partition"), ("n1", "n2", "n3")),
    "heal": (),
    "rooms": ("Room", "PoliteRoom", "Box"),
}
"""The actions on BEAM nodes and their valid arguments. `rooms` reopens all twelve rooms with the
given Elixir module.
"""
BEAM_PICTURES: Final = ("rooms", "matrix")
VERBS: Final[dict[str, Verb]] = {
    verb.name: verb
    for verb in (
        *(Verb(f.order or f.kind, *_FAULT_ARGUMENTS[f.takes], f.help) for f in offered("deck")),
        Verb("put", "COUNT", 1, 1, "write so many answers, and remember which were acknowledged"),
        Verb("audit", "", 0, 0, "read every acknowledged answer back"),
        Verb("fill", "ROOM KEEP", 2, 2, "open one more room and have 20 players answer in it"),
        Verb("count", "ROOM", 1, 1, "ask such a room how many of its answers it still has"),
        Verb("crash", "ROOM", 1, 1, "make a room's process fail"),
        Verb("undo", "", 0, 0, "take back all that was done to the cluster"),
        Verb("play", "PAIR", 1, 1, "play one do and don't, both ways, in simulated worlds"),
        Verb(BEAM, "ACT [OF]", 1, 2, f"do it to real BEAM nodes: {', '.join(BEAM_ACTS)}"),
    )
}
PLACES: Final[tuple[Place, ...]] = get_args(Place)
ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = get_args(ArchitectureName)
KEEPS: Final[dict[str, Keep]] = {keep: keep for keep in get_args(Keep)}
"""The `keep` modes, which determine whether a room's state survives a process crash or a node
failure.
"""
MASTER: Final = "master"
"""Placeholder for the node that is the master when a slide first refers to it."""
MESH: Final = "mesh"
WAVES: Final = ("flood", "calm", "disaster", "after")
"""A copy of `talk.pictures.overlay.PARTS`, so that the parser doesn't import that module."""
OVERLAYS: Final = (MESH, *WAVES)
AUDIT: Final = "audit"
"""The optional argument of the `phone` diagram."""
LIVES: Final[dict[str, PictureKind]] = {
    diagram.name: diagram
    for diagram in (
        PictureKind("ring", "", "right", "who owns what, and messages on their way"),
        PictureKind("matrix", "", "right", "who believes what about whom"),
        PictureKind(
            "nodes", "", "right", "a band a node: alive or not, what it answers, owns and keeps"
        ),
        PictureKind("home", "", "whole", "the dashboard's first screen"),
        PictureKind("recovery", "", "below", "the newest incident, stage by stage"),
        PictureKind("flow", "", "below", "messages in time, a lane for each node"),
        PictureKind("rooms", "", "below", "which room runs where"),
        PictureKind("events", "", "below", "what happened, newest last"),
        PictureKind("plots", "", "below", "latency, throughput, convergence over time"),
        PictureKind(
            "pair", "NAME", "below", "a do and don't: steps as they happen, both ways' numbers"
        ),
        PictureKind(
            "overlay",
            "[WAVE]",
            "right",
            "a thousand simulated nodes: flood, calm, disaster, after, or all in turn; mesh",
        ),
        PictureKind(
            BEAM,
            "[PICTURE]",
            "below",
            f"real BEAM nodes: how long they list one that is silent; or their {', their '.join(BEAM_PICTURES)}",
        ),
        PictureKind(
            "phone",
            "[audit]",
            "right",
            "a player's phone, with the promise; audit: and with what could not be read back",
        ),
        PictureKind("quiz", "", "below", "one quiz room written three ways, under one load"),
        PictureKind("queues", "", "below", "back-pressure by demand: what waits at each stage"),
    )
}


# --- the tables of `talk --keywords` ---------------------------------------------------------------

Row = tuple[str, str]
UNITS_NAMED = ("us", "ms", "s", "min", "%")
"""Units that the table of measures prints. Other units are evident from the measure's description.
"""
STEPS: Sequence[Row] = (
    ("wait PREDICATE within 3s", "go on when it is so; later than that, the cue is late"),
    ("  ... else fallback", "and then the stage goes on from the recording"),
    ('say "CAPTION"', "under the picture, at most two lines"),
    ("show KIND ...", "another picture, written as in a live block"),
    ("hide", "no picture: the slide's words and code alone"),
    ("freeze, unfreeze", "the picture stands still; the cluster runs"),
    ("sleep 2s", "let so much time of the cluster pass"),
    ("hold", "go on when the speaker presses space"),
)
BEGINNINGS: Sequence[Row] = (
    ("on enter", "with the slide; also what is meant when nothing is said"),
    ("on key", "when the speaker presses space"),
    ("after 2s", "so long after the slide was entered"),
    ("at PREDICATE", "once it is so"),
    ("  ... as NAME", "what claims call it by"),
)
CLAIMS: Sequence[Row] = (
    ("SENTENCE: PREDICATE always", "at every moment; `since NAME`: from that cue on"),
    (
        "SENTENCE: PREDICATE within 3s",
        "at some moment until then; `of NAME`: counted from that cue",
    ),
    ("SENTENCE: PREDICATE at NAME", "when that cue acted; `at end`: when all cues are over"),
    ("  ... as predicted", "it says what goes wrong: when it does, that is no good news"),
    ("pair NAME", "all claims of a do and don't that this slide plays"),
)
NEEDS: Sequence[Row] = (
    ("nodes=5", "how many"),
    ("architecture=masterless", f"or {', '.join(name for name in ARCHITECTURES[:-1])}"),
    ("rooms=12", "rooms of the quiz, room-1 to room-12; none unless it is said"),
    ("answers=40", "a second, that players give"),
    ("fresh", "a new cluster, whatever runs"),
)
COMMENTS: Sequence[Row] = (
    ("<!-- end_slide -->", "or --- between empty lines"),
    ("<!-- pause -->", "what follows is shown with the next space"),
    ("<!-- incremental_lists: true -->", "items of this slide come one by one"),
    ("<!-- column_layout: [3, 2] -->", "two columns, as wide as that"),
    ("<!-- column: 0 -->", "what follows stands in the first; 1: in the second"),
    ("<!-- reset_layout -->", "no more columns"),
    ("<!-- jump_to_middle -->", "words in the middle of the screen"),
    ("<!-- include: more.md -->", "another file, here"),
    ("<!-- skip_slide -->", "left out of the run"),
    ("<!-- speaker_note: text -->", "for the speaker; or on several lines, `speaker_note: |`"),
)
SETTINGS: Sequence[Row] = (
    ("duration: 45min", "of the talk; before any slide"),
    ("fallback: rehearsal.rec", "the recording beside the deck; before any slide"),
    ("intro: 20s", "planned for the title's slide; before any slide"),
    ("plan: 90s", "planned for this slide"),
    ("stage: 3", "this slide begins that part of the talk"),
    ("part: The starting line", "and this is what it is called, in the foot"),
    ("question: 5", "this slide answers that question; it is jumped to"),
    ("appendix: true", "this slide is behind the end"),
)


class MeasureHelp(Protocol):
    @property
    def args(self) -> Sequence[str]: ...

    @property
    def unit(self) -> str:
        """The measure's unit, or an empty string for a count."""
        ...

    @property
    def says(self) -> str: ...


def manual(measures: Mapping[str, MeasureHelp], pairs: Mapping[str, str]) -> list[str]:
    """Return the lines of the keyword reference. `pairs` maps each experiment's name to its
    description.
    """
    diagram_rows = (
        (" ".join((kind.name, kind.takes)).strip(), f"{kind.shows} ({kind.place})")
        for kind in LIVES.values()
    )
    action_rows = ((" ".join((v.name, v.takes)).strip(), v.does) for v in VERBS.values())
    measure_rows = (
        (" ".join((name, *m.args)), f"{m.says}, in {m.unit}" if m.unit in UNITS_NAMED else m.says)
        for name, m in measures.items()
    )
    places = ", ".join(PLACES)
    return [
        *_format_table(
            "live: a picture", diagram_rows, f"KIND [SUBJECT] [key=value ...] [place={places}]"
        ),
        *_format_table("cue: what the slide needs, first of all", NEEDS, "start [...]"),
        *_format_table("cue: when it begins", BEGINNINGS),
        *_format_table(
            "cue: what is done to the cluster",
            action_rows,
            f"NODE is n1, n2, ... or `{MASTER}`: the master when a slide first names it",
        ),
        *_format_table("cue: other steps", STEPS),
        *_format_table("claim", CLAIMS),
        *_format_table(
            "what can be measured",
            measure_rows,
            "PREDICATE is MEASURE > | >= | < | <= | = NUMBER or `all`",
        ),
        *_format_table("pairs", pairs.items()),
        *_format_table("comments, as in presenterm", COMMENTS),
        *_format_table("talk: settings, in a comment of several lines", SETTINGS)[:-1],
    ]


def _format_table(title: str, rows: Iterable[Row], form: str = "") -> list[str]:
    listed = list(rows)
    width = max((len(left) for left, _ in listed), default=0)
    lines = [f"  {left:<{width}}  {right}".rstrip() for left, right in listed]
    return [title, *([f"  {form}", ""] if form else []), *lines, ""]
