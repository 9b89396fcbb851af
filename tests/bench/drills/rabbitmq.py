"""Fault injection test (drill) for RabbitMQ: three brokers with one queue of each type, and no
plugins.

`--server` names a prefix such as a conda environment, which contains Erlang and lib/rabbitmq.
"""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from time import sleep
from typing import ClassVar, Final

from tests.bench.drills.erlang_shell import ErlangShell
from tests.bench.drills.faults import KILLS, MOVES, Fault, targets
from tests.bench.drills.journals.connection import Connection
from tests.bench.drills.rig import WORK, RigError, in_parallel, until
from tests.bench.drills.system import BeyondRepairError, DataStore, Json, Request, Switch
from tests.bench.drills.tls import CA, CERTIFICATE, KEY

PORT: Final = 5672
_DEBIAN_SERVER: Final = Path("/usr/lib/rabbitmq/bin/rabbitmq-server")
_COOKIE: Final = "drill"
_COOKIE_FILE: Final = WORK / ".erlang.cookie"
_TLS_FILE: Final = WORK / "distribution.conf"
_TLS_OPTIONS: Final = (
    f'[{{cacertfile, "{CA}"}}, {{certfile, "{CERTIFICATE}"}}, {{keyfile, "{KEY}"}}, '
    "{verify, verify_peer}]"
)
_MESSAGES: Final = 1_500
"""Number of messages to preload into each queue, so that reads can still succeed while the broker
blocks publishers.
"""
_CONFIGURATION: Final = "loopback_users = none\nnet_ticktime = 5\n"
_VM_OPTIONS: Final = "+S 1:1 +SDcpu 1 +sbwt none +sbwtdcpu none +sbwtdio none"
_QUEUES: Final = {"orders": "quorum", "events": "stream", "jobs": "classic"}
"""The type of each queue. The classic queue exists only on node 1, so it fails with that node."""
_MIRROR: Final = (
    'rabbit_policy:set(<<"/">>, <<"ha">>, <<"^mirrored$">>, [{<<"ha-mode">>, <<"all">>}, '
    '{<<"ha-sync-mode">>, <<"automatic">>}], 0, <<"queues">>, <<"drill">>)'
)
_DEFECTS: Final = """
    Runs = fun(Name) -> [] /= [R || R <- ets:lookup(ra_state, Name), lists:member(element(2, R), [leader, follower])] end,
    Groups = ['%2F_orders', '%2F_journal', rabbit_stream_coordinator | [rabbitmq_metadata || whereis(mnesia_sup) == undefined]],
    Mirrors = [length(element(9, Q)) || Q <- rabbit_amqqueue:list(), element(11, Q) /= undefined],
    [Name || {Name, false} <- [
        {broker, rabbit:is_running()}, {links, length(nodes()) == 2}, {alarms, rabbit_alarm:get_alarms() == []},
        {members, length(rabbit_nodes:all_running()) == 3}, {partitions, rabbit_node_monitor:partitions() == []},
        {stream, length(supervisor:which_children(osiris_server_sup)) == 1}, {mirrors, Mirrors -- [2] == []},
        {global_lock, ets:lookup(global_locks, global) == []}
        | [{Group, Runs(Group)} || Group <- Groups]]]
"""
"""An Erlang expression that runs on one broker, and lists the parts of the cluster that are missing
or not fully recovered.
"""


class Drill(DataStore):
    detection_s = 4.0
    recovery_s = 90.0
    journals = ("journal", "events")
    adopts_new_addresses = True
    settings = (
        "pika publishes persistent messages with confirms to a quorum queue, a stream, a classic "
        "queue and, before 4.0, a mirrored queue, reads from each, and declares an exchange. "
        "net_ticktime is 5 s."
    )
    status_options: ClassVar[Sequence[str]] = ("--cookie-file", str(_COOKIE_FILE))
    _queues: Mapping[str, str] = _QUEUES
    _shell: ErlangShell | None = None

    @classmethod
    def is_installed(cls) -> bool:
        return bool(_DEBIAN_SERVER.exists() and shutil.which("erl") and find_spec("pika"))

    def version(self) -> str:
        return "RabbitMQ " + self._evaluate(1, "list_to_atom(rabbit_misc:version())").strip("'")

    def create(self) -> None:
        """Create the cluster. The first call saves a copy of the data directories, and later calls
        with the same node names restore that copy, which avoids two restarts.
        """
        self._configure()
        backup = WORK / f"backup-{self.name(2)}"
        if not backup.exists():
            self._form_cluster()
            # Ra, RabbitMQ's Raft library, writes its servers' names and state to disk up to 5
            # seconds late.
            sleep(6)
            for node in self.rig.nodes:
                self.rig.pause(node)
            for node in self.rig.nodes:
                shutil.copytree(self.rig.disk(node), backup / str(node))
                self.rig.resume(node)
            return
        for node in self.rig.nodes:
            shutil.copytree(backup / str(node), self.rig.disk(node), dirs_exist_ok=True)
            self.start(node)
        in_parallel(self._await_boot, self.rig.nodes)

    def _configure(self) -> None:
        for name, text in ((_COOKIE_FILE.name, _COOKIE), ("plugins", "[]."), ("env", "")):
            (WORK / name).write_text(text)
        (WORK / "rabbitmq.conf").write_text(_CONFIGURATION)
        _COOKIE_FILE.chmod(0o600)
        _TLS_FILE.write_text(f"[{{server, {_TLS_OPTIONS}}}, {{client, {_TLS_OPTIONS}}}].")
        if self._shell is not None:
            self._shell.close()
        options = f"{self._vm_options()} -kernel net_ticktime 5"
        self._shell = ErlangShell(options.split(), self._environment())

    def _form_cluster(self) -> None:
        from tests.bench.drills.amqp import Session, attempt

        for node in self.rig.nodes:
            self.start(node)
        in_parallel(self._await_boot, self.rig.nodes)
        has_mirrors = self.version().startswith("RabbitMQ 3.")
        join = "rabbit_mnesia:join_cluster" if has_mirrors else "rabbit_db_cluster:join"
        for node in self.rig.nodes[1:]:
            self._evaluate(
                node, f"rabbit:stop(), ok = {join}({self.name(1)}, disc), rabbit:start()"
            )
        if has_mirrors:
            self._evaluate(1, _MIRROR)
            self._queues = _QUEUES | {"mirrored": "classic"}

        types = {**self._queues, "journal": "quorum"}

        async def fill(queue: str, session: Session) -> None:
            await session.declare_queue(queue, {"x-queue-type": types[queue]})
            await session.publish(queue, [b"x"] * _MESSAGES)

        for queue in types:
            endpoint = self.rig.endpoint(1 if queue == "jobs" else 2, PORT)
            if error := asyncio.run(attempt(endpoint, partial(fill, queue), 60)):
                raise RigError(f"cannot fill {queue}: {error}")

    def start(self, node: int) -> None:
        server = f"{self.server}/lib/rabbitmq/sbin/rabbitmq-server"
        settings = {
            "NODENAME": self.name(node),
            "CONFIG_FILE": f"{WORK}/rabbitmq.conf",
            "CONF_ENV_FILE": f"{WORK}/env",
            "ENABLED_PLUGINS_FILE": f"{WORK}/plugins",
            "MNESIA_BASE": str(self.rig.disk(node)),
            "LOG_BASE": str(self.rig.home(node)),
            "LOGS": "-",
            "SERVER_ADDITIONAL_ERL_ARGS": self._vm_options(),
            "NODE_PORT": str(self.rig.port(node, PORT)),
        }
        environment = {f"RABBITMQ_{name}": value for name, value in settings.items()}
        environment |= {"RUNNING_UNDER_SYSTEMD": "1", "ERL_CRASH_DUMP_SECONDS": "0"}
        self.rig.spawn(
            node, [server if self.server else _DEBIAN_SERVER], environment | self._environment()
        )

    def address(self, nodes: Sequence[int]) -> str:
        names = ",".join(map(self.name, nodes))
        if self.rig.layout.uses_tls:
            return f"erlangs://{names}?cacert={CA}&cert={CERTIFICATE}&key={KEY}"
        return f"erlang://{names}"

    def name(self, node: int) -> str:
        prefix = "rabbit" if self.rig.machine(node) == node else "hare"
        return f"{prefix}@{self.host_name(node)}"

    def host_name(self, node: int) -> str:
        return f"n{self.rig.machine(node)}"

    def connect(self, node: int, journal: str, label: str) -> Connection:
        from tests.bench.drills.journals.rabbitmq import RabbitConnection

        endpoint, disk = self.rig.endpoint(node, PORT), self.rig.disk(node)
        return RabbitConnection(endpoint, disk, journal, label, is_stream=journal == "events")

    def discard_journals(self) -> None:
        from tests.bench.drills.amqp import attempt

        purge = attempt(self.rig.endpoint(1, PORT), lambda session: session.purge("journal"), 30)
        if error := asyncio.run(purge):
            raise RigError(f"cannot purge the journal: {error}")

    def replica_and_partner(self, candidates: Sequence[int]) -> tuple[int, int]:
        """Never choose node 1, whose loss is unsafe in any case because of its classic queue."""
        if self.rig.layout.shares_hosts:
            return 3, 2
        replica = next(node for node in candidates if node != 1)
        return (2, 3) if replica == 2 else (3, 2)

    def stall(self, node: int) -> None:
        """Suspend the write-ahead log of a broker's quorum queues, as a hung disk would."""
        self._evaluate(node, "sys:suspend(ra_log_wal)")

    def hides_slow_link(self, faults: Sequence[Fault]) -> bool:
        """A slow leader slows down its publishers, so no replica falls behind."""
        return bool(targets(faults, "slow"))

    def requests(self, node: int) -> list[Request]:
        from tests.bench.drills.amqp import Session, attempt

        async def send(request: Request, session: Session) -> None:
            if request.subject == "metadata":
                await session.change_metadata()
            elif request.operation == "write":
                await session.publish(request.subject)
            elif self._queues[request.subject] == "stream":
                await session.read_stream(request.subject)
            else:
                await session.get(request.subject)

        async def send_all() -> list[str]:
            endpoint = self.rig.endpoint(node, PORT)
            return await asyncio.gather(
                *(attempt(endpoint, partial(send, each)) for each in planned)
            )

        planned = [Request(operation, q) for operation in ("read", "write") for q in self._queues]
        planned.append(Request("write", "metadata"))
        errors = asyncio.run(send_all())
        return [each._replace(error=error) for each, error in zip(planned, errors, strict=True)]

    def switches(self) -> Mapping[str, Switch]:
        def calls(on: str, off: str) -> Switch:
            return Switch(
                partial(self._evaluate, expression=on), partial(self._evaluate, expression=off)
            )

        watermark = "vm_memory_monitor:set_vm_memory_high_watermark({})"
        return {
            "memory-alarm": calls(watermark.format("{absolute, 1}"), watermark.format("0.6")),
            "maintenance": calls("rabbit_maintenance:drain()", "rabbit_maintenance:revive()"),
            "stop-app": calls("rabbit:stop()", "spawn(rabbit, start, []), ok"),
            "suspend-listeners": calls(
                "rabbit_maintenance:suspend_all_client_listeners()",
                "rabbit_maintenance:resume_all_client_listeners()",
            ),
        }

    def is_whole(self) -> bool:
        return not self._defects()

    def await_detection(self, faults: Sequence[Fault]) -> None:
        """Wait until the restarted brokers have booted, or until Erlang's heartbeats (net ticks)
        have detected an unresponsive peer.
        """
        for node in targets(faults, "empty-disk", "restore", *MOVES):
            with suppress(RigError):  # The broker might exit or hang, which `status` must show.
                self._await_boot(node, 40)
        if targets(faults, "pause", "link", "split") and not targets(faults, *KILLS):
            sleep(5)

    def repair(self, faults: Sequence[Fault]) -> None:
        """Start the brokers that are down. Also restart brokers whose state a fault, such as a full
        disk, might have made inconsistent.
        """
        if any(fault.kind == "empty-disk" for fault in faults):
            raise BeyondRepairError("a broker has lost its queues and its membership")
        for node in set(targets(faults, "stall")).intersection(self.rig.running()):
            self._evaluate(node, "sys:resume(ra_log_wal)")
        uses_mnesia = "mirrored" in self._queues
        damaging = ("full-disk", "pause", "link", "split") if uses_mnesia else ("full-disk",)
        for node in {n for fault in faults if fault.kind in damaging for n in fault.nodes}:
            self.rig.kill(node)
        super().repair(faults)
        try:
            in_parallel(self._await_boot, self.rig.nodes)
            if exited := sorted({*self.rig.nodes} - {*self.rig.running()}):
                raise BeyondRepairError(f"the brokers {exited} exit when they start")
            until(self.is_whole, "the brokers", 45)
        except RigError as error:
            raise BeyondRepairError(
                f"RabbitMQ didn't recover: {self._defects() or error}"
            ) from None

    def blamed(self, reason: Json) -> list[str]:
        """Return the nodes that `status` blames for a problem. For a RabbitMQ-specific problem
        other than a network partition, every listed node counts as blamed.
        """
        if reason["subcode"] == "rabbitmq-replica-stopped":
            # A fault elsewhere can stop a stream's replica on a working broker, so ask the broker.
            streams = "supervisor:which_children(osiris_server_sup)"
            named = (node for node in self.rig.running() if self.name(node) in reason["nodes"])
            return [self.name(node) for node in named if self._evaluate(node, streams) != "[]"]
        is_partition = reason["subcode"] in ("rabbitmq-partitioned", "pair-not-connected")
        return reason["nodes"] if reason["subcode"] and not is_partition else super().blamed(reason)

    def _defects(self) -> str:
        """Ask each broker which parts of the cluster are missing or haven't recovered. Return the
        first such report, or an empty string if there is none.
        """
        for node in self.rig.nodes:
            try:
                if (parts := self._evaluate(node, _DEFECTS, 20)) != "[]":
                    return f"n{node}: {parts}"
            except RigError as error:
                return str(error)
        return ""

    def _await_boot(self, node: int, within_s: float = 600) -> None:
        def has_ended() -> bool:
            has_exited = node not in self.rig.running()
            return has_exited or self._evaluate(node, "rabbit:is_running()") == "true"

        until(has_ended, f"n{node} to start", within_s)

    def _vm_options(self) -> str:
        if self.rig.layout.uses_tls:
            return f"{_VM_OPTIONS} -proto_dist inet_tls -ssl_dist_optfile {_TLS_FILE}"
        return _VM_OPTIONS

    def _environment(self) -> dict[str, str]:
        programs = f"{self.server}/bin:{self.server}/lib/erlang/bin:" if self.server else ""
        return {"HOME": str(WORK), "PATH": programs + os.environ["PATH"]}

    def _evaluate(self, node: int, expression: str, timeout_s: float = 300) -> str:
        assert self._shell is not None
        return self._shell.evaluate(self.name(node), expression, timeout_s)
