"""Keeps the inspector disconnected from a node that boots while the cluster is being inspected.

A libring ring starts with every connected node as a member, including hidden nodes (see
`hash_rings`). A node announces its creation number before the handshake completes, so the inspector
recognizes a restart without connecting. It then connects as follows:

- If a peer is connected to the node, the peer reads the node's progress, and the inspector connects
  when the boot has finished.
- Otherwise, the inspector waits for `BOOT_WAIT_S`, connects and reads the progress itself. If the
  node is still booting, the inspector disconnects at once and waits again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.util.grammar import with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import BOOTING, OUT_OF_REACH, Finding
from masterless.adapters.erlang.dist.handshake import ErlangError
from masterless.adapters.erlang.health.checker import READY_US, starting_application_finding
from masterless.adapters.erlang.readers.stopped_applications import proplist_items

BOOT_WAIT_S: Final = 10.0
"""Seconds to stay disconnected from a booting node whose progress no peer can read."""
_REASON: Final = "the inspector waits for the boot, to stay out of hash rings"


class BootingError(ErlangError):
    """Raised when the inspector stays disconnected from a node because the node is booting."""

    default_kind = "would-harm"

    def __init__(self, node: str) -> None:
        super().__init__(f"{node} has just started; {_REASON}", short=f"{node} has just started")


class BootProgress(NamedTuple):
    """The state of a node's boot."""

    is_loading: bool
    """Whether the boot script, which starts the applications of a release, is still running."""
    runs_script: bool
    """Whether the code from `-eval`, `-run` or `-s` has yet to return. Mix runs in this way."""
    starting: tuple[str, ...]
    """The applications whose start function is running."""
    uptime_s: int


def parse_boot_progress(response: object) -> BootProgress | None:
    """Parse the result of `BOOT_PROGRESS`, or return None if there is none."""
    match response:
        case ("value", ((internal, provided), list(applications), int(began), int(now)), _):
            sections = {str(key): value for key, value in proplist_items(applications)}
            names = tuple(
                sorted(str(name) for name, _ in proplist_items(sections.get("starting", [])))
            )
            return BootProgress(provided != "started", internal != "started", names, now - began)
        case _:
            return None


class NodeBootTracker:
    """Decides when the inspector may connect to one node."""

    def __init__(self, node: str, clock: Callable[[], float]) -> None:
        self.progress: BootProgress | None = None
        """The latest progress of the boot that is being awaited, if it could be read."""
        self.has_booted = False
        """Whether the node's script was seen to return, at any time since polling began."""
        self._node = node
        self._clock = clock
        self._creation: int | None = None
        self._is_expected = False
        self._connect_at: float | None = None
        """Earliest time of the next connection, or None if no boot is being awaited."""

    @property
    def is_awaiting_boot(self) -> bool:
        """Whether the node has started, and the end of its boot hasn't been confirmed directly."""
        return self._connect_at is not None

    def mark_as_booting(self) -> None:
        """Treat the node as booting when it next responds, because it is new or has exited."""
        self._is_expected, self._connect_at, self.progress = True, None, None

    def raise_if_booting(self, creation_id: int) -> None:
        """Raise BootingError unless the handshake with this creation of the node may complete."""
        if self._is_expected or self._creation not in (None, creation_id):
            self._connect_at, self.progress = self._clock() + BOOT_WAIT_S, None
        self._creation, self._is_expected = creation_id, False
        if self._connect_at is not None and self._clock() < self._connect_at:
            raise BootingError(self._node)

    def record_progress(self, progress: BootProgress) -> None:
        """Allow or postpone the next connection, given the progress that a peer has read."""
        self.progress = progress
        self._connect_at = self._clock() + (BOOT_WAIT_S if self._is_booting(progress) else 0.0)

    def confirm_boot_finished(self, progress: BootProgress | None) -> None:
        """End the wait, given the progress that was read over a new connection. Raises BootingError
        if the node is still booting.
        """
        if progress is not None and self._is_booting(progress):
            self.record_progress(progress)
            raise BootingError(self._node)
        self._connect_at = self.progress = None

    def _is_booting(self, progress: BootProgress) -> bool:
        # Some nodes run a script that never returns. It is awaited only if it has returned before.
        awaits_script = self.has_booted or progress.uptime_s < BOOT_WAIT_S
        return (
            progress.is_loading
            or bool(progress.starting)
            or (progress.runs_script and awaits_script)
        )


def check_booting_nodes(
    booting: Mapping[NodeId, BootProgress | None], *, others_respond: bool
) -> Iterator[Finding]:
    """Yield an alarm for each boot that takes too long, and a finding that names all booting nodes.
    That finding is an alarm only if the cluster's health is unknown, because no node responds.
    """
    for name, progress in sorted(booting.items()):
        if progress is not None and progress.uptime_s * 1_000_000 >= READY_US:
            yield from (starting_application_finding(each, [name]) for each in progress.starting)
    if names := sorted(booting):
        yield Finding(
            OUT_OF_REACH if others_respond else "nobody-reports",
            f"{with_verb(names, 'has', 'have')} just started",
            _REASON,
            tuple(names),
            alarm=not others_respond,
            short_cause="masterless waits for the boot",
            subcode=BOOTING,
        )


DIAGNOSES: Final = (
    Diagnosis(
        "out-of-reach",
        ("booting",),
        "none",
        "A node has just started, and isn't inspected yet.",
    ),
    Diagnosis(
        "nobody-reports",
        ("booting",),
        "affected",
        "A node has just started, and isn't inspected yet.",
    ),
)
