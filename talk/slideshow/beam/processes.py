"""Runs the talk's BEAM nodes, and exchanges lines of text with their controller."""

from __future__ import annotations

import asyncio
from asyncio.subprocess import Process
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.lab.beam.cluster import BeamLab, StartError
from cluster.lab.beam.cluster import is_elixir_installed as is_elixir_installed
from cluster.lab.beam.logs import read_tail
from cluster.lab.beam.options import LOOPBACK, BeamOptions
from cluster.lab.beam.workload.monitor import AuditMonitor
from cluster.lab.lab_facts import LabError, LabFactEmitter, OutcomeMessage
from cluster.observe.polling.poll import LoggedFact
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.fault_actions import (
    FaultRequest,
    InvalidFaultError,
    parse_fault,
)
from cluster.values.members import NodeId
from talk.slideshow.beam.conflict import message_lines
from talk.slideshow.beam.players import Players

if TYPE_CHECKING:
    from cluster.observe.sources.polled import ExternalClusterSource

PROJECT: Final = Path(__file__).resolve().parents[2] / "elixir"
ENDED: Final = "ended"
"""Synthetic output line that signals the exit of the controller process."""
_QUIZ_FLAGS: Final = "-quiz reconnect false earlier_designs true"
KERNEL_FLAGS: Final = {
    "apart": f"-kernel prevent_overlapping_partitions false dist_auto_connect never {_QUIZ_FLAGS}",
    "defaults": _QUIZ_FLAGS,
}
"""The flags for each set of kernel settings that the controller can request. The controller
connects these nodes, so the application must not.
"""


class MessageDecoder(Protocol):
    async def run(self) -> None:
        """Report the messages between the nodes until the task is cancelled."""


class BeamAdapter(NamedTuple):
    """The parts of the Erlang adapter that real nodes need. The adapter is in a higher layer than
    the talk, so the command supplies them.
    """

    create_decoder: Callable[[BeamLab, Callable[[Payload], None]], MessageDecoder]
    create_source: Callable[[BeamLab], ExternalClusterSource]


BeamAdapterLoader = Callable[[], BeamAdapter]
"""A function that imports the adapter. The import is slow, so only a start of real nodes calls it."""


def quiz_app_env_vars(node_count: int) -> dict[str, str]:
    """Return the environment for the talk's project on a cluster of the nodes n1, n2, ..."""
    members = ",".join(f"'n{number}@{LOOPBACK}'" for number in range(1, node_count + 1))
    schedulers = "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
    return {
        "MIX_ENV": "dev",
        "ERL_FLAGS": f'{schedulers} -kernel logger_level emergency -quiz members "[{members}]"',
    }


class BeamNodes:
    """The nodes and their controller, `demo/stage.exs`, which describes the lines that it accepts
    and prints. With `final_design`, the controller is `demo/final.exs`, and there are five nodes with the
    settings of `masterless mix --no-connect`. All of them exit when the current process exits.

    Decoding the messages between the nodes costs CPU time, so disable it if there are players.
    `on_fact` receives the facts for a dashboard, whereas the slides read only the lines.
    """

    def __init__(
        self,
        on_output: Callable[[str], None],
        adapter: BeamAdapter,
        *,
        final_design: bool = False,
        decodes_messages: bool = True,
        on_fact: Callable[[Fact], None] = lambda _fact: None,
    ) -> None:
        self.exit_reason = "mix exited"
        """The reason for the output line `ENDED`."""
        self._on_line, self._on_fact = on_output, on_fact
        self._script = "demo/final.exs" if final_design else "demo/stage.exs"
        options = BeamOptions(
            PROJECT,
            connect=False,
            tick_s=None,
            erl_flags=KERNEL_FLAGS["apart"],
            environment=quiz_app_env_vars(3),
        )
        if final_design:
            options = BeamOptions(PROJECT, nodes=5, connect=False, environment=quiz_app_env_vars(5))
        self._adapter = adapter
        self._emitter = LabFactEmitter(on_fact)
        self._lab = BeamLab(options, self._emitter)
        self._tap = (
            adapter.create_decoder(self._lab, self._on_traffic) if decodes_messages else None
        )
        self._process: Process | None = None
        self._source: ExternalClusterSource | None = None
        self._players: Players | None = None
        self._has_players = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Start the nodes in the background. The controller prints `up` when they are ready."""
        self._task = asyncio.create_task(self._run_controller())

    async def _run_controller(self) -> None:
        # A restart takes seconds, during which the controller's output must still be read.
        requests: list[asyncio.Task[None]] = []
        try:
            await self._lab.start()
            if self._tap is not None:
                requests.append(asyncio.create_task(self._tap.run()))
            self._process = await self._lab.start_client(self._script)
            assert self._process.stdout is not None
            async for raw in self._process.stdout:
                match raw.decode(errors="replace").split():
                    case ["launcher", order, *arguments]:
                        requests.append(
                            asyncio.create_task(self._handle_controller_request(order, arguments))
                        )
                    case words if words:
                        self._on_line(" ".join(words))
                    case _:
                        pass
        except StartError as error:
            self.exit_reason = f"{error} {error.output}"
        except (LabError, OSError) as error:
            self.exit_reason = str(error) or type(error).__name__
        finally:
            await cancel_and_wait(*requests)
            if self._players is not None:
                await self._players.stop()
        self._on_line(ENDED)

    def _on_traffic(self, payload: Payload) -> None:
        for line in message_lines(payload):
            self._on_line(line)

    async def _handle_controller_request(self, command: str, arguments: list[str]) -> None:
        """Run a request of the controller, such as a fault, and send it `ok` or the error."""
        lab = self._lab
        try:
            if command == "replace":
                lab.beam = replace(lab.beam, erl_flags=KERNEL_FLAGS[arguments[0]])
                running = filter(lab.is_running, lab.nodes.names())
                await asyncio.gather(*(lab.apply("kill", name) for name in running))
                await asyncio.gather(*(lab.apply("start", name) for name in lab.nodes.names()))
            elif command == "players":
                self._players = Players(lab, self._on_line, self._emitter.emit)
                await self._players.start()
                self._has_players.set()
            elif command == "audit" and self._players is not None:
                await self._players.audit_sides(arguments)
            else:
                await lab.apply_fault(parse_fault(" ".join((command, *arguments))))
        except (InvalidFaultError, LabError, OSError) as error:
            self.send_command(["launched", *str(error).split()])
        else:
            self.send_command(["launched", "ok"])

    async def keep_polling(self) -> None:
        """Poll nodes that have started, until the task is cancelled."""
        self._source = self._adapter.create_source(self._lab)
        await self._source.run(self._on_fact)

    def report(self, entry: LoggedFact) -> None:
        """Add an event to the dashboard's facts, unless the nodes aren't polled yet."""
        if self._source is not None:
            self._source.report(entry)

    async def keep_auditing(self) -> None:
        """Wait for players, and then audit their answers until the task is cancelled."""
        await self._has_players.wait()
        assert self._players is not None
        with suppress(LabError):  # The players' driver has exited, so the audit stays pending.
            await AuditMonitor(self._players).run()

    async def apply_fault(self, request: FaultRequest) -> OutcomeMessage:
        """Inject a fault without the controller, whose lines are then no longer reliable."""
        return await self._lab.apply_fault(request)

    def read_log(self, name: NodeId) -> list[str]:
        return read_tail(self._lab.log_path(name))

    def send_command(self, command: Iterable[str]) -> None:
        assert self._process is not None
        assert self._process.stdin is not None
        self._process.stdin.write((" ".join(command) + "\n").encode())

    async def stop(self) -> None:
        """Kill the controller and the nodes, and remove their temporary files."""
        await cancel_and_wait(self._task)
        await self._lab.stop()
