"""Validation of a node's options, which produces its configuration."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, cast, get_args

from cluster.config import ArchitectureConfig, ArchitectureName
from cluster.runtime.demo_workload import limit_demo_history
from cluster.runtime.options import (
    PARTITIONS_MAX,
    REPLICAS_MAX,
    InvalidOptionsError,
    NodeOptions,
)
from cluster.values.protection import PROTECTIONS

if TYPE_CHECKING:
    from cluster.config import Config


NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")


def build_config(options: NodeOptions) -> Config:
    """Validate the options and return the node's configuration, or raise `InvalidOptionsError`."""
    from msgspec.structs import replace

    from cluster.config import PROFILES

    for name, option in ((options.name, "--name"), (options.cluster, "--cluster")):
        if not NAME.match(name):
            advice = (
                "Use at most 64 letters, digits, dots, hyphens and underscores, starting with "
                "a letter or digit"
            )
            raise InvalidOptionsError(f"invalid {option} {name!r}. {advice}.", kind="bad-name")
    profile = next((p for p in PROFILES.values() if p.profile == options.profile), None)
    if profile is None:
        raise InvalidOptionsError(
            f"unknown profile {options.profile!r}. Use demo or lan.", kind="bad-profile"
        )
    count = options.partitions
    if not 1 <= count <= PARTITIONS_MAX or count & (count - 1):
        raise InvalidOptionsError(
            f"--partitions must be a power of two between 1 and {PARTITIONS_MAX}.",
            kind="bad-partitions",
        )
    if not 1 <= options.replicas <= REPLICAS_MAX:
        raise InvalidOptionsError(
            f"--replicas must be between 1 and {REPLICAS_MAX}.", kind="bad-replicas"
        )
    _check_addresses_have_no_login(options)
    _check_bind_address(
        "--gossip", options.gossip, allow_public=options.public or bool(options.secret_file)
    )
    _check_bind_address(
        "--http", options.http, allow_public=options.public or bool(options.token_file)
    )
    _check_remote_addresses(options)
    if bool(options.tls_cert) != bool(options.tls_key):
        raise InvalidOptionsError(
            "--tls-cert and --tls-key must be used together.", kind="incomplete-tls"
        )
    _check_protections(options)
    architecture = _build_architecture(options)
    majority = options.replicas // 2 + 1
    if options.demo_rooms is not None:
        profile = limit_demo_history(profile, options.demo_rooms)
    return replace(
        profile,
        ring=replace(profile.ring, partitions=count, replicas=options.replicas),
        data=replace(profile.data, read_quorum=majority, write_quorum=majority),
        membership=replace(profile.membership, counts_restarts=not options.injected_restarts),
        architecture=architecture,
        cluster=options.cluster,
        faults_allowed=options.allow_faults,
    )


def _build_architecture(options: NodeOptions) -> ArchitectureConfig:
    kind, founders = options.architecture, options.founders
    if kind not in get_args(ArchitectureName):
        names = ", ".join(get_args(ArchitectureName))
        raise InvalidOptionsError(
            f"unknown architecture {kind!r}. Choose from: {names}.", kind="bad-architecture"
        )
    if kind != "masterless" and not founders:
        advice = "List the same initial members on every node, for example --founders n1,n2,n3"
        raise InvalidOptionsError(
            f"--architecture {kind} requires --founders. {advice}.", kind="no-founders"
        )
    if invalid := [name for name in founders if not NAME.match(name)]:
        raise InvalidOptionsError(
            f"invalid node name {invalid[0]!r} in --founders.", kind="bad-name"
        )
    if len(set(founders)) != len(founders):
        raise InvalidOptionsError(
            "--founders lists the same node more than once.", kind="duplicate-founder"
        )
    if options.restored and kind not in ("masterless", "majority"):
        raise InvalidOptionsError(
            "--restored requires --architecture masterless or majority. Omit it if you are restoring "
            "all nodes from one backup. Don't restore a single node: if the other nodes have its "
            "data, start it with an empty --data.",
            kind="restored-without-majority",
        )
    if options.queue < 0:
        raise InvalidOptionsError(
            "--queue must not be negative. Use 0 for no limit.", kind="bad-queue"
        )
    return ArchitectureConfig(
        kind=cast("ArchitectureName", kind), founders=founders, queue_max=options.queue
    )


def _check_protections(options: NodeOptions) -> None:
    """Reject an option that turns off an enabled protection. If it could stay in a service's command,
    it would disable the check for a forgotten option.
    """
    for protection in options.disabled_protections:
        if protection in options.enabled_protections:
            noun, turn_on, turn_off, variable = PROTECTIONS[protection]
            if variable:
                turn_on += f" or the environment variable {variable}"
            raise InvalidOptionsError(
                f"{turn_off} conflicts with {turn_on}. To run with {noun}, remove {turn_off}. "
                "Otherwise, remove the other setting.",
                kind="conflicting-protection",
            )


def _check_bind_address(option: str, address: str, *, allow_public: bool) -> None:
    from cluster.runtime.network.addresses import is_loopback, parse_address, resolve_address

    endpoint = parse_address(resolve_address(address) or "")
    if endpoint is None:
        raise InvalidOptionsError(
            f"invalid {option} address {address}. Use HOST:PORT, with an address of this "
            "machine and a port up to 65535.",
            kind="bad-address",
        )
    if not allow_public and not is_loopback(endpoint[0]):
        file = "--secret-file" if option == "--gossip" else "--token-file"
        advice = f"Start every node with {file}, or add --public to allow unauthenticated access"
        raise InvalidOptionsError(
            f"refusing to listen on {option} {address} without authentication. {advice}.",
            kind="unprotected-address",
        )


def _check_addresses_have_no_login(options: NodeOptions) -> None:
    """Reject an address with a login or a query before another error can repeat a secret in it."""
    own_addresses = (options.gossip, options.http, options.advertise, options.advertise_http)
    if any("@" in address or "?" in address for address in (*own_addresses, *options.join)):
        raise InvalidOptionsError(
            "a node's address cannot contain a login or a query. Use the form HOST:PORT, and pass "
            "credentials with --secret-file and --token-file.",
            kind="bad-address",
        )


def _check_remote_addresses(options: NodeOptions) -> None:
    """Validate the syntax of the join and advertised addresses. Their host names need not resolve
    yet.
    """
    from cluster.runtime.network.addresses import is_wildcard, split_host_port

    addresses = [("--join", address) for address in options.join]
    addresses += [
        ("--advertise", options.advertise),
        ("--advertise-http", options.advertise_http),
    ]
    for option, address in addresses:
        endpoint = split_host_port(address)
        if address and (endpoint is None or (option == "--join" and not endpoint[1])):
            raise InvalidOptionsError(
                f"invalid {option} address {address}. Use the form HOST:PORT.", kind="bad-address"
            )
    advertised = options.advertise or options.gossip
    if is_wildcard((split_host_port(advertised) or ("", 0))[0]):
        advice = "Use --advertise HOST:PORT to specify an address that other nodes can connect to"
        raise InvalidOptionsError(
            f"cannot advertise the wildcard address {advertised}. {advice}.",
            kind="wildcard-address",
        )


def warn_if_unauthenticated(options: NodeOptions) -> None:
    """Log a warning if the node listens on a non-loopback address without authentication."""
    from cluster.runtime.logger import LOG
    from cluster.runtime.network.addresses import is_loopback, parse_address, resolve_address

    def is_exposed(address: str) -> bool:
        endpoint = parse_address(resolve_address(address) or "")
        return endpoint is not None and not is_loopback(endpoint[0])

    listeners = (
        ("--secret-file", options.secret_file, options.gossip),
        ("--token-file", options.token_file, options.http),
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
