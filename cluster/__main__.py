"""One node as a process: `python -m cluster --name n1 --data DIR`.

Connects the core with a disk, sockets and the HTTP API, prints one line when it is ready, and ends
politely. Everything that can be wrong with how it was called is one sentence on standard error.
Imports are late, so that a wrong call answers at once and others may take the options from here
cheaply.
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
    from cluster.runtime.disk import Store
    from cluster.runtime.driver import Driver
    from cluster.runtime.node_log import LineFile
    from cluster.runtime.process import Ready, ShutdownRequests
    from cluster.runtime.room_host import RoomHost
    from cluster.sealing import Keyring

NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")
PREFIX: Final = "masterless: "  # verbatim
"""The start of every line on standard error."""
PARTITIONS_MAX: Final = 4_096
REPLICAS_MAX: Final = 9
QUEUE_HELP: Final = "Maximum number of queued requests at the master in the primary architecture; 0 means no limit (default: %(default)s)"
LEAVE_S: Final = 5.0
"""How long a farewell may take beyond its own linger before the process ends anyway."""
FAREWELL_S: Final = 0.2
"""How long observers and peers get to read the last words."""


class NodeOptions(Struct, frozen=True):
    name: str
    data: str
    gossip: str = "127.0.0.1:0"
    window: str = "127.0.0.1:0"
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
    rooms: str = ""
    restored: bool = False


class WrongCallError(ClassifiedError[str]):
    """The options are invalid. The message is one sentence that says what to do.

    If a file that an option specifies is at fault, the kind is that of the `SecretError` or
    `RoomFileError`.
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
        choices=("demo", "lan"),
        default="demo",
        help="Timing profile: demo detects failures quickly, and lan has longer timeouts for real networks (default: demo)",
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


def options_from(args: Namespace) -> NodeOptions:
    return NodeOptions(
        name=args.name,
        data=args.data,
        gossip=args.gossip,
        window=args.window,
        join=tuple(args.join),
        advertise=args.advertise,
        advertise_window=args.advertise_window,
        profile=args.profile,
        cluster=args.cluster,
        partitions=args.partitions,
        replicas=args.replicas,
        allow_faults=args.allow_faults,
        stdin_guard=args.stdin_guard,
        public=args.public,
        secret_file=args.secret_file,
        token_file=args.token_file,
        tls_cert=args.tls_cert,
        tls_key=args.tls_key,
        seed=args.seed,
        architecture=args.architecture,
        founders=tuple(filter(None, args.founders.split(","))),
        queue=args.queue,
        log=args.log,
        keep_places=args.keep_places,
        rooms=args.rooms,
        restored=getattr(args, "restored", False),
    )


def run_node(options: NodeOptions, *, json_errors: bool = False) -> int:
    """Run one node until it stops, and return the exit status.

    A failure is reported on standard error. With `json_errors`, it is also printed on standard
    output as a `NodeFailure`.
    """
    from cluster.runtime.process import (
        die_with_parent,
        import_lightly,
        new_event_loop,
        run,
    )

    import_lightly()
    from msgspec.structs import replace

    from cluster.runtime.addresses import BindError
    from cluster.runtime.datadir import StoreError
    from cluster.runtime.node_log import LOG, node_log
    from cluster.runtime.system import raise_open_file_limit

    raise_open_file_limit()
    if options.stdin_guard:
        die_with_parent()
    try:
        config = _checked(options)
        whole = replace(options, data=str(Path(options.data).absolute()))
        with node_log(options.name, _log_file(options.log)):
            try:
                return run(_run_with_rooms(whole, config, json_errors=json_errors), new_event_loop)
            except (WrongCallError, BindError, StoreError) as error:
                LOG.info("did not start: %s", error)
                raise
    except (WrongCallError, BindError, StoreError) as error:
        print(f"{PREFIX}{error}", file=sys.stderr)  # noqa: T201
        if json_errors:
            _print_failure(error.kind, str(error))
        return 2 if isinstance(error, WrongCallError) else 1


# --- what was asked for --------------------------------------------------------------------------


def _checked(options: NodeOptions) -> Config:
    """The node's config, or what is wrong with the call."""
    from msgspec.structs import replace

    from cluster.config import PROFILES

    for word, what in ((options.name, "--name"), (options.cluster, "--cluster")):
        if not NAME.match(word):
            rule = "letters, digits, dots, dashes and underscores, at most 64"
            raise WrongCallError(f"{what} {word!r} will not do; use {rule}.", kind="bad-name")
    profile = next((p for p in PROFILES.values() if p.profile == options.profile), None)
    if profile is None:
        raise WrongCallError(
            f"There is no profile {options.profile!r}; use demo or lan.", kind="bad-profile"
        )
    count = options.partitions
    if not 1 <= count <= PARTITIONS_MAX or count & (count - 1):
        raise WrongCallError(
            f"--partitions is a power of two, at most {PARTITIONS_MAX}.", kind="bad-partitions"
        )
    if not 1 <= options.replicas <= REPLICAS_MAX:
        raise WrongCallError(f"--replicas is 1 to {REPLICAS_MAX}.", kind="bad-replicas")
    _check_bind("--gossip", options.gossip, public=options.public or bool(options.secret_file))
    _check_bind("--window", options.window, public=options.public or bool(options.token_file))
    _check_told(options)
    if bool(options.tls_cert) != bool(options.tls_key):
        raise WrongCallError(
            "--tls-cert and --tls-key go together: name both files.", kind="incomplete-tls"
        )
    architecture = _architecture(options)
    majority = options.replicas // 2 + 1
    return replace(
        profile,
        ring=replace(profile.ring, partitions=count, replicas=options.replicas),
        data=replace(profile.data, read_quorum=majority, write_quorum=majority),
        architecture=architecture,
        cluster=options.cluster,
        faults_allowed=options.allow_faults,
    )


def _log_file(path: str) -> LineFile | None:
    from cluster.runtime.node_log import LineFile

    try:
        return LineFile(path) if path else None
    except OSError as error:
        raise WrongCallError(
            f"--log {path}: {error.strerror or error}.", kind="bad-log-file"
        ) from None


def _architecture(options: NodeOptions) -> ArchitectureConfig:
    kind, founders = options.architecture, options.founders
    if kind not in get_args(ArchitectureName):
        names = ", ".join(get_args(ArchitectureName))
        raise WrongCallError(
            f"There is no architecture {kind!r}; there are {names}.", kind="bad-architecture"
        )
    if kind != "masterless" and not founders:
        rule = "name the cluster's first members, the same on every node: --founders n1,n2,n3"
        raise WrongCallError(f"--architecture {kind} needs --founders; {rule}.", kind="no-founders")
    if wrong := [name for name in founders if not NAME.match(name)]:
        raise WrongCallError(f"--founders {wrong[0]!r} is no name of a node.", kind="bad-name")
    if len(set(founders)) != len(founders):
        raise WrongCallError("--founders names somebody twice.", kind="duplicate-founder")
    if options.restored and kind != "majority":
        raise WrongCallError(
            "--restored requires --architecture majority. To replace one node's disk, start the node "
            "with an empty --data.",
            kind="restored-without-majority",
        )
    if options.queue < 0:
        raise WrongCallError("--queue is 0 (no limit) or more.", kind="bad-queue")
    return ArchitectureConfig(
        kind=cast("ArchitectureName", kind), founders=founders, queue_max=options.queue
    )


def _check_bind(what: str, address: str, *, public: bool) -> None:
    from cluster.runtime.addresses import is_loopback, parse_address, resolve_address

    numeric = resolve_address(address)
    place = None if numeric is None else parse_address(numeric)
    if place is None:
        raise WrongCallError(
            f"{what} {address} is not an address; write it as 127.0.0.1:7400.", kind="bad-address"
        )
    if not public and not is_loopback(place[0]):
        file = "--secret-file" if what == "--gossip" else "--token-file"
        way = f"give all nodes a {file}, or add --public if everybody may come in"
        raise WrongCallError(
            f"{what} {address} can be reached by others; {way}.", kind="unprotected-address"
        )


def _check_told(options: NodeOptions) -> None:
    """Checks the addresses that others are told and that this node is given: names may be unknown as yet."""
    from cluster.runtime.addresses import is_wildcard, split_name

    told = [("--join", address) for address in options.join]
    told += [("--advertise", options.advertise), ("--advertise-window", options.advertise_window)]
    for what, address in told:
        place = split_name(address)
        if address and (place is None or (what == "--join" and not place[1])):
            raise WrongCallError(
                f"{what} {address} is not an address; write it as HOST:PORT.", kind="bad-address"
            )
    where = options.advertise or options.gossip
    if is_wildcard((split_name(where) or ("", 0))[0]):
        way = "say with --advertise HOST:PORT where others find this node"
        raise WrongCallError(
            f"{where} is no address to be found at; {way}.", kind="wildcard-address"
        )


# --- the node and its surroundings ---------------------------------------------------------------


class _Security(Struct, frozen=True):
    """The secret and the access rules that keep strangers out, as far as there are any."""

    ring: Keyring | None
    tokens: Tokens | None
    certificate: Certificate | None

    @property
    def tls(self) -> SSLContext | None:
        return None if self.certificate is None else self.certificate.context

    async def follow(self) -> None:
        """Until cancelled: take renewed files into force that nobody else looks at."""
        from cluster.runtime import clock

        if self.certificate is not None:
            await self.certificate.follow(clock.wall_ms)


def _security(options: NodeOptions) -> _Security:
    from cluster.text_files import SecretError

    ring = tokens = certificate = None
    try:
        if options.secret_file:
            from cluster.sealing import Keyring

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


def warn_if_open(options: NodeOptions) -> None:
    """Say once what it means that everybody may come in."""
    from cluster.runtime.addresses import is_loopback, parse_address, resolve_address
    from cluster.runtime.node_log import LOG

    def reached(address: str) -> bool:
        place = parse_address(resolve_address(address) or "")
        return place is not None and not is_loopback(place[0])

    ways = (
        ("--secret-file", options.secret_file, options.gossip),
        ("--token-file", options.token_file, options.window),
    )
    missing = [(word, address) for word, file, address in ways if not file and reached(address)]
    if missing:
        words, places = (" and ".join(dict.fromkeys(each)) for each in zip(*missing, strict=True))
        what = f"without {words} whoever reaches {places} can read, change and stop everything"
        LOG.warning(what)


def _open_store(options: NodeOptions, config: Config) -> Store:
    """Open the data directory. `--restored` accepts one that was rejected as an older copy."""
    from cluster.runtime.datadir import unmark_older_copy
    from cluster.runtime.disk import Store

    data = Path(options.data)
    if options.restored:
        unmark_older_copy(data)
    return Store(data, options.name, options.cluster, config.ring.partitions)


async def _run_with_rooms(options: NodeOptions, config: Config, *, json_errors: bool) -> int:
    """Run the node, with a worker process if it has a rooms file."""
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
    """Everything of one node, from bound sockets to the last word."""
    import asyncio

    from cluster.api.server import HttpApi
    from cluster.inputs import Booted
    from cluster.membership.members import NodeId
    from cluster.node import Node
    from cluster.runtime import addresses
    from cluster.runtime.driver import Driver
    from cluster.runtime.names import follow_names, own_addresses, told_names
    from cluster.runtime.node_log import LOG, keep_log
    from cluster.runtime.process import Ready, ShutdownRequests

    name, security = NodeId(options.name), _security(options)
    with ExitStack() as held:
        udp, tcp = addresses.bind_pair(options.gossip)
        held.callback(udp.close)
        held.callback(tcp.close)
        listener = addresses.bind_listener(options.window)
        held.callback(listener.close)
        store = _open_store(options, config)
        held.callback(store.close)
        bound = addresses.bound_address(udp), addresses.bound_address(listener)
        names = told_names(*bound, options.advertise, options.advertise_window, options.join)
        found = await own_addresses(names, LOG.warning)
        gossip, window_at = found.gossip, found.window
        faults = random_stream(options.seed, name, "faults")
        driver = Driver(name, config, store, faults, security.ring)
        rng = random_stream(options.seed, name, "node")
        node = Node(name, store.epoch, gossip, window_at, config, store, rng)
        shutdown = ShutdownRequests(driver.defect)
        api = HttpApi(driver, security.tokens, security.tls)
        await driver.start(node, udp, tcp, gossip, window_at)
        await api.open(listener)
        held.pop_all()
    _log_start(options, gossip, window_at)
    following = [
        asyncio.create_task(each)
        for each in (
            keep_log(driver, facts=bool(options.log)),
            security.follow(),
            *([rooms.serve(driver)] if rooms else []),
        )
    ]
    chance, last_epoch = os.urandom(4).hex(), store.identity.last_epoch
    joins, commits = bool(options.join), store.commits
    driver.feed(
        Booted(found.seeds, os.getpid(), chance, last_epoch, joins, commits, options.restored)
    )
    ready = Ready(name, os.getpid(), gossip, window_at, options.data)
    warn_if_open(options)
    shutdown.settle(guarded=options.stdin_guard)
    _tell_ready(ready)
    if not names.numeric:
        following += [asyncio.create_task(follow_names(names, found, driver.names_changed))]
    failed = await _until_the_end(
        driver, shutdown, config, leaves=not options.keep_places, json_errors=json_errors
    )
    await driver.farewell(FAREWELL_S)
    for task in following:
        task.cancel()
    await api.close()
    await driver.stop()
    return 1 if failed else 0


def _print_failure(kind: str, message: str) -> None:
    """Print a `NodeFailure` on standard output."""
    from cluster.runtime.process import NodeFailure

    detail = message.encode(errors="backslashreplace").decode()  # A path can contain surrogates.
    print(msgspec.json.encode(NodeFailure(kind, detail)).decode(), flush=True)  # noqa: T201


def _tell_ready(ready: Ready) -> None:
    """The one line on standard output."""
    sys.stdout.write(msgspec.json.encode(ready).decode() + "\n")
    sys.stdout.flush()


def _log_start(options: NodeOptions, gossip: str, window: str) -> None:
    from cluster.runtime.node_log import LOG

    where = f"gossip {gossip}, window {window}, data {options.data}"
    LOG.info("started as process %d of cluster %s: %s", os.getpid(), options.cluster, where)
    if options.join:
        LOG.info("joins through %s", ", ".join(options.join))


async def _until_the_end(
    driver: Driver, shutdown: ShutdownRequests, config: Config, *, leaves: bool, json_errors: bool
) -> bool:
    """Wait until the node halts or somebody wants it to end; whether it went wrong.

    `leaves`: a signal has it leave the cluster first.
    """
    import asyncio

    from cluster.inputs import LeaveCommand
    from cluster.runtime.node_log import LOG

    await asyncio.wait((driver.halted, shutdown.reason), return_when=asyncio.FIRST_COMPLETED)
    why = ""
    if driver.halted.done():
        pass
    elif shutdown.reason.result() == "stdin":
        why = "whoever started it is gone"
    elif not leaves:
        why = f"{shutdown.reason.result()} stops it, and it keeps its places"
    else:
        LOG.info("is told to end by %s: leaves the cluster", shutdown.reason.result())
        leaving = asyncio.create_task(driver.request(LeaveCommand()))
        longest_us = config.data.drain_max_us + config.membership.leave_linger_us
        linger_s = longest_us / 1e6 + LEAVE_S
        await asyncio.wait((driver.halted,), timeout=linger_s)
        leaving.cancel()
        why = "nobody heard its farewell"
    if not driver.halted.done():
        LOG.info("ended: %s", why)
        return False
    halt = driver.halted.result()
    LOG.log(logging.ERROR if halt.failed else logging.INFO, "ended: %s", halt.reason)
    if halt.failed and json_errors:
        _print_failure(halt.kind, halt.reason)
    return halt.failed


def random_stream(seed: int | None, name: str, purpose: str) -> Random:
    """A `Random` of its own for each purpose, so that one's draws do not shift the other's."""
    return Random() if seed is None else Random(f"{seed}/{name}/{purpose}")


def main() -> int:
    from cluster.option_parser import OptionParser

    class Parser(OptionParser):
        def error(self, message: str) -> NoReturn:
            self.exit(2, f"{PREFIX}{message}; see --help.\n")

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
        return run_node(options_from(args), json_errors=args.json_errors)
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
