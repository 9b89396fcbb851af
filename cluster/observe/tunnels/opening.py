"""Opens the route that the options describe, and explains the failures that involve a route."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import closing, contextmanager

from cluster.client.network.routing import current_route, use_route
from cluster.observe.tunnels.kubernetes import KubernetesTunnel
from cluster.observe.tunnels.options import PodSelection, RouteOptions, SocksProxy, SshServer
from cluster.observe.tunnels.tunnel import Tunnel


@contextmanager
def open_route(
    options: RouteOptions, *, all_threads: bool = False, timeout_s: float | None = None
) -> Generator[Tunnel]:
    """Send the block's connections through a route. `all_threads` is as for `use_route`.

    If the route can't be set up within `timeout_s`, the block still runs, and each connection fails.
    """
    with closing(_create_tunnel(options)) as tunnel, use_route(tunnel, all_threads=all_threads):
        tunnel.open(timeout_s)
        yield tunnel


def _create_tunnel(options: RouteOptions) -> Tunnel:
    # The SOCKS library is imported only by the commands that need it.
    match options.via:
        case None:
            return Tunnel(options.mapped)
        case PodSelection():
            return KubernetesTunnel(options.via, options.mapped)
        case SshServer():
            from cluster.observe.tunnels.ssh import SshTunnel

            return SshTunnel(options.via, options.mapped)
        case SocksProxy():
            from cluster.observe.tunnels.socks import SocksTunnel

            return SocksTunnel(options.via.address, options.mapped)


def current_tunnel() -> Tunnel | None:
    """Return the open route, or None if connections are direct."""
    route = current_route()
    return route if isinstance(route, Tunnel) else None


def resolve_seed_address(address: str) -> str:
    """Return the address at which to start reading a masterless cluster. With Kubernetes, a running
    pod replaces a host that isn't one, such as the name of a service.
    """
    tunnel, (host, _, port) = current_tunnel(), address.rpartition(":")
    if not isinstance(tunnel, KubernetesTunnel) or tunnel.pod_at(host.strip("[]")):
        return address
    return next((f"{pod.name}:{port}" for pod in tunnel.pods if pod.is_running), address)
