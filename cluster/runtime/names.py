"""Resolves host names again while a node runs, and keeps the addresses that it advertises.

A node listens at one address and may be known at another: behind a router, in a container whose ports are
mapped, or because it listens on all addresses of its computer, which nobody can dial. Names stand for other
addresses after a restart of what they name. The protocol itself knows numbers only.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from threading import Thread
from typing import Final

from msgspec import Struct

from cluster.inputs import NamesChanged
from cluster.membership.members import Address
from cluster.runtime.addresses import (
    BindError,
    format_address,
    is_local,
    is_loopback,
    is_wildcard,
    parse_address,
    resolve_all,
    split_name,
)

LOOK_UP_S: Final = 10.0
"""Names are looked up this often."""
RETRY_S: Final = 1.0
"""One that nobody knows yet this often."""
OWN_NAME_S: Final = 30.0
"""A name service may learn of a new node only once it runs: so long it waits for its own name."""
SEEDS_MAX: Final = 64


class Names(Struct, frozen=True):
    """The addresses that a node was told, perhaps by name."""

    gossip: str
    window: str
    seeds: tuple[str, ...]
    outside: bool = False
    """It listens where other computers reach it."""
    ipv4: bool = False
    """It listens at no address of IPv6."""

    @property
    def numeric(self) -> bool:
        """Nothing to look up again."""
        return all(parse_address(each) for each in (self.gossip, self.window, *self.seeds))

    def look_up(self, known: NamesChanged | None = None) -> NamesChanged | None:
        """The addresses of all names; None while nobody knows this node's own. Blocks."""
        gossip = self._own(self.gossip, known.gossip if known else "")
        window = self._own(self.window, known.window if known else "")
        if gossip is None or window is None:
            return None
        found = dict.fromkeys(address for seed in self.seeds for address in resolve_all(seed))
        return NamesChanged(tuple(sorted(found))[:SEEDS_MAX], gossip, window)

    def _own(self, told: str, known: str) -> Address | None:
        """A computer's own name may stand for all its addresses (`nss-myhostname`), and on Debian for 127.0.1.1
        as well: the first is taken that others can dial."""
        found = resolve_all(told)

        def rank(address: Address) -> tuple[bool, bool]:
            host, _ = parse_address(address) or ("", 0)
            return is_local(host), self.ipv4 and ":" in host

        return Address(known) if known in found else min(found, key=rank, default=None)

    def hidden(self, found: NamesChanged) -> str:
        """The reason no other computer finds this node at what its own name stands for; empty if they do."""
        host, _ = split_name(self.gossip) or ("", 0)
        place = parse_address(found.gossip)
        if not self.outside or host == "localhost" or parse_address(self.gossip) is not None:
            return ""
        if place is None or not is_local(place[0]):
            return ""
        way = f"write its real address above that in /etc/hosts, or --advertise that instead of {host}"
        return f"{host} stands for {place[0]} here, where no other computer finds it; {way}."


def told_names(
    gossip: Address, window: Address, advertise: str, advertise_window: str, seeds: tuple[str, ...]
) -> Names:
    """The addresses where others find a node that is bound to these.

    A port 0 stands for the one that it is bound to. A window that others reach is where the node is.
    """
    _, gossip_port = split_name(gossip) or ("", 0)
    window_host, window_port = split_name(window) or ("", 0)
    at = _with_port(advertise, gossip_port) if advertise else gossip
    host, _ = split_name(at) or ("", 0)
    bound, _ = split_name(gossip) or ("", 0)
    outside, ipv4 = not is_loopback(bound), ":" not in bound
    if advertise_window:
        return Names(at, _with_port(advertise_window, window_port), seeds, outside, ipv4)
    if is_wildcard(window_host) or (advertise and not is_loopback(window_host)):
        window = format_address(host, window_port)
    return Names(at, window, seeds, outside, ipv4)


def _with_port(address: str, port: int) -> str:
    host, told = split_name(address) or ("", 0)
    return format_address(host, told or port)


async def _looked_up(names: Names, known: NamesChanged | None = None) -> NamesChanged | None:
    """`look_up` in a thread that nobody waits for when the node ends: a name service that is down keeps it for
    many seconds, and asyncio's own threads are waited for."""
    loop = asyncio.get_running_loop()
    answer: asyncio.Future[NamesChanged | None] = loop.create_future()

    def settle(found: NamesChanged | None, error: Exception | None) -> None:
        if answer.done():
            return
        if error is None:
            answer.set_result(found)
        else:
            answer.set_exception(error)

    def work() -> None:
        found, error = None, None
        try:
            found = names.look_up(known)
        except Exception as raised:
            error = raised
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(settle, found, error)

    Thread(target=work, name="names", daemon=True).start()
    return await answer


async def own_addresses(names: Names, say: Callable[[str], None]) -> NamesChanged:
    """The addresses of the names, as soon as this node's own are known. Raises BindError after `OWN_NAME_S`, and
    if no other computer would find it there."""
    if names.numeric and (numbers := names.look_up()) is not None:
        return numbers
    loop = asyncio.get_running_loop()
    deadline = loop.time() + OWN_NAME_S
    said = False
    while (found := await _looked_up(names)) is None:
        if loop.time() > deadline:
            raise BindError(
                f"Nobody knows the name in {names.gossip} or {names.window}.", kind="unknown-host"
            )
        if not said:
            say(f"nobody knows the name in {names.gossip} or {names.window} yet; waiting for it")
            said = True
        await asyncio.sleep(RETRY_S)
    if why := names.hidden(found):
        raise BindError(why, kind="local-address")
    return found


async def follow_names(
    names: Names, known: NamesChanged, changed: Callable[[NamesChanged], None]
) -> None:
    """Look names up for as long as the node runs; `changed` is told what is new."""
    while True:
        await asyncio.sleep(LOOK_UP_S if known.seeds or not names.seeds else RETRY_S)
        found = await _looked_up(names, known)
        if found is None:
            continue  # a name service that is down is no news of where anybody is
        if not found.seeds:
            found = NamesChanged(known.seeds, found.gossip, found.window)
        if found != known:
            known = found
            changed(found)
