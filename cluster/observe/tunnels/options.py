"""Parses the values of `--via` and `--map`.

Parts of these values become arguments of `ssh` and `kubectl`, so each part must match a pattern
that excludes a leading hyphen, and in the case of `ssh` every character that a shell interprets.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple
from urllib.parse import unquote

_FORMS: Final = {
    "ssh": "ssh://[USER@]HOST[:PORT]",
    "socks5": "socks5://HOST:PORT",
    "k8s": "k8s://[CONTEXT/]NAMESPACE?selector=LABELS",
}
VIA_FORMS: Final = "{ssh}, {socks5} or {k8s}".format_map(_FORMS)
_HOST_AND_PORT: Final = r"(?P<host>\w[\w.-]{0,252}|\[[0-9A-Fa-f:.]+\])(?::(?P<port>\d{1,5}))?"
_KUBERNETES: Final = (
    r"(?:(?P<context>\w[^?\x00-\x1f]*)/)?(?P<namespace>[a-z0-9][a-z0-9-]{0,62})/?"
    r"\?selector=(?P<selector>[\w!][\w ./=!,()-]*)"
)


class HostPort(NamedTuple):
    """A host, without brackets, and an optional port."""

    host: str
    port: int | None = None

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return host if self.port is None else f"{host}:{self.port}"


class SshServer(NamedTuple):
    address: HostPort
    user: str | None


class SocksProxy(NamedTuple):
    address: HostPort


class PodSelection(NamedTuple):
    context: str | None
    namespace: str
    selector: str


Via = SshServer | SocksProxy | PodSelection
AddressMap = Mapping[HostPort, HostPort]


class RouteOptions(NamedTuple):
    """The route to one cluster. An address is mapped first, and then reached through `via`."""

    via: Via | None
    mapped: AddressMap


def parse_route(tunnel_url: str | None, address_mappings: Iterable[str]) -> RouteOptions:
    """Parse the values of `--via` and `--map`. Raises ValueError."""
    mapped: dict[HostPort, HostPort] = {}
    for announced, local in map(parse_address_mapping, address_mappings):
        if mapped.setdefault(announced, local) != local:
            raise ValueError(f"{announced} is mapped to both {mapped[announced]} and {local}")
    return RouteOptions(None if tunnel_url is None else parse_tunnel_url(tunnel_url), mapped)


def parse_tunnel_url(text: str) -> Via:
    """Parse a route. Raises ValueError, whose message omits the text because of passwords."""
    scheme, _, rest = text.partition("://")
    user, at, host = rest.removesuffix("/").rpartition("@")
    address, scheme = parse_host_port(host), scheme.lower()
    if scheme == "ssh" and address and (not at or re.fullmatch(r"\w[\w.@+-]*", user)):
        return SshServer(address, user or None)
    if scheme in ("socks5", "socks5h") and address and address.port and not at:
        return SocksProxy(address)
    if scheme == "k8s" and (match := re.fullmatch(_KUBERNETES, unquote(rest), re.ASCII)):
        return PodSelection(match["context"], match["namespace"], match["selector"])
    raise ValueError(f"invalid route; use {_FORMS.get(scheme, VIA_FORMS)}")


def parse_address_mapping(text: str) -> tuple[HostPort, HostPort]:
    """Parse `ANNOUNCED=LOCAL`. A LOCAL of digits is a port on 127.0.0.1. Raises ValueError."""
    left, _, right = text.lower().partition("=")
    announced = parse_host_port(left)
    local = parse_host_port(f"127.0.0.1:{right}" if right.isdigit() else right)
    if announced is None or local is None or left.isdigit():
        example = "10.0.0.5:6379=127.0.0.1:7001"
        raise ValueError(f"invalid mapping {text!r}; use HOST[:PORT]=HOST[:PORT], as in {example}")
    return announced, local


def parse_host_port(text: str) -> HostPort | None:
    """Parse `HOST[:PORT]`, or return None if the text is invalid."""
    match = re.fullmatch(_HOST_AND_PORT, text, re.ASCII)
    if match is None or not 0 < int(match["port"] or 1) < 65_536:
        return None
    return HostPort(match["host"].strip("[]"), int(match["port"]) if match["port"] else None)
