"""Restarts the nodes of a release that uses the real libring, while masterless inspects them.

    python -m tests.bench.libring PATH/TO/libring/ebin [--restarts 20] [--first-connections 8]

The drill requires Elixir and a built copy of libring (https://github.com/bitwalker/libring), whose
`ebin` directory is `_build/prod/lib/libring/ebin`. It takes about 20 minutes.

Each ring configuration has its own two nodes. The rounds vary the length of the boot, whether one
node or both restart, the command and the signal that stops it. In a "first connection" round, the
command starts while the node is booting.

The drill checks the ring members and the failed calls of the application. Prints one JSON line
per configuration. Exits with status 1 if a ring keeps the inspector, if a call fails after the
inspector has exited, or if a call fails in a round that should be harmless.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import signal
import subprocess
import sys
import tempfile
from asyncio.subprocess import DEVNULL, Process
from collections import Counter
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import Final, NamedTuple

from masterless.adapters.erlang.boot import BOOT_WAIT_S
from tests.masterless.adapters.erlang.beams import Beam, Beams, beams

COMMAND: Final = str(Path(__file__).parents[3] / "masterless/__main__.py")
NODES: Final = ("depot@127.0.0.1", "depot2@127.0.0.1")
BOOTS_S: Final = (0, 2, 5, 14, 24)
"""Delays in seconds between the start of an Elixir node and the creation of its hash rings. The
last two exceed the time for which masterless waits for a node to boot.
"""
SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL)
CONNECTS_WITHIN_S: Final = 40.0
BUILD: Final = """
[libring_dir] = System.argv()
Code.prepend_path(libring_dir)
applications = [:kernel, :stdlib, :compiler, :crypto, :elixir, :logger, :libring, :depot]
write = fn file, term -> File.write!(file, :io_lib.format(~c"~p.", [term])) end
write.("depot.app", {:application, :depot, description: ~c"depot", vsn: ~c"1", modules: [:depot],
  registered: [], applications: [:kernel, :stdlib, :libring], mod: {:depot, []}})
versions = for name <- applications, Application.load(name), do: {name, Application.spec(name, :vsn)}
write.("depot.rel", {:release, {~c"depot", ~c"1"}, {:erts, :erlang.system_info(:version)}, versions})
:ok = :systools.make_script(~c"depot", [:local, :no_warn_sasl, :no_dot_erlang])
"""
"""Elixir code that writes the boot script of the release."""


class Configuration(NamedTuple):
    options: str
    accepts_inspector: bool = False
    """Whether libring's whitelist and blacklist allow the Erlang node name that masterless connects
    with.
    """
    adds_hidden_nodes: bool = True


_BLACKLIST: Final = '{node_blacklist,[<<"^console">>]}'
_WHITELIST: Final = '{node_whitelist,[<<"@127">>]}'
CONFIGURATIONS: Final = {
    "default blacklist": Configuration("[]"),
    "whitelist ^depot": Configuration('[{node_whitelist,[<<"^depot">>]}]'),
    "blacklist ^console": Configuration(f"[{_BLACKLIST}]", True),
    "whitelist @127": Configuration(f"[{_WHITELIST}]", True),
    "blacklist ^console, visible": Configuration(f"[{_BLACKLIST},{{node_type,visible}}]", True, False),
    "whitelist @127, visible": Configuration(f"[{_WHITELIST},{{node_type,visible}}]", True, False),
}  # fmt: skip


class Drill:
    """A test that repeatedly restarts Elixir nodes with one libring configuration while masterless
    inspects them.
    """

    def __init__(self, cluster: Beams, release: Path, configuration: Configuration) -> None:
        self.totals = Counter[str]()
        self._cluster = cluster
        self._release = release
        self._configuration = configuration
        self._nodes: dict[str, Beam] = {}
        self._is_refused = configuration.accepts_inspector and configuration.adds_hidden_nodes
        """Whether masterless must not connect to the nodes, because libring would add it to their
        hash rings as a member.
        """

    async def boot(self, names: tuple[str, ...], delay_s: int) -> None:
        """Start the nodes, or kill and restart them, and wait until they have booted."""
        for name in set(names) & self._nodes.keys():
            self._nodes[name].process.kill()
            await self._nodes[name].process.wait()
        options = (
            "-boot",
            str(self._release / "depot"),
            "-depot",
            "delay_ms",
            str(delay_s * 1_000),
        )
        options += ("ring", self._configuration.options)
        nodes = [self._cluster.node(name, *options, script_returns=True) for name in names]
        self._nodes |= zip(names, await asyncio.gather(*nodes), strict=True)

    async def restart_round(self, number: int) -> None:
        _, failed = await self._counts()
        inspector = await self._inspect(number)
        try:
            await self._await_connections(inspector)
            self.totals["failed at first connection"] += (await self._counts())[1] - failed
            names = NODES if number // len(BOOTS_S) % 2 else NODES[:1]
            delay_s = BOOTS_S[number % len(BOOTS_S)]
            await self.boot(names, delay_s)
            self.totals["restarts"] += 1
            self.totals["reconnected"] += await self._await_connections(inspector)
            _, failed = await self._counts(names)
            # If all nodes restart and boot slowly, masterless connects to check their progress.
            # libring might create a hash ring at that moment, so these failures are counted
            # separately.
            is_probed = names == NODES and delay_s > BOOT_WAIT_S
            self.totals["rings started during a probe"] += is_probed and failed > 0
            self.totals["failed during a probe" if is_probed else "failed after a restart"] += (
                failed
            )
        finally:
            await _stop(inspector, SIGNALS[number % len(SIGNALS)])
        await self._judge()

    async def first_connection_round(self, number: int) -> None:
        """Start masterless while an Elixir node is booting. In odd-numbered rounds, stop masterless
        as soon as the node has created its hash rings.
        """
        booting = asyncio.create_task(self.boot(NODES, 12))
        await asyncio.sleep(4)
        inspector = await self._inspect(number)
        try:
            await booting
            self.totals["first connections"] += 1
            self.totals["joined a ring"] += await self._has_strangers()
            await asyncio.sleep(0 if number % 2 else 3)
        finally:
            await _stop(inspector, SIGNALS[number // 2 % len(SIGNALS)])
        await self._judge()
        self.totals["failed at first connection"] += (await self._counts())[1]

    async def _inspect(self, number: int) -> Process:
        address = self._cluster.address(*NODES)
        commands = (
            ("status", address, "--watch"),
            ("inspect", address, "--plain"),
            ("record", address, str(self._cluster.home / f"{monotonic()}.rec")),
        )
        command = commands[number % len(commands)]
        return await asyncio.create_subprocess_exec(
            sys.executable, COMMAND, *command, stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )  # fmt: skip

    async def _await_connections(self, inspector: Process) -> bool:
        """Return whether the inspector connects to both nodes, instead of exiting or timing out."""
        deadline = monotonic() + CONNECTS_WITHIN_S
        streak = 0  # Some commands connect briefly to check the address, and then connect again.
        while streak < 8 and monotonic() < deadline and inspector.returncode is None:
            hidden = [await node.evaluate("nodes(hidden)") for node in self._nodes.values()]
            streak = 0 if "[]" in hidden else streak + 1
            await asyncio.sleep(0.25)
        return streak == 8

    async def _counts(self, names: tuple[str, ...] = NODES) -> tuple[int, int]:
        """Return the total number of calls that the Elixir application has made since the nodes
        booted, and the number of those calls that failed.
        """
        replies = [await self._nodes[name].evaluate("depot:counts()") for name in names]
        pairs = [reply.strip("{}").split(",") for reply in replies]
        return sum(int(calls) for calls, _ in pairs), sum(int(failed) for _, failed in pairs)

    async def _has_strangers(self) -> bool:
        return {await node.evaluate("depot:strangers()") for node in self._nodes.values()} != {"[]"}

    async def _judge(self) -> None:
        await asyncio.sleep(1)
        self.totals["stayed in a ring"] += await self._has_strangers()
        calls_before, failed_before = await self._counts()
        await asyncio.sleep(2)
        calls, failed = await self._counts()
        self.totals["calls after exit"] += calls - calls_before
        self.totals["failed after exit"] += failed - failed_before

    @property
    def passed(self) -> bool:
        totals = self.totals
        harm = ["stayed in a ring", "failed after exit", "failed after a restart"]
        if not self._configuration.accepts_inspector:
            harm.append("failed at first connection")
        expected = totals["restarts"] - totals["rings started during a probe"]
        reconnected = self._is_refused or totals["reconnected"] >= expected
        return reconnected and not any(totals[key] for key in harm)


async def _stop(process: Process, number: signal.Signals) -> None:
    with suppress(ProcessLookupError):
        process.send_signal(number)
    await process.wait()


async def run_drill(name: str, release: Path, args: argparse.Namespace) -> bool:
    with tempfile.TemporaryDirectory() as home:
        async with beams(Path(home)) as cluster:
            drill = Drill(cluster, release, CONFIGURATIONS[name])
            await drill.boot(NODES, 0)
            for number in range(args.restarts):
                await drill.restart_round(number)
            for number in range(args.first_connections):
                await drill.first_connection_round(number)
    print(json.dumps({"configuration": name, "passed": drill.passed, **drill.totals}), flush=True)
    return drill.passed


async def run_drills(release: Path, args: argparse.Namespace) -> bool:
    names = args.only or CONFIGURATIONS
    return all(await asyncio.gather(*(run_drill(name, release, args) for name in names)))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("libring", type=Path, help="The ebin directory of a built libring")
    parser.add_argument("--restarts", type=int, default=20)
    parser.add_argument("--first-connections", type=int, default=8)
    parser.add_argument("--only", action="append", choices=CONFIGURATIONS)
    args = parser.parse_args()
    if not (args.libring / "libring.app").is_file():
        parser.error(f"{args.libring} does not contain libring.app")
    with tempfile.TemporaryDirectory() as release:
        subprocess.run(["erlc", Path(__file__).with_name("depot.erl")], cwd=release, check=True)
        build = ["elixir", "-pa", release, "-e", BUILD, "--", args.libring.resolve()]
        subprocess.run(build, cwd=release, check=True)
        return 0 if asyncio.run(run_drills(Path(release), args)) else 1


if __name__ == "__main__":
    sys.exit(main())
