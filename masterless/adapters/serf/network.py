"""Finds network faults that only the agents' logs show. This module does no I/O.

If UDP is blocked, a probe falls back to TCP and the member stays alive, but it receives no gossip
and no queries. The agent logs a warning for each such probe.

An agent replays its recent lines to a new client, with local times and no time zone. The last of
them reports that client's connection, so a line's age is its distance from the last line.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Final, Literal, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.poll import PolledNode
from cluster.util.grammar import joined
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.serf.replies import printable_name

WarningKind = Literal["udp", "key"]

WARNINGS_MAX: Final = 256
REPEATS: Final = 3
"""Number of warnings about one member that packet loss or a short pause doesn't explain."""
RECENT_S: Final = 6.0
"""Minimum seconds for which the last warning keeps a fault current."""
CONFIRM_S: Final = 3.0
"""Seconds for which a one-shot command waits for a warning to repeat."""
KEY_RECENT_S: Final = 60.0
"""Seconds for which a failed decryption counts. By default, agents retry a join every 30 seconds."""
_TIME: Final = re.compile(r"\s*(\d{4})[/-](\d\d)[/-](\d\d)[ T](\d\d):(\d\d):(\d\d)", re.ASCII)
_ONLY_TCP: Final = re.compile(
    r"memberlist: Was able to (?:connect to|reach) (.{1,128}?) (?:over TCP |via TCP )?but "
)
_WRONG_KEY: Final = re.compile(r"(?i)no installed keys could decrypt")


class LoggedWarning(NamedTuple):
    kind: WarningKind
    peer: NodeId
    time_s: float


class WarningLog:
    """The recent network warnings of one agent."""

    def __init__(self) -> None:
        self.lines = 0
        self._warnings: deque[LoggedWarning] = deque(maxlen=WARNINGS_MAX)
        self._offset_s = 0.0
        """The agent's clock minus the caller's."""

    def feed(self, line: str, now_s: float) -> None:
        self.lines += 1
        if (time_s := _parse_time_s(line)) is None:
            return
        self._offset_s = time_s - now_s
        if matched := _ONLY_TCP.search(line):
            self._warnings.append(LoggedWarning("udp", printable_name(matched[1]), time_s))
        elif _WRONG_KEY.search(line):
            self._warnings.append(LoggedWarning("key", NodeId(""), time_s))

    def recent(self, kind: WarningKind, within_s: float, now_s: float) -> list[LoggedWarning]:
        agent_now_s = now_s + self._offset_s
        return [
            w for w in self._warnings if w.kind == kind and -1 < agent_now_s - w.time_s < within_s
        ]


def _parse_time_s(line: str) -> float | None:
    if not (matched := _TIME.match(line)):
        return None
    year, month, day, hour, minute, second = map(int, matched.groups())
    try:
        return datetime(year, month, day, hour, minute, second, tzinfo=UTC).timestamp()
    except ValueError:
        return None


def find_blocked_udp(
    logs: Mapping[NodeId, WarningLog], replies: Mapping[NodeId, PolledNode], now_s: float
) -> Iterator[Finding]:
    """Yield a finding if probes between live members keep succeeding only over TCP."""
    counts: Counter[NodeId] = Counter()
    links: set[frozenset[NodeId]] = set()
    for name in logs.keys() & replies.keys():
        opinions = replies[name].opinions
        alive = {peer for peer, opinion in opinions.items() if opinion.state is MemberState.ALIVE}
        # An agent probes one member per second, and shuffles their order after each round.
        current_s = max(RECENT_S, 2.0 * len(alive))
        for warning in logs[name].recent("udp", REPEATS * current_s, now_s):
            counts.update((name, warning.peer))
        for warning in logs[name].recent("udp", current_s, now_s):
            if warning.peer in alive:
                links.add(frozenset((name, warning.peer)))
    confirmed = [link for link in links if any(counts[end] >= REPEATS for end in link)]
    if not confirmed:
        return
    names = sorted(frozenset.intersection(*confirmed) or frozenset.union(*confirmed))
    where = f"to or from {names[0]}" if len(names) == 1 else f"between {joined(names)}"
    short_step = "allow UDP on the gossip port"
    yield Finding(
        "links-missing",
        f"Gossip and queries {where} are lost",
        "probes succeed over TCP but not over UDP",
        tuple(names),
        short_step=short_step,
        subcode="udp-blocked",
    ).with_steps([f"{short_step} in both directions", "confirm with serf reachability"])


DIAGNOSES: Final = (
    Diagnosis(
        "links-missing",
        ("udp-blocked",),
        "affected",
        "UDP packets between some agents are lost, although TCP works.",
    ),
)
