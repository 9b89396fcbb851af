"""Opens the route of `--via` and `--map` while a command runs, and blames it for failures."""

from __future__ import annotations

import argparse
import re
from collections.abc import Callable
from time import monotonic
from typing import Final

from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import ConfiguredAddress
from masterless.cli.errors import EXIT_UNREACHABLE, EXIT_USAGE, CommandError, exit_on_error
from masterless.cli.output import warn

LOGIN_MIN_S: Final = 3.0
"""Seconds that a route may take to open even if `--wait` is shorter."""


def run_with_tunnel(
    run: Callable[[argparse.Namespace], int], args: argparse.Namespace
) -> ExitStatus:
    """Run any command with the route from its options, or else from the cluster that it names."""
    stored = next((v for v in vars(args).values() if isinstance(v, ConfiguredAddress)), None)
    via, maps = getattr(args, "via", None), getattr(args, "maps", None)
    if stored is not None:
        via, maps = stored.via if via is None else via, maps or stored.maps
    lacks_address = hasattr(args, "via") and args.address is None
    if lacks_address or (via is None and not maps):
        return run(args)
    from cluster.observe.tunnels.opening import open_route, resolve_seed_address
    from cluster.observe.tunnels.options import parse_route

    with exit_on_error(EXIT_USAGE, ValueError):
        options = parse_route(via, maps or ())
    wait_s, began_at = getattr(args, "wait", None), monotonic()
    timeout_s = None if wait_s is None else max(wait_s, LOGIN_MIN_S)
    with open_route(options, all_threads=True, timeout_s=timeout_s) as tunnel:
        if wait_s is not None:  # The login is part of the wait.
            args.wait = max(0.0, wait_s - (monotonic() - began_at))
        # A command that changes one node has no `--via`, and must not get an arbitrary pod.
        if hasattr(args, "via") and "://" not in args.address:
            args.address = resolve_seed_address(args.address)
        exit_status = run(args)
    # The mappings in config.toml serve every command, including those that read only one node.
    has_map_option = bool(getattr(args, "maps", None))
    if has_map_option and tunnel.unused_mappings and tunnel.failure is None:
        unused = ", ".join(sorted(map(str, tunnel.unused_mappings)))
        warn(f"warning: --map had no effect for {unused}, to which this command did not connect.")
    return exit_status


def add_route_diagnosis(error: CommandError) -> CommandError:
    """Return the error to report when no node responded, considering that a route might be why."""
    from cluster.client.network.routing import current_route

    if current_route() is None or error.code != EXIT_UNREACHABLE:
        return error
    from cluster.observe.tunnels.findings import append_tunnel_warning, route_failure
    from cluster.observe.tunnels.opening import current_tunnel

    if tunnel := current_tunnel():
        tunnel.check_health().result()
        if reason := route_failure(tunnel):
            return CommandError(reason, EXIT_UNREACHABLE, "route-failed")
        error.args = (append_tunnel_warning(str(error), tunnel),)
    return error


def tunnel_advice(failure_kind: str, address: str) -> str:
    """Return a sentence to append if a route might help with a failed direct connection."""
    from cluster.client.network.routing import current_route

    is_local = re.search(r"(^|[/@])(127\.[\d.]+|localhost|\[::1\])([:,?]|$)", address)
    if (route := current_route()) is not None:
        if failure_kind in ("timeout", "closed", "other") and route.maps_addresses:
            return ". A forwarded port accepts connections even if the node or its host is down"
        return ""
    if is_local and failure_kind == "closed":
        return ". For a forwarded port, --via can tell whether the node is down"
    if not is_local and failure_kind == "unreachable":
        return ". If the cluster is on another network, add --via ssh://HOST or --via k8s://..."
    return ""
