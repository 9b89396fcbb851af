"""The `:reset` command, which replaces the dashboard's cluster with a new one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct
from textual.events import Key, Paste

from cluster.config import ArchitectureName
from cluster.util.grammar import counted
from tui.actions.commands import InvalidCommandError, ResetCluster
from tui.draw.themes import AppearanceOptions

NO_RESET: Final = ":reset works only in sim, an unscripted demo or the live Q & A slide."


class ClusterShape(Struct, frozen=True):
    architecture: ArchitectureName
    nodes: int

    @property
    def greeting(self) -> str:
        """The first notice in the dashboard of a cluster that has replaced another."""
        size = counted(self.nodes, "node")
        return f"This is a new {self.architecture} cluster of {size}, without the earlier data."


class ResetOffer(Struct, frozen=True, kw_only=True):
    """The clusters that a dashboard's host can start, and the callback that starts one."""

    current: ClusterShape
    """The shape with which the running cluster started. It supplies an omitted argument."""
    node_counts: range
    start: Callable[[ClusterShape], None]
    """Closes the dashboard, and opens another on a new cluster."""
    larger_hint: str = ""
    """A sentence that says where a cluster with more nodes can run."""

    def accept(self, command: ResetCluster) -> None:
        """Start the requested cluster. Raises `InvalidCommandError` if the host can't."""
        nodes = self.current.nodes if command.nodes is None else command.nodes
        if nodes not in self.node_counts:
            smallest, largest = self.node_counts[0], self.node_counts[-1]
            hint = self.larger_hint if nodes > largest else ""
            message = f"Nothing was reset. Use {smallest} to {largest:,} nodes. {hint}"
            raise InvalidCommandError(message.rstrip())
        self.start(ClusterShape(command.architecture or self.current.architecture, nodes))


class NextCluster(Struct, frozen=True):
    """The result of a dashboard that `:reset` has closed."""

    shape: ClusterShape
    appearance: AppearanceOptions
    """The theme, glyphs and motion that the user last had."""
    typed_ahead: list[Key | Paste] = []
    """The input that has followed the command. The closing dashboard adds to it until it exits."""
