"""The findings that need an operator's action.

`status` exits with 1 if there is any, and its `--json` lists them as `reasons`.
"""

from __future__ import annotations

from typing import Final

from cluster.values.findings import AlarmCode, Finding, NoticeCode
from tui.status.health.findings import assess_health
from tui.view.model import ClusterView

WORDS: Final[dict[AlarmCode, str]] = {
    "queries-refused": "reads and writes are rejected for some or all keys",
    "owners-disagree": "nodes redirect clients in a loop, or two masters accept writes for the same keys",
    "writes-refused": "reads succeed, but writes are rejected",
    "data-lost": "acknowledged data is lost",
    "data-diverges": "the sides of a database accept writes that are not replicated between them",
    "move-stuck": "a migration of keys between two masters has stalled",
    "answers-slow": "the latency of reads and writes is high, so requests can time out",
    "copies-missing": "some keys have only one replica, or a node can't store or replicate new data",
    "no-spare": "all requests succeed, but one more failure would cause an outage",
    "space-short": "writes will soon be rejected because space is running out",
    "too-few-owners": "too few nodes are available to read or write some or all keys",
    "application-stopped": "an application has stopped on a node that is still running",
    "messages-wait": "a process is not handling its messages, or can't keep up with them",
    "no-master": "there is no master, there are several, or some nodes follow a different master",
    "split": "the cluster is split into groups that consider each other dead",
    "links-missing": "two nodes are not connected, although other nodes are connected to both",
    "unconnected": "several nodes are up, but none is connected to another",
    "member-away": "a member is suspect, dead, removed, unresponsive or not serving clients",
    "views-differ": "the nodes disagree about membership or about partition ownership",
    "nobody-reports": "no node is reporting",
}
"""Descriptions of the codes in `reasons` of `status --json`, most severe first. Scripts depend on
the codes.
"""
NOTICES: Final[dict[NoticeCode, str]] = {
    "leader-changed": "a new leader was elected recently",
    "not-started": "a member was added but has not started",
    "versions-differ": "members run different versions",
    "slots-moving": "slots are migrating from one master to another",
    "not-connected": "a node on the same host is up, but no member is connected to it",
    "was-connected": "a node that might have been a remote shell has disconnected",
    "out-of-reach": "a node is unreachable from here, but its peers consider it alive",
    "began-empty": "all nodes restarted without data, and it is unknown whether they had any",
    "owns-nothing": "a member owns no part of the data",
    "uneven-ownership": "one node owns much more of a keyspace than another node",
    "route-needed": "some members can be read only with --via or --map",
    "route-uncertain": "the route, instead of a node, might have made a connection fail",
    "setup-incomplete": "a step of the cluster's setup is missing",
}
"""Descriptions of the informational codes, which don't affect the exit status."""


def alarms(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return the findings that need an operator's action, the worst first."""
    return assess_health(view, now).alarms
