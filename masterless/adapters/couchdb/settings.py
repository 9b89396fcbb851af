"""Finds the settings that differ between nodes, but must be equal. This module does no I/O.

CouchDB doesn't replicate its configuration, and the node that receives a request applies its own.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.couchdb.replies import NodeReply
from masterless.adapters.equal_settings import find_differences


class _Setting(NamedTuple):
    default: str | None
    """The value of a node that doesn't set it, or None if the node generates one later."""
    impact: str
    warning: str = ""
    """A side effect of changing the setting."""


_SETTINGS: Final = {
    "cluster/n": _Setting("3", "A new database's number of copies depends on the node"),
    "cluster/q": _Setting("2", "A new database's number of shards depends on the node"),
    "cluster/placement": _Setting("", "A new database's zones depend on the node"),
    "chttpd_auth/authentication_db": _Setting("_users", "A user's login depends on the node"),
    "couchdb/max_document_size": _Setting("8000000", "Only some nodes accept large documents"),
    "couchdb/uuid": _Setting(
        None,
        "A replication starts from the beginning when it moves to another node",
        "replications then start from the beginning once",
    ),
}


def select_equal_settings(sections: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Return the effective value of each compared setting, from one node's configuration."""
    values: dict[str, str] = {}
    for name, setting in _SETTINGS.items():
        section, _, key = name.partition("/")
        value = sections[section].get(key, setting.default)
        if value is not None:
            values[name] = value
    return values


def check_settings(replies: Mapping[NodeId, NodeReply]) -> Iterator[CandidateFinding]:
    """Report each setting that differs between the responding members."""
    settings = {name: reply.equal_settings for name, reply in replies.items()}
    for difference in find_differences(settings):
        setting = _SETTINGS[difference.name]
        step = f"set the same {difference.name} on all nodes"
        finding = Finding(
            "setup-incomplete",
            setting.impact,
            difference.describe(),
            difference.deviating_nodes,
            alarm=False,
            next_step=f"{step}; {setting.warning}" if setting.warning else step,
            short_cause=f"{difference.name} differs",
            short_step=step,
            subcode="settings-differ",
        )
        yield CandidateFinding(finding, object_id=hash(difference.name))


DIAGNOSES: Final = (
    Diagnosis(
        "setup-incomplete",
        ("settings-differ",),
        "none",
        "A setting that must be equal, such as `cluster/n` or `couchdb/uuid`, differs between nodes.",
    ),
)
