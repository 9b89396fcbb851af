"""Checks the addresses that the members of a cluster give to clients.

The inspector can often poll a member at another address, so a successful poll doesn't show that
clients can connect. An address that several members share is wrong everywhere. The other faults
depend on where a client runs, so their findings are notices that say what was seen from here.

Names are looked up in the background, one at a time, so a slow resolver delays no poll. Behind a
route, names resolve at the far end, and none is looked up.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from ipaddress import IPv6Address, ip_address
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.client.network.connections import look_up_detached
from cluster.client.network.routing import current_route
from cluster.observe.polling.addresses import format_address
from cluster.observe.polling.certificates import with_caveat
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.errors import describe_os_error
from cluster.observe.polling.grouping import group_pairs, sort_nodes
from cluster.observe.polling.poll import Poll
from cluster.runtime.network.addresses import is_loopback, is_wildcard
from cluster.runtime.tasks import cancel_and_wait
from cluster.util.grammar import joined, with_verb
from cluster.values.members import Address, NodeId
from cluster.values.observer.evidence import Caveat
from cluster.values.observer.findings import Finding

RESOLVED_INTERVAL_S: Final = 60.0
"""Seconds between two lookups of a name that resolves."""
FAILED_INTERVAL_S: Final = 10.0
"""Seconds between two lookups of a name that doesn't resolve."""
PATIENCE_S: Final = 1.0
"""Seconds for which a one-shot command waits for the first lookups."""
UNRESOLVED: Final = Diagnosis(
    "address-differs",
    ("name-unresolved",),
    "none",
    "A member gives clients a host name that doesn't resolve on the inspector's host.",
)
SHARED_ADDRESS: Final = Diagnosis(
    "address-differs",
    ("address-shared",),
    "none",
    "Several members give clients the same address, and none of their own.",
)
LOCAL_ADDRESS: Final = Diagnosis(
    "address-differs",
    ("address-local",),
    "none",
    "A member gives clients a loopback or wildcard address, although the cluster has several hosts.",
)
_LOOPBACK_ALIASES: Final = {"localhost": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}
"""The address that a client reaches when it connects to each of these hosts."""


class ClientAddress(NamedTuple):
    host: str
    port: int

    @property
    def text(self) -> Address:
        return format_address(self.host, self.port)

    @property
    def canonical(self) -> ClientAddress:
        """The form that all spellings of this address share, as far as that needs no lookup."""
        return ClientAddress(_canonical_host(self.host), self.port)


class Announcement(NamedTuple):
    """The addresses that clients receive for one member. A client needs only one that works."""

    node: NodeId
    addresses: tuple[ClientAddress, ...]
    is_reached: bool = False
    """Whether the member has responded to the inspector at one of the addresses."""


class _Lookup(NamedTuple):
    error: str
    """The resolver's message, or an empty string if the name resolves."""
    due_at_s: float


class NameChecker:
    """Looks up the announced host names, and reports those that don't resolve."""

    def __init__(self, steps: Sequence[str]) -> None:
        self._steps = steps
        self._lookups: dict[str, _Lookup] = {}
        self._task: asyncio.Task[None] | None = None
        self._first_lookup_at_s = inf

    def add_checks(self, poll: Poll, announcements: Iterable[Announcement]) -> Poll:
        """Start the lookups that are due, and add the results of the finished ones to a poll."""
        doubtful = [each for each in announcements if _depends_on_names(each)]
        hosts = {address.host for each in doubtful for address in each.addresses}
        self._lookups = {host: self._lookups[host] for host in hosts & self._lookups.keys()}
        if not hosts:
            return poll
        if current_route() is not None:
            text = "The announced host names are assumed to resolve at the far end of the route"
            return with_caveat(poll, Caveat("assumption", text))
        now_s = asyncio.get_running_loop().time()
        self._start_due_lookups(hosts, now_s)
        if hosts - self._lookups.keys():
            if now_s - self._first_lookup_at_s < PATIENCE_S:
                return replace(poll, unsettled=True)
            text = "Some announced host names are assumed to resolve, because the lookup is slow"
            poll = with_caveat(poll, Caveat("assumption", text))
        errors = {host: lookup.error for host, lookup in self._lookups.items() if lookup.error}
        return replace(poll, findings=(*poll.findings, *self._check(doubtful, errors)))

    def _start_due_lookups(self, hosts: Iterable[str], now_s: float) -> None:
        if self._task is not None and not self._task.done():
            return
        known = self._lookups
        due = sorted(host for host in hosts if host not in known or known[host].due_at_s <= now_s)
        if due:
            self._first_lookup_at_s = min(self._first_lookup_at_s, now_s)
            self._task = asyncio.create_task(self._look_up(due), name="announced names")

    async def _look_up(self, hosts: Sequence[str]) -> None:
        for host in hosts:
            error, interval_s = "", RESOLVED_INTERVAL_S
            try:
                await look_up_detached(host)
            except (OSError, UnicodeError) as failure:
                error, interval_s = describe_os_error(failure), FAILED_INTERVAL_S
            self._lookups[host] = _Lookup(error, asyncio.get_running_loop().time() + interval_s)

    def _check(
        self, announcements: Iterable[Announcement], errors: Mapping[str, str]
    ) -> Iterator[Finding]:
        failed = [
            each
            for each in announcements
            if all(address.host in errors for address in each.addresses)
        ]
        if not failed:
            return
        nodes = sort_nodes(each.node for each in failed)
        first, *others = sorted({address.host for each in failed for address in each.addresses})
        short = f"{first} doesn't resolve from here"
        if others:
            short = f"{1 + len(others):,} announced names, such as {first}, don't resolve from here"
        first_step, *later_steps = self._steps
        yield Finding(
            "address-differs",
            f"Clients on this host can't connect to {joined(nodes)}",
            f"{short} ({errors[first]})",
            nodes,
            alarm=False,
            short_cause=short,
            short_step="check the announced names",
            subcode="name-unresolved",
        ).with_steps(
            [f"if your clients can't resolve the names either, {first_step}", *later_steps]
        )

    async def close(self) -> None:
        await cancel_and_wait(self._task)


def _depends_on_names(announcement: Announcement) -> bool:
    """Return whether only a lookup can show that clients find a member."""
    hosts = [address.host for address in announcement.addresses]
    return bool(hosts) and not announcement.is_reached and not any(map(_is_ip_address, hosts))


def _is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def _canonical_host(host: str) -> str:
    host = host.lower().removesuffix(".")
    if _is_ip_address(host):
        address = ip_address(host)
        mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
        host = str(mapped or address)
    return _LOOPBACK_ALIASES.get(host, host)


def is_local_host(host: str) -> bool:
    """Return whether a host leads every client to the client's own machine."""
    return is_loopback(_canonical_host(host)) or is_wildcard(host)


def check_shared_addresses(
    announcements: Sequence[Announcement], steps: Sequence[str]
) -> Iterator[Finding]:
    """Report members that have no address of their own. A member can also announce a common
    address, such as that of a load balancer.
    """
    pairs = {(address.canonical, each.node) for each in announcements for address in each.addresses}
    owners = group_pairs(pairs)
    shared = {
        each.addresses[0].canonical: each.addresses[0]
        for each in announcements
        if each.addresses and all(len(owners[address.canonical]) > 1 for address in each.addresses)
    }
    for canonical, address in sorted(shared.items()):
        nodes = sort_nodes(owners[canonical])
        yield Finding(
            "address-differs",
            f"Clients can't choose between {joined(nodes)}",
            f"they have the same client address, {address.text}",
            nodes,
            alarm=False,
            short_cause="they have the same client address",
            short_step="give each its own address",
            subcode="address-shared",
        ).with_steps(steps)


def check_local_addresses(
    announcements: Iterable[Announcement], steps: Sequence[str]
) -> Iterator[Finding]:
    """Report members that announce only loopback or wildcard addresses. The caller must know that
    the cluster has several hosts.
    """
    local = {
        each.node: each.addresses[0]
        for each in announcements
        if each.addresses
        and not each.is_reached
        and all(is_local_host(address.host) for address in each.addresses)
    }
    if nodes := sort_nodes(local):
        short = f"{nodes[0]} announces {local[nodes[0]].text}"
        yield Finding(
            "address-differs",
            f"{with_verb(nodes, 'gives', 'give')} clients an address that fails on other hosts",
            f"{short}, which leads each client to its own host",
            nodes,
            alarm=False,
            short_cause=short,
            short_step="announce a reachable address",
            subcode="address-local",
        ).with_steps(steps)
