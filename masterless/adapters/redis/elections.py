"""The limit on the age of a replica's data, as Redis applies it in `clusterHandleSlaveFailover`.

The age restarts when a silent link closes, so Redis can still elect a stalled replica after
`repl-timeout`.
"""

from __future__ import annotations

from math import inf
from typing import Final

from masterless.adapters.redis.replies import InfoFields, int_or_zero

NODE_TIMEOUT: Final = "cluster-node-timeout"
ELECTION_SETTINGS: Final = (
    NODE_TIMEOUT,
    "cluster-replica-validity-factor",
    "repl-ping-replica-period",
)
"""The settings that determine the limit. They are stored beside the fields of `INFO`."""
IDLE_LINK_S: Final = 10
"""Seconds for which a working link can be silent, with the default settings."""


def is_link_up(info: InfoFields) -> bool:
    return info.get("master_link_status", "up") == "up"


def data_age_s(info: InfoFields) -> float:
    """Return for how long a replica's link has been silent or down, or infinity if it was never up."""
    if is_link_up(info):
        return int_or_zero(info.get("master_last_io_seconds_ago", ""))
    since = info.get("master_link_down_since_seconds", "0")
    return int_or_zero(since) if since.isdigit() else inf


def data_age_limit_s(info: InfoFields) -> float | None:
    """Return the age up to which a replica starts elections, or None if its settings are unknown."""
    if not all(name in info for name in ELECTION_SETTINGS):
        return None
    timeout_ms, factor, ping_period_s = (int_or_zero(info[name]) for name in ELECTION_SETTINGS)
    if not factor:
        return inf
    # Redis doesn't count the one timeout that it needs to detect the failure.
    return ping_period_s + (factor + 1) * timeout_ms / 1_000


def is_data_too_old(info: InfoFields) -> bool:
    """Return whether a replica is known to exceed the limit. An unknown limit counts as finite."""
    age_s, limit_s = data_age_s(info), data_age_limit_s(info)
    return age_s == inf if limit_s is None else age_s > limit_s
