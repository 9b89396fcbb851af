"""Old functions of the Redis adapter."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.values.members import Address
from masterless_addons.systems.redis.failures import classify_error
from masterless_addons.systems.redis.health.queries import describe_down_nodes
from masterless_addons.systems.redis.slots import (
    PollResult,
)


def connection_error_message(address: Address, error: Exception, *, tls: bool, met: bool) -> str:
    """Return a message for the user that explains a failed request to a Redis node."""
    return classify_error(address, error, tls=tls, has_responded=met).detail


def fallen_text(case: PollResult, ids: Iterable[str]) -> str:
    """Describe nodes that are down, such as "r1 and r2 are dead, r3 is paused or hung"."""
    return ", ".join(describe_down_nodes(case, ids))
