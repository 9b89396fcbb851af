"""The settings of a local BEAM cluster, and the rules for its node names."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from msgspec import Struct

from cluster.lab.lab_facts import LabError
from cluster.values.members import NodeId

LOOPBACK: Final = "127.0.0.1"
SHUTDOWN_TIMEOUT_S: Final = 30.0
SHORT_TICK_S: Final = 4
OTP_TICK_S: Final = 60
"""OTP's default for `net_ticktime`."""
_NAME: Final = re.compile(
    r"[A-Za-z0-9_-]{1,40}@(127\.0\.0\.1|[A-Za-z0-9.-]*[A-Za-z][A-Za-z0-9.-]*)"
)


class Build(Struct, frozen=True):
    """One version of the project."""

    label: str
    project: Path
    variables: dict[str, str | None] = {}
    """Environment variables that take precedence over all others. None removes a variable."""


class BeamOptions(Struct, frozen=True):
    project: Path
    """The directory that contains `mix.exs`."""
    nodes: int = 3
    names: tuple[str, ...] = ()
    """The names of the first nodes, as `NAME` or `NAME@HOST`. Other nodes are named n1, n2, ..."""
    connect: bool = True
    """Whether the nodes connect and reconnect without the application's help."""
    tick_s: int | None = SHORT_TICK_S
    """The value of `net_ticktime`, or None to leave it unset."""
    erl_flags: str = ""
    """Additional flags for the nodes' runtime systems."""
    environment: dict[str, str] = {}
    """Additional environment variables for the compiler and the nodes. In a value, `{port}` stands
    for the node's `PORT`, and `{node}` for its number. The compiler gets the first node's values.
    """
    shutdown_timeout_s: float = SHUTDOWN_TIMEOUT_S
    """Seconds that a node may take to exit after SIGTERM. A node gets at least `LEAVE_TIMEOUT_S`."""
    collects_errors: bool = False
    """Whether each node gets a `:logger` handler that collects its errors."""
    traces_files: bool = False
    """Whether each node records the paths that it reads and writes."""

    def environment_for(self, number: int, port: int) -> dict[str, str]:
        """Return `environment` with the values of one node."""
        return {
            name: value.replace("{port}", str(port)).replace("{node}", str(number))
            for name, value in self.environment.items()
        }

    @property
    def host(self) -> str:
        """The host in all node names. It resolves to the loopback address on the nodes."""
        return next((name.partition("@")[2] for name in self.names if "@" in name), LOOPBACK)

    @property
    def failure_detection_s(self) -> float:
        """The longest time that a node needs to detect a silent peer, in seconds."""
        return (self.tick_s or OTP_TICK_S) * 1.25

    def node_name(self, number: int) -> NodeId:
        """Return the full name of a node, given its number from 1."""
        name = self.names[number - 1] if number <= len(self.names) else f"n{number}"
        while number > len(self.names) and {name, f"{name}@{self.host}"} & {*self.names}:
            name += "_"
        return NodeId(name if "@" in name else f"{name}@{self.host}")

    def check_names(self) -> None:
        """Raise `LabError` unless nodes with these names can run on one machine."""
        names = [self.node_name(number + 1) for number in range(max(self.nodes, len(self.names)))]
        for name in names:
            if not _NAME.fullmatch(name):
                problem = f"Invalid node name {name!r}. Use NAME, NAME@{LOOPBACK} or NAME@HOSTNAME."
            elif not name.endswith(f"@{self.host}"):
                problem = f"All nodes run on one host, so {name} must end in @{self.host}."
            elif names.count(name) > 1:
                problem = f"Two nodes are named {name}. Give each node its own name."
            else:
                continue
            raise LabError(problem, kind="bad-name")
