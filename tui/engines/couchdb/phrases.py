"""Phrases that the findings, the advice and the recovery stages share."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from cluster.values.members import NodeId
from tui.engines.couchdb.shard_maps import display_order
from tui.view.format import counted

RINGS_MAX: Final = 32
"""Maximum number of databases that a finding lists as affected."""


def name_or_count(names: Sequence[NodeId]) -> str:
    """Return the name of a single node, or else a phrase such as "2 nodes"."""
    return names[0] if len(names) == 1 else f"{len(names)} nodes"


def first_databases(names: Iterable[str]) -> tuple[str, ...]:
    """Return the first few databases in display order, for `Finding.rings`."""
    return tuple(sorted({*names}, key=display_order)[:RINGS_MAX])


def describe_databases(names: Collection[str], logins: Collection[str] = ("_users",)) -> str:
    """Return a phrase such as "database shop and 2 other databases". Among system databases, it
    names one of `logins`, which store the users.
    """
    more = f" and {counted(len(names) - 1, 'other database')}" if len(names) > 1 else ""
    first = min(names, key=lambda name: (name.startswith("_"), name not in logins, name))
    return f"database {first}{' (logins)' * (first in logins)}{more}"
