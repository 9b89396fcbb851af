"""The node names that masterless connects with.

A node stores the name of every peer as an atom, and never frees it. masterless therefore takes its
name from a fixed pool that doesn't depend on the machine where it runs. A node accepts each name
only once at a time, so the size of the pool is also the number of masterless commands that can be
connected to one node.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import count
from random import Random
from typing import Final

from masterless.adapters.erlang.dist.handshake import CallerIdentity

CALLER: Final = "remsh-masterless-"
"""Prefix of the inspector's node name. By default, libring ignores names that start with `remsh`."""
INSPECTOR_PREFIXES: Final = (CALLER, "masterless-")
"""Prefixes of the node names that any release of masterless connects with."""
POOL_SIZE: Final = 16
CREATIONS: Final = (4, 1 << 31)
"""Range of the creation number, which distinguishes connections that use the same name."""


def cycle_caller_identities(rng: Random, host: str) -> Iterator[CallerIdentity]:
    """Yield client identities by cycling through the pool of node names for `host`. Each identity
    has a new creation number.

    The cycle starts at a random name to avoid collisions. If two simultaneous handshakes use the
    same name, the node aborts one of them.
    """
    host_name = re.sub(r"[^A-Za-z0-9._:-]", "-", host)[:64] or "localhost"
    for index in count(rng.randrange(POOL_SIZE)):
        name = f"{CALLER}{index % POOL_SIZE:04x}@{host_name}"
        yield CallerIdentity(name, rng.randrange(*CREATIONS))


def loopback_host_for(node: str) -> str:
    """Return the loopback host to use in this client's node name, in a form that `node` accepts.

    If the client disconnects during a call, the node tries to connect back to deliver the response.
    A loopback host keeps that attempt on the node's own machine. The matching form prevents the
    node from logging an error about an illegal host name.
    """
    host = node.partition("@")[2]
    if ":" in host:
        return "::1"
    return "127.0.0.1" if "." in host else "localhost"
