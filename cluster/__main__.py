"""Entry point of a node process: `python -m cluster --name n1 --data DIR`.

This module connects the core to storage, sockets and the HTTP API, prints one line of JSON when the
node is ready, and shuts it down gracefully. An invalid option is reported as one line on standard
error. Most imports are deferred, so that usage errors appear immediately and other commands can
import the options cheaply.
"""

from __future__ import annotations

import logging
import os
import re
import signal
import sys
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Final, NoReturn, cast, get_args

import msgspec
from msgspec import Struct

from cluster.config import ArchitectureConfig, ArchitectureName
from cluster.errors import ClassifiedError

if TYPE_CHECKING:
    from argparse import ArgumentParser, Namespace
    from ssl import SSLContext

    from cluster.api.access import Tokens
    from cluster.api.certificate import Certificate
    from cluster.config import Config
    from cluster.encryption import Keyring
    from cluster.runtime.disk import Store
    from cluster.runtime.driver import Driver
    from cluster.runtime.node_log import LineFile
    from cluster.runtime.process import Ready, ShutdownRequests
    from cluster.runtime.room_host import RoomHost

NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")
PREFIX: Final = "masterless: "  # verbatim
"""The start of every line on standard error."""
PARTITIONS_MAX: Final = 4_096
REPLICAS_MAX: Final = 9
QUEUE_HELP: Final = "Maximum number of queued requests at the master in the primary architecture; 0 means no limit (default: %(default)s)"
LEAVE_GRACE_S: Final = 5.0
"""Extra seconds that a graceful leave may take, beyond its configured time limits, before the
process exits.
"""
FINAL_FLUSH_S: Final = 0.2
"""Seconds that observers and peers get to receive the node's final messages before it exits."""


class NodeOptions(Struct, frozen=True):
    """Command-line options of a node. `add_arguments` describes each field."""

    name: str
    data: str
    gossip: str = "127.0.0.1:0"
    window: str = "127.0.0.1:0"
    """Listen address of the HTTP API (`--http`)."""
    join: tuple[str, ...] = ()
    advertise: str = ""
    advertise_window: str = ""
    profile: str = "demo"
    cluster: str = "masterless"
    partitions: int = 64
    replicas: int = 3
    allow_faults: bool = False
    stdin_guard: bool = False
    public: bool = False
    secret_file: str = ""
    token_file: str = ""
    tls_cert: str = ""
    tls_key: str = ""
    seed: int | None = None
    architecture: str = "masterless"
    founders: tuple[str, ...] = ()
    queue: int = ArchitectureConfig().queue_max
    log: str = ""
    keep_places: bool = False
    """Whether SIGTERM stops the node without leaving the cluster (`--no-leave`)."""
    rooms: str = ""
    restored: bool = False


class WrongCallError(ClassifiedError[str]):
    """Raised when the node's command-line options are invalid.

    If an option names an unusable secret file or rooms file, this error takes its `kind` from the
    underlying `SecretError` or `RoomFileError`.
    """


def add_arguments(parser: ArgumentParser) -> None:
    """Add the options of a node to the parser of a command that starts one."""
    add = parser.add_argument
    add("--name", required=True, help="Name of the node; must be unique in the cluster")
    add("--data", required=True, metavar="DIR", help="Data directory of the node")
    add(
        "--gossip",
        default="127.0.0.1:0",
        metavar="HOST:PORT",
        help="Listen address for UDP and TCP traffic between nodes, such as 127.0.0.1:7400 (default: a free port on 127.0.0.1)",
    )
    add(
        "--http",
        "--window",
        dest="window",
        default="127.0.0.1:0",
        metavar="HOST:PORT",
        help="Listen address of the HTTP API, such as 127.0.0.1:7500 (default: a free port on 127.0.0.1)",
    )
    add(
        "--advertise",
        default="",
        metavar="HOST:PORT",
        help="Gossip address to advertise to other nodes, for example behind NAT (default: the --gossip address)",
    )
    add(
        "--advertise-http",
        "--advertise-window",
        dest="advertise_window",
        default="",
        metavar="HOST:PORT",
        help="HTTP address to advertise to clients (default: derived from --http and --advertise)",
    )
    add(
        "--join",
        nargs="+",
        action="extend",
        default=[],
        metavar="HOST:PORT",
        help="Gossip addresses of existing nodes of the cluster to join",
    )
    add(
        "--profile",
        choices=("demo", "lan", "lesson"),
        default="demo",
        help="Timing profile: demo detects failures quickly, lan has longer timeouts for real networks, and lesson keeps dead nodes on the ring for the tutorial (default: demo)",
    )
    add(
        "--cluster",
        default="masterless",
        metavar="NAME",
        help="Cluster name; must match on all nodes (default: masterless)",
    )
    add(
        "--partitions",
        type=int,
        default=64,
        metavar="N",
        help=f"Number of partitions, a power of two up to {PARTITIONS_MAX}; must match on all nodes and cannot be changed later (default: 64)",
    )
    add(
        "--replicas",
        type=int,
        default=3,
        metavar="N",
        help=f"Number of replicas of each key, from 1 to {REPLICAS_MAX} (default: 3)",
    )
    architectures = get_args(ArchitectureName)
    add(
        "--architecture",
        choices=architectures,
        default="masterless",
        metavar="NAME",
        help=f"Cluster architecture: {', '.join(architectures)} (default: masterless)",
    )
    add(
        "--founders",
        metavar="NAME,NAME",
        default="",
        help="Comma-separated names of the initial members, which can vote or become master; required unless the architecture is masterless",
    )
    add(
        "--restored",
        action="store_true",
        help="Declare that --data was restored from a backup, so that the node catches up before it votes (majority architecture only)",
    )
    add("--queue", type=int, default=ArchitectureConfig().queue_max, metavar="N", help=QUEUE_HELP)
    add(
        "--allow-faults",
        action="store_true",
        help="Allow clients to inject network faults with POST /fault",
    )
    add(
        "--exit-on-eof",
        "--stdin-guard",
        dest="stdin_guard",
        action="store_true",
        help="Exit when standard input is closed",
    )
    add(
        "--no-leave",
        "--keep-places",
        dest="keep_places",
        action="store_true",
        help="On SIGTERM, exit without leaving the cluster, so that the node keeps its partitions across a restart",
    )
    add(
        "--public",
        action="store_true",
        help="Allow listening on non-loopback addresses without authentication (insecure)",
    )
    add(
        "--secret-file",
        metavar="FILE",
        default=os.environ.get("MASTERLESS_SECRET_FILE", ""),
        help="File with the shared secret that encrypts and authenticates traffic between nodes (default: $MASTERLESS_SECRET_FILE)",
    )
    add(
        "--token-file",
        metavar="FILE",
        default=os.environ.get("MASTERLESS_TOKEN_FILE", ""),
        help="File with access tokens for the HTTP API, each with the scope read, write or admin (default: $MASTERLESS_TOKEN_FILE)",
    )
    add(
        "--tls-cert",
        metavar="FILE",
        default="",
        help="Serve HTTPS with the PEM certificate chain in FILE",
    )
    add(
        "--tls-key", metavar="FILE", default="", help="PEM file with the private key for --tls-cert"
    )
    add(
        "--seed",
        type=int,
        default=None,
        help="Random seed, for reproducible runs (default: random)",
    )
    add("--log", metavar="FILE", default="", help="Also write events to FILE, one per line")
    add(
        "--rooms",
        metavar="FILE",
        default="",
        help="Python file that defines custom types of rooms (named, stateful actors)",
    )


def options_from_args(args: Namespace) -> NodeOptions:
    values = {k: v for k, v in vars(args).items() if k in NodeOptions.__struct_fields__}
    values["join"] = tuple(args.join)
    values["founders"] = tuple(filter(None, args.founders.split(",")))
    return NodeOptions(**values)


def run_node(options: NodeOptions, *, json_errors: bool = False) -> int:
    """Run one node until it stops, and return the exit status.

    A failure is reported on standard error. With `json_errors`, it is also printed on standard
    output as a `NodeFailure`.
    """
    from cluster.runtime.process import (
        die_with_parent,
        new_event_loop,
        prepare_fast_imports,
        run,
    )

    prepare_fast_imports()
    from msgspec.structs import replace

    from cluster.runtime.addresses import BindError
    from cluster.runtime.datadir import StoreError
    from cluster.runtime.node_log import LOG, node_log
    from cluster.runtime.system import raise_open_file_limit

    raise_open_file_limit()
    if options.stdin_guard:
        die_with_parent()
    try:
        config = build_config(options)
        absolute_options = replace(options, data=str(Path(options.data).absolute()))
        with node_log(options.name, _open_log_file(options.log)):
            try:
                return run(
                    _run_with_rooms(absolute_options, config, json_errors=json_errors),
                    new_event_loop,
                )
            except (WrongCallError, BindError, StoreError) as error:
                LOG.info("failed to start: %s", error)
                raise
    except (WrongCallError, BindError, StoreError) as error:
        print(f"{PREFIX}{error}", file=sys.stderr)  # noqa: T201
        if json_errors:
            _print_failure(error.kind, str(error))
        return 2 if isinstance(error, WrongCallError) else 1


def build_config(options: NodeOptions) -> Config:
    """Validate the options and return the node's configuration, or raise `WrongCallError`."""
    from msgspec.structs import replace

    from cluster.config import PROFILES

    for name, option in ((options.name, "--name"), (options.cluster, "--cluster")):
        if not NAME.match(name):
            advice = (
                "Use at most 64 letters, digits, dots, hyphens and underscores, starting with "
                "a letter or digit"
            )
            raise WrongCallError(f"invalid {option} {name!r}. {advice}.", kind="bad-name")
    profile = next((p for p in PROFILES.values() if p.profile == options.profile), None)
    if profile is None:
        raise WrongCallError(
            f"unknown profile {options.profile!r}. Use demo or lan.", kind="bad-profile"
        )
    count = options.partitions
    if not 1 <= count <= PARTITIONS_MAX or count & (count - 1):
        raise WrongCallError(
            f"--partitions must be a power of two between 1 and {PARTITIONS_MAX}.",
            kind="bad-partitions",
        )
    if not 1 <= options.replicas <= REPLICAS_MAX:
        raise WrongCallError(
            f"--replicas must be between 1 and {REPLICAS_MAX}.", kind="bad-replicas"
        )
    _check_bind("--gossip", options.gossip, public=options.public or bool(options.secret_file))
    _check_bind("--http", options.window, public=options.public or bool(options.token_file))
    _check_remote_addresses(options)
    if bool(options.tls_cert) != bool(options.tls_key):
        raise WrongCallError(
            "--tls-cert and --tls-key must be used together.", kind="incomplete-tls"
        )
    architecture = _build_architecture(options)
    majority = options.replicas // 2 + 1
    return replace(
        profile,
        ring=replace(profile.ring, partitions=count, replicas=options.replicas),
        data=replace(profile.data, read_quorum=majority, write_quorum=majority),
        architecture=architecture,
        cluster=options.cluster,
        faults_allowed=options.allow_faults,
    )


def _open_log_file(path: str) -> LineFile | None:
    from cluster.runtime.node_log import LineFile

    try:
        return LineFile(path) if path else None
    except OSError as error:
        raise WrongCallError(
            f"cannot open log file {path}: {error.strerror or error}.", kind="bad-log-file"
        ) from None


def _build_architecture(options: NodeOptions) -> ArchitectureConfig:
    kind, founders = options.architecture, options.founders
    if kind not in get_args(ArchitectureName):
        names = ", ".join(get_args(ArchitectureName))
        raise WrongCallError(
            f"unknown architecture {kind!r}. Choose from: {names}.", kind="bad-architecture"
        )
    if kind != "masterless" and not founders:
        advice = "List the same initial members on every node, for example --founders n1,n2,n3"
        raise WrongCallError(
            f"--architecture {kind} requires --founders. {advice}.", kind="no-founders"
        )
    if invalid := [name for name in founders if not NAME.match(name)]:
        raise WrongCallError(f"invalid node name {invalid[0]!r} in --founders.", kind="bad-name")
    if len(set(founders)) != len(founders):
        raise WrongCallError(
            "--founders lists the same node more than once.", kind="duplicate-founder"
        )
    if options.restored and kind != "majority":
        raise WrongCallError(
            "--restored requires --architecture majority. To replace one node's disk, start the node "
            "with an empty --data.",
            kind="restored-without-majority",
        )
    if options.queue < 0:
        raise WrongCallError("--queue must not be negative. Use 0 for no limit.", kind="bad-queue")
    return ArchitectureConfig(
        kind=cast("ArchitectureName", kind), founders=founders, queue_max=options.queue
    )


def _check_bind(option: str, address: str, *, public: bool) -> None:
    from cluster.runtime.addresses import is_loopback, parse_address, resolve_address

    numeric = resolve_address(address)
    endpoint = None if numeric is None else parse_address(numeric)
    if endpoint is None:
        raise WrongCallError(
            f"invalid {option} address {address}. Use HOST:PORT, with an address of this "
            "machine and a port up to 65535.",
            kind="bad-address",
        )
    if not public and not is_loopback(endpoint[0]):
        file = "--secret-file" if option == "--gossip" else "--token-file"
        advice = f"Start every node with {file}, or add --public to allow unauthenticated access"
        raise WrongCallError(
            f"refusing to listen on {option} {address} without authentication. {advice}.",
            kind="unprotected-address",
        )


def _check_remote_addresses(options: NodeOptions) -> None:
    """Validate the syntax of the join and advertised addresses. Their host names need not resolve
    yet.
    """
    from cluster.runtime.addresses import is_wildcard, split_name

    addresses = [("--join", address) for address in options.join]
    addresses += [
        ("--advertise", options.advertise),
        ("--advertise-http", options.advertise_window),
    ]
    for option, address in addresses:
        endpoint = split_name(address)
        if address and (endpoint is None or (option == "--join" and not endpoint[1])):
            raise WrongCallError(
                f"invalid {option} address {address}. Use the form HOST:PORT.", kind="bad-address"
            )
    advertised = options.advertise or options.gossip
    if is_wildcard((split_name(advertised) or ("", 0))[0]):
        advice = "Use --advertise HOST:PORT to specify an address that other nodes can connect to"
        raise WrongCallError(
            f"cannot advertise the wildcard address {advertised}. {advice}.",
            kind="wildcard-address",
        )


class _Security(Struct, frozen=True):
    """The node's keyring, access tokens and TLS certificate. Each is None if it isn't configured."""

    ring: Keyring | None
    tokens: Tokens | None
    certificate: Certificate | None

    @property
    def tls(self) -> SSLContext | None:
        return None if self.certificate is None else self.certificate.context

    async def follow(self) -> None:
        """Reload the TLS certificate whenever its files change, until the task is cancelled."""
        from cluster.runtime import clock

        if self.certificate is not None:
            await self.certificate.watch_files(clock.wall_ms)


def _load_security(options: NodeOptions) -> _Security:
    from cluster.text_files import SecretError

    ring = tokens = certificate = None
    try:
        if options.secret_file:
            from cluster.encryption import Keyring

            ring = Keyring(Path(options.secret_file))
        if options.token_file:
            from cluster.api.access import Tokens

            tokens = Tokens(Path(options.token_file))
        if options.tls_cert:
            from cluster.api.certificate import Certificate

            certificate = Certificate(Path(options.tls_cert), Path(options.tls_key))
    except SecretError as error:
        raise WrongCallError(str(error), kind=error.kind) from None
    return _Security(ring, tokens, certificate)


def warn_if_unauthenticated(options: NodeOptions) -> None:
    """Log a warning if the node listens on a non-loopback address without authentication."""
    from cluster.runtime.addresses import is_loopback, parse_address, resolve_address
    from cluster.runtime.node_log import LOG

    def is_exposed(address: str) -> bool:
        endpoint = parse_address(resolve_address(address) or "")
        return endpoint is not None and not is_loopback(endpoint[0])

    listeners = (
        ("--secret-file", options.secret_file, options.gossip),
        ("--token-file", options.token_file, options.window),
    )
    missing = [
        (flag, address) for flag, file, address in listeners if not file and is_exposed(address)
    ]
    if missing:
        flags, addresses = (
            " and ".join(dict.fromkeys(item)) for item in zip(*missing, strict=True)
        )
        warning = (
            f"authentication is disabled: anyone who can connect to {addresses} can read or modify "
            f"data and stop nodes. Use {flags} to enable it."
        )
        LOG.warning(warning)


def _open_store(options: NodeOptions, config: Config) -> Store:
    """Open the node's data directory.

    A directory that was once rejected as outdated stays rejected, unless the user passes
    `--restored`.
    """
    from cluster.runtime.datadir import unmark_older_copy
    from cluster.runtime.disk import Store

    data = Path(options.data)
    if options.restored:
        unmark_older_copy(data)
    return Store(data, options.name, options.cluster, config.ring.partitions)


async def _run_with_rooms(options: NodeOptions, config: Config, *, json_errors: bool) -> int:
    """Run the node. If a file with application code was given (`--rooms`), also start a worker
    process to run that code.
    """
    if not options.rooms:
        return await _run(options, config, json_errors=json_errors)

    from cluster.runtime.room_files import RoomFileError
    from cluster.runtime.room_host import RoomHost

    rooms = RoomHost(Path(options.rooms))
    try:
        await rooms.load()
        return await _run(options, config, json_errors=json_errors, rooms=rooms)
    except RoomFileError as error:
        raise WrongCallError(f"--rooms {options.rooms}: {error}.", kind=error.kind) from None
    finally:
        await rooms.close()


async def _run(
    options: NodeOptions,
    config: Config,
    *,
    json_errors: bool = False,
    rooms: RoomHost | None = None,
) -> int:
    """Bind the sockets, start the node, run it until shutdown and return the exit status."""
    import asyncio

    from cluster.api.server import HttpApi
    from cluster.inputs import Booted
    from cluster.membership.members import NodeId
    from cluster.node import Node
    from cluster.runtime import addresses
    from cluster.runtime.driver import Driver
    from cluster.runtime.names import advertised_names, follow_names, resolve_own_addresses
    from cluster.runtime.node_log import LOG, run_operator_log
    from cluster.runtime.process import Ready, ShutdownRequests

    name, security = NodeId(options.name), _load_security(options)
    with ExitStack() as cleanup:
        udp, tcp = addresses.bind_pair(options.gossip)
        cleanup.callback(udp.close)
        cleanup.callback(tcp.close)
        listener = addresses.bind_listener(options.window)
        cleanup.callback(listener.close)
        store = _open_store(options, config)
        cleanup.callback(store.close)
        bound = addresses.bound_address(udp), addresses.bound_address(listener)
        names = advertised_names(*bound, options.advertise, options.advertise_window, options.join)
        resolved = await resolve_own_addresses(names, LOG.warning)
        gossip, http_address = resolved.gossip, resolved.window
        faults = random_stream(options.seed, name, "faults")
        driver = Driver(name, config, store, faults, security.ring)
        rng = random_stream(options.seed, name, "node")
        node = Node(name, store.epoch, gossip, http_address, config, store, rng)
        shutdown = ShutdownRequests(driver.halt_on_error)
        api = HttpApi(driver, security.tokens, security.tls)
        await driver.start(node, udp, tcp, gossip, http_address)
        await api.open(listener)
        cleanup.pop_all()
    _log_start(options, gossip, http_address)
    tasks = [
        asyncio.create_task(item)
        for item in (
            run_operator_log(driver, facts=bool(options.log)),
            security.follow(),
            *([rooms.serve(driver)] if rooms else []),
        )
    ]
    boot_id, last_epoch = os.urandom(4).hex(), store.identity.last_epoch
    joins, commits = bool(options.join), store.commits
    driver.feed(
        Booted(resolved.seeds, os.getpid(), boot_id, last_epoch, joins, commits, options.restored)
    )
    ready = Ready(name, os.getpid(), gossip, http_address, options.data)
    warn_if_unauthenticated(options)
    shutdown.finish_startup(guarded=options.stdin_guard)
    _print_ready(ready)
    if not names.numeric:
        tasks += [asyncio.create_task(follow_names(names, resolved, driver.names_changed))]
    failed = await _wait_for_shutdown(
        driver, shutdown, config, leaves=not options.keep_places, json_errors=json_errors
    )
    await driver.drain_feeds(FINAL_FLUSH_S)
    for task in tasks:
        task.cancel()
    await api.close()
    await driver.stop()
    return 1 if failed else 0


def _print_failure(kind: str, message: str) -> None:
    """Print a `NodeFailure` on standard output."""
    from cluster.runtime.process import NodeFailure

    detail = message.encode(errors="backslashreplace").decode()  # A path can contain surrogates.
    print(msgspec.json.encode(NodeFailure(kind, detail)).decode(), flush=True)  # noqa: T201


def _print_ready(ready: Ready) -> None:
    """Print the node's addresses as one line of JSON on standard output, to signal that it is
    ready.
    """
    sys.stdout.write(msgspec.json.encode(ready).decode() + "\n")
    sys.stdout.flush()


def _log_start(options: NodeOptions, gossip: str, http_address: str) -> None:
    from cluster.runtime.node_log import LOG

    details = f"gossip address {gossip}, HTTP address {http_address}, data directory {options.data}"
    LOG.info("started with PID %d in cluster %s: %s", os.getpid(), options.cluster, details)
    if options.join:
        LOG.info("joining the cluster through %s", ", ".join(options.join))


async def _wait_for_shutdown(
    driver: Driver, shutdown: ShutdownRequests, config: Config, *, leaves: bool, json_errors: bool
) -> bool:
    """Wait until the node halts or a shutdown is requested, and return whether the node failed.

    If `leaves` is true, a signal makes the node leave the cluster gracefully before it stops.
    """
    import asyncio

    from cluster.inputs import LeaveCommand
    from cluster.runtime.node_log import LOG

    await asyncio.wait((driver.halted, shutdown.reason), return_when=asyncio.FIRST_COMPLETED)
    reason = ""
    if driver.halted.done():
        pass
    elif shutdown.reason.result() == "stdin":
        reason = "standard input was closed"
    elif not leaves:
        reason = (
            f"received {shutdown.reason.result()}; not leaving the cluster because of --no-leave"
        )
    else:
        LOG.info("received %s; leaving the cluster", shutdown.reason.result())
        leaving = asyncio.create_task(driver.request(LeaveCommand()))
        longest_us = config.data.drain_max_us + config.membership.leave_linger_us
        linger_s = longest_us / 1e6 + LEAVE_GRACE_S
        await asyncio.wait((driver.halted,), timeout=linger_s)
        leaving.cancel()
        reason = "timed out while leaving the cluster"
    if not driver.halted.done():
        LOG.info("stopped: %s", reason)
        return False
    halt = driver.halted.result()
    LOG.log(logging.ERROR if halt.failed else logging.INFO, "stopped: %s", halt.reason)
    if halt.failed and json_errors:
        _print_failure(halt.kind, halt.reason)
    return halt.failed


def random_stream(seed: int | None, name: str, purpose: str) -> Random:
    """Return a random generator for one node and one purpose.

    Each purpose has a separate generator, so that drawing from one generator doesn't affect the
    others.
    """
    return Random() if seed is None else Random(f"{seed}/{name}/{purpose}")


def main() -> int:
    from cluster.option_parser import OptionParser

    class Parser(OptionParser):
        def error(self, message: str) -> NoReturn:
            self.exit(2, f"{PREFIX}{message} (see --help)\n")

    command = "python -m cluster"  # verbatim
    parser = Parser(prog=command, description="Run a single node in the foreground.")
    add_arguments(parser)
    parser.add_argument(
        "--json-errors",
        action="store_true",
        help="Also print a fatal error as JSON on standard output, with a machine-readable error code",
    )
    try:
        args = parser.parse_args()
        return run_node(options_from_args(args), json_errors=args.json_errors)
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
