"""A masterless cluster: clients, rooms, local and simulated clusters, and inspection.

    with masterless.LocalCluster(5) as cluster:
        client = cluster.client()
        client.put("cat", b"meow")
        cluster.kill("n3")
        assert client.get("cat").value == b"meow"

Choose where to store your data:

- Use a plain key if one client at a time changes the value, as in a user profile.
- Use a counter, set or map if every concurrent update must count, as in a shopping cart.
- Use a room if the data has rules, turns or timers, as in a game or an auction.
- Use a conditional write in a `majority` cluster if an item must never be sold twice, even if some
  buyers have to wait during a failure.
- Use a topic if all connected clients must be notified of an event.

`__all__` lists the public API, and `masterless help python-api` describes it. Importing this module has
no side effects, and each name is imported when it is first used.

`api` implements the names that need a view of the cluster, `cli` has the commands, and `packaging`
builds the wheel. The other packages are add-ons, which are loaded only for their own feature:

- `adapters`: the adapters through which `inspect` and `status` read external systems.
  `cluster.observe.polling.registry` lists them.
- `mix`: runs the user's Elixir project as a cluster, and injects faults into it.
- `site`: builds the static site, which runs the simulator and the lessons in a browser.
- `maelstrom`: runs a node under Jepsen's Maelstrom test harness.

This module also has the `masterless` command. `ADD` lists the modules that define its commands.
The exit status is 0 for success, 1 for an unhealthy result, 2 for a usage error and 3 if no node responds.
"""

from __future__ import annotations

import sys


def _exit_silently_on_interrupt() -> None:
    """Make Ctrl-C terminate the command without a traceback until there is something to clean up.

    `masterless.cli.interrupts` takes over from there. If the parent process ignores SIGINT, it stays ignored.
    """
    signals = __import__("_signal")  # The C module is already loaded, unlike `signal`.
    if signals.getsignal(signals.SIGINT) is signals.default_int_handler:
        signals.signal(signals.SIGINT, signals.SIG_DFL)
    if sys.flags.no_site:  # demo.sh starts Python with -S and with SIGINT blocked.
        signals.pthread_sigmask(signals.SIG_UNBLOCK, (signals.SIGINT,))


def _stop_starting_node_on_sigterm() -> None:
    """Make SIGTERM end `node` with status 0, until the node's `ShutdownRequests` takes over.

    The kernel discards a signal for PID 1 unless the process has a handler. A node that is starting
    has no requests to finish, and its data directory tolerates an exit at any point.
    """
    if sys.argv[1:2] != ["node"]:
        return
    signals, system = __import__("_signal"), __import__("posix")

    def stop(*_: object) -> None:
        system._exit(0)

    signals.signal(signals.SIGTERM, stop)


import os

TYPE_CHECKING = False  # Importing `typing` would delay the Ctrl-C setup of the installed command.
if TYPE_CHECKING:
    from typing import Never

    from cluster.analysis.incidents.model import Incident, IncidentStage, Milestone
    from cluster.client.async_client import AsyncClient, AsyncSubscription
    from cluster.client.errors import ClusterError, ConflictError, OutcomeUnknownError, RequestError
    from cluster.client.protocol import HttpReply
    from cluster.client.results import KeyList, Message, ReadResult, RoomResult, WriteResult
    from cluster.client.sync_client import Client, Subscription
    from cluster.config import Config
    from cluster.facts.envelope import Fact, FactId
    from cluster.lab.local_cluster import LocalCluster
    from cluster.node.rooms.json_room import JsonRoom, RoomContext, UnknownMessageError
    from cluster.observe.view.model import ClusterView, NodeView
    from cluster.runtime.encryption import Keyring
    from cluster.values.observer.findings import Finding
    from cluster.values.snapshot import EngineInfo
    from cluster.version import VERSION
    from masterless.api.inspection import inspect
    from masterless.api.recording import Recording
    from masterless.api.simulation import Simulation
    from masterless.api.status import Status
    from masterless.cli.parser import Parser
    from masterless.cli.text.status_report import PredictionStatus
    from talk.slideshow.beam.processes import BeamAdapter

    __version__ = VERSION

__all__ = [
    "AsyncClient",
    "AsyncSubscription",
    "Client",
    "ClusterError",
    "ClusterView",
    "Config",
    "ConflictError",
    "EngineInfo",
    "Fact",
    "FactId",
    "Finding",
    "HttpReply",
    "Incident",
    "IncidentStage",
    "JsonRoom",
    "KeyList",
    "Keyring",
    "LocalCluster",
    "Message",
    "Milestone",
    "NodeView",
    "OutcomeUnknownError",
    "PredictionStatus",
    "ReadResult",
    "Recording",
    "RequestError",
    "RoomContext",
    "RoomResult",
    "Simulation",
    "Status",
    "Subscription",
    "UnknownMessageError",
    "WriteResult",
    "inspect",
]
_EXPORTS = {
    "cluster.analysis.incidents.model": ("Incident", "IncidentStage", "Milestone"),
    "cluster.client.async_client": ("AsyncClient", "AsyncSubscription"),
    "cluster.client.errors": (
        "ClusterError",
        "ConflictError",
        "OutcomeUnknownError",
        "RequestError",
    ),
    "cluster.client.protocol": ("HttpReply",),
    "cluster.client.results": ("KeyList", "Message", "ReadResult", "RoomResult", "WriteResult"),
    "cluster.client.sync_client": ("Client", "Subscription"),
    "cluster.config": ("Config",),
    "cluster.runtime.encryption": ("Keyring",),
    "cluster.facts.envelope": ("Fact", "FactId"),
    "cluster.lab.local_cluster": ("LocalCluster",),
    "cluster.node.rooms.json_room": ("JsonRoom", "RoomContext", "UnknownMessageError"),
    "cluster.values.observer.findings": ("Finding",),
    "cluster.values.snapshot": ("EngineInfo",),
    "cluster.version": ("VERSION",),
    "masterless.api.inspection": ("inspect",),
    "masterless.api.recording": ("Recording",),
    "masterless.api.simulation": ("Simulation",),
    "masterless.api.status": ("Status",),
    "masterless.cli.text.status_report": ("PredictionStatus",),
    "cluster.observe.view.model": ("ClusterView", "NodeView"),
}
_MODULE_OF = {name: module for module, names in _EXPORTS.items() for name in names}

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PACKAGES = ("cluster", "tui", "talk", "masterless")
APART = (
    "Install masterless in a separate environment, for example with `uv tool install` or "
    "`pipx install`."
)


def _import_public_name(name: str) -> object:
    """Import a name of the public API."""
    if name == "__version__":
        return _import_public_name("VERSION")
    if name not in _MODULE_OF:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib import import_module

    module = _MODULE_OF[name]
    _import_own_package("cluster")
    if module.startswith("masterless."):
        _import_own_package("tui")
    value = globals()[name] = getattr(import_module(module), name)
    return value


def _import_own_package(name: str) -> None:
    """Import a package from `ROOT`, even if the program's folder has a module of the same name.

    In that case, the package issues a warning. A module that is already imported is never replaced.
    """
    from importlib.machinery import PathFinder
    from importlib.util import find_spec, module_from_spec

    own = PathFinder.find_spec(name, [ROOT])
    loaded = sys.modules.get(name)
    spec = find_spec(name) if loaded is None else loaded.__spec__
    if own is None or own.loader is None or own.origin is None:
        return
    if spec is not None and os.path.realpath(spec.origin or "") == os.path.realpath(own.origin):
        return
    if loaded is not None:
        raise ImportError(
            f"{loaded!r} shadows the {name} package of masterless. Rename that module."
        )
    sys.modules[name] = module_from_spec(own)
    try:
        own.loader.exec_module(sys.modules[name])
    except BaseException:  # For example, the program treats warnings as errors.
        del sys.modules[name]
        raise


if not TYPE_CHECKING:  # A type checker would accept every misspelled name.
    __getattr__ = _import_public_name


def __dir__() -> list[str]:
    return sorted({*globals(), *_MODULE_OF})


# --- Command-line entry point --------------------------------------------------------------------


def _put_own_packages_on_path() -> None:
    """Put `ROOT` first on the path if another module would hide one of its packages."""
    from importlib.machinery import PathFinder

    for name in PACKAGES:
        spec = PathFinder.find_spec(name)
        locations = (spec and spec.submodule_search_locations) or ()
        if os.path.join(ROOT, name) not in locations:
            sys.path.insert(0, ROOT)
            inherited = os.environ.get("PYTHONPATH")  # Child processes need the same path.
            os.environ["PYTHONPATH"] = f"{ROOT}{os.pathsep}{inherited}" if inherited else ROOT
            return


def _exit_with_import_error(error: ImportError) -> Never:
    """Report a broken installation and exit. If demo.sh created the environment, rebuild it and
    retry instead.
    """
    name = (error.name or "").partition(".")[0]
    if name in PACKAGES:
        from importlib.metadata import packages_distributions

        others = set(packages_distributions().get(name, ())) - {"masterless"}
        if not others:
            raise error  # No other distribution conflicts, so this is a bug in masterless.
        reason = f"{min(others)} also installs a package named {name} in {ROOT}. {APART}"
    else:
        reason = f"the required package {name} is missing or damaged ({error}). {APART}"
        script = os.path.join(ROOT, "demo.sh")
        if "MASTERLESS_PROG" in os.environ and "MASTERLESS_REPAIRED" not in os.environ:
            os.environ["MASTERLESS_MISSING"] = name
            os.execv("/bin/sh", ["sh", script, *sys.argv[1:]])
    print(f"masterless: {reason}", file=sys.stderr)
    raise SystemExit(1)


ADD = (
    "masterless.cli.commands.run:add_launch_commands",
    "masterless.cli.commands.learn:add_learn_command",
    "masterless.cli.commands.talk:add_talk_command",
    "masterless.cli.commands.inspection:add_inspection_commands",
    "masterless.cli.commands.inspection:add_recording_commands",
    "masterless.cli.commands.operate:add_rebalance_commands",
    "masterless.cli.commands.commits:add_commits_command",
    "masterless.cli.commands.kv:add_kv_command",
    "masterless.cli.commands.rooms:add_room_commands",
    "masterless.cli.commands.flow:add_flow_command",
    "masterless.cli.commands.fault:add_fault_commands",
    "masterless.cli.commands.sim:add_sim_command",
    "masterless.mix.command:add_mix_command",
    "masterless.cli.commands.compare:add_compare_command",
    "masterless.cli.commands.compare:add_pair_command",
    "masterless.cli.commands.overlay:add_overlay_command",
    "masterless.site.cli:add_site_command",
    "masterless.maelstrom.cli:add_maelstrom_command",
    "masterless.cli.commands.guide:add_help_commands",
)
"""Functions that register commands. They are imported only until the requested
command is found.
"""
_ADD_OF_CLIENT_COMMAND = {
    **dict.fromkeys(
        ("status", "members", "ring", "incidents"),
        ("masterless.cli.commands.inspection:add_inspection_commands",),
    ),
    "kv": ("masterless.cli.commands.kv:add_kv_command",),
    **dict.fromkeys(("rooms", "room"), ("masterless.cli.commands.rooms:add_room_commands",)),
}
"""Modules for the commands that scripts call often. These commands start faster by skipping the
rest of `ADD`.
"""

OWN_OPTIONS = ("-h", "--h", "-V", "--v")
"""Prefixes of `--help` and `--version`. Any other option that is given without a command belongs to
`demo`.
"""
DESCRIPTION = """\
Run, inspect and simulate masterless clusters.

examples:
  %(prog)s demo     Run a five-node demo in the dashboard
  %(prog)s talk     Present the talk (Space advances, q quits)
  %(prog)s inspect  Inspect the running demo from another terminal
  %(prog)s status   Print the health of the running demo

The default command is demo. Run '%(prog)s COMMAND --help' for the options of
a command, or '%(prog)s help' to list the pages of the manual.
"""
TEST_DESCRIPTION = "Run '%(prog)s test' to run the linters and the quick tests."
"""The help for the command that only `demo.sh` has."""


def main(argv: list[str] | None = None) -> int:
    """Run one command and return its exit status."""
    program = str(getattr(sys.modules["__main__"], "__file__", ""))
    if program.endswith("/masterless"):  # The script that an installer generates.
        _exit_silently_on_interrupt()
        _stop_starting_node_on_sigterm()
    import gc
    import warnings

    if argv is None:  # The command has the process to itself, so no other module is affected.
        warnings.filterwarnings("ignore", module="cluster.util.name_clash")
    for name in PACKAGES:
        if name in sys.modules:
            _import_own_package(name)
    _put_own_packages_on_path()
    # Imports create little garbage, and collecting it takes 10% of the time. The dashboard and the
    # nodes set their own thresholds later.
    gc.set_threshold(200_000)
    try:
        return _run_command(argv)
    except ImportError as error:
        _exit_with_import_error(error)
    finally:
        if argv is None and sys.argv[1:2] and sys.argv[1] in _ADD_OF_CLIENT_COMMAND:
            # The process exits next. Its last collections would take 15% of the time of `status`.
            gc.freeze()


def _run_command(argv: list[str] | None) -> int:
    from cluster.runtime.system import raise_open_file_limit
    from masterless.cli.errors import EXIT_FAILURE, INTERRUPTED, OptionError
    from masterless.cli.failures import report_failure
    from masterless.cli.interrupts import exit_on_interrupt, raise_on_interrupt
    from masterless.cli.parser import UsageError, report_usage_error
    from masterless.cli.routes import run_with_tunnel
    from tui.terminal import enable_ascii_fallback

    # Replace closed standard streams with the null device, so that reads and writes don't fail.
    # Standard input is opened first, so that it gets file descriptor 0.
    sys.stdin = sys.stdin or open(os.devnull)  # noqa: SIM115
    sys.stdout = sys.stdout or open(os.devnull, "w")  # noqa: SIM115
    sys.stderr = sys.stderr or open(os.devnull, "w")  # noqa: SIM115
    enable_ascii_fallback()
    raise_open_file_limit()
    arguments = sys.argv[1:] if argv is None else argv
    typed = arguments
    if not arguments or (arguments[0][:1] == "-" and not arguments[0].startswith(OWN_OPTIONS)):
        arguments = ["demo", *arguments]
    prog = os.environ.get("MASTERLESS_PROG") or "masterless"

    def explain_usage_error() -> UsageError | None:
        from masterless.cli.misplaced_address import misplaced_address_error, missing_address_error
        from masterless.cli.process_advice import process_command_error

        def create_parser(called: list[str]) -> Parser:
            return parser(called, prog)

        if advice := process_command_error(typed, prog):
            return advice
        misplaced = misplaced_address_error(typed, create_parser)
        return misplaced or missing_address_error(typed, create_parser)

    error_status = EXIT_FAILURE
    try:
        args = parser(arguments, prog).parse_args(arguments, explain=explain_usage_error)
        if "error_status" in args:
            error_status = args.error_status(args)
        raise_on_interrupt()
        try:
            return run_with_tunnel(args.run, args)
        except OptionError as error:
            return report_usage_error(args.command_prog, str(error))
    except KeyboardInterrupt:
        return INTERRUPTED
    except Exception as error:
        exit_on_interrupt()  # Avoid a traceback if Ctrl-C interrupts the error message.
        return report_failure(error, prog, error_status)
    finally:
        exit_on_interrupt()


def _load_teaching() -> object:
    """Return the module through which `demo` and `learn` open the talk. Their layers can't import it."""
    from importlib import import_module

    return import_module("masterless.cli.commands.teaching")


def load_beam_adapter() -> BeamAdapter:
    """Return the Erlang adapter for slides with real BEAM nodes. The talk and its command are in
    lower layers than the adapter.
    """
    from masterless.mix.source import BeamSource, MessageTap
    from talk.slideshow.beam.processes import BeamAdapter

    return BeamAdapter(create_decoder=MessageTap, create_source=BeamSource)


def parser(called: list[str], prog: str) -> Parser:
    """Build the argument parser, importing only the command modules that the arguments in `called`
    need.
    """
    from importlib import import_module

    from cluster.version import VERSION
    from masterless.cli.parser import Commands, Parser
    from masterless.cli.text.help_layout import OverviewFormatter

    top = Parser(
        prog=prog,
        description=DESCRIPTION + TEST_DESCRIPTION if prog.endswith("demo.sh") else DESCRIPTION,
        formatter_class=OverviewFormatter,
    )
    top.set_defaults(prog=prog, load_teaching=_load_teaching, load_beam_adapter=load_beam_adapter)
    version = f"masterless {VERSION}"
    top.add_argument(
        "-V", "--version", action="version", version=version, help="Print the version and exit"
    )
    if called[0] in ("-V", "--version"):
        return top
    commands = Commands(top, called)
    for entry in _ADD_OF_CLIENT_COMMAND.get(called[0], ADD):
        module, _, add = entry.partition(":")
        getattr(import_module(module), add)(commands)
        if called[0] in commands.parsers:
            break  # The remaining commands are needed only for --help and spelling suggestions.
    return top
