"""Detects whether an unencrypted request failed because the address requires TLS.

A server with TLS closes the connection of such a request without a response, as a failing one does.
"""

from __future__ import annotations

from cluster.client.network.gossip_port import PROBE_TIMEOUT_S, is_gossip_port
from cluster.client.network.routing import open_blocking_socket
from cluster.client.network.tls import certificate_reading_context
from cluster.values.observer.request_failures import RequestFailure


def with_port_check(failure: RequestFailure, *, uses_tls: bool) -> RequestFailure:
    """Return the cause of a failed request. If the server might speak another protocol than the
    request, this function opens another connection to find out.
    """
    if failure.kind == "closed" and not uses_tls and is_tls_port(failure.address):
        return RequestFailure("requires-tls", failure.address)
    if failure.kind == "no-tls" and is_gossip_port(failure.address):
        return RequestFailure("gossip-port", failure.address)
    return failure


def is_tls_port(address: str) -> bool:
    """Return whether the address completes a TLS handshake. The check sends no request."""
    host, _, port = address.rpartition(":")
    try:
        with open_blocking_socket(host.strip("[]"), int(port), PROBE_TIMEOUT_S) as sock:
            certificate_reading_context().wrap_socket(sock).close()
    except (OSError, ValueError):
        return False
    return True
