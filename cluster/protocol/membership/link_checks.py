"""Finds the live members that don't respond over their direct link.

An indirect probe keeps such a member alive, but requests use only the direct link. After a probe that
succeeded only indirectly, the node therefore keeps pinging the member by datagram and by stream. Any
direct response ends the check, so random loss and a blocked protocol end it too. The member is *silent*
if it has ignored every ping, and then responds to another indirect probe. A member that has crashed or
is paused fails that probe.

Silence changes no member's state and no quorum. A write prefers other nodes, and the node reports it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from cluster.config import MS, MembershipConfig
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Ack, Message, Ping
from cluster.protocol.outbox import Outbox
from cluster.values.members import NodeId

CHECK_NUMBER: Final = 0
"""The number of the pings of a check. No probe has that number."""
PERIOD_US: Final = 250 * MS
"""Interval between the rounds of a check. A silent member is pinged once per probe interval."""
ROUNDS: Final = 12
"""Number of rounds that a member must ignore. Together they take longer than a request may."""


class _Check(Struct):
    epoch: int
    rounds: int = 0


class LinkChecks:
    """The checks that one node is running."""

    def __init__(
        self,
        out: Outbox,
        config: MembershipConfig,
        members: Membership,
        probe: Callable[[NodeId], None],
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._probe = probe
        self._silent = members.suspicions.silent_peers
        self._checks: dict[NodeId, _Check] = {}

    def on_indirect_ack(self, name: NodeId, epoch: int) -> None:
        """Handle a probe that succeeded through another member."""
        check = self._checks.get(name)
        if check is None:
            self._checks[name] = _Check(epoch)
            self._schedule_round(name)
        elif check.rounds > ROUNDS:
            self._silent.add(name)

    def end_check(self, name: NodeId) -> None:
        if self._checks.pop(name, None) is not None:
            self._silent.discard(name)
            self._out.cancel_timer(("link", name))

    def run_round(self, name: NodeId) -> None:
        """Ping a member again, unless it has failed or restarted."""
        check = self._checks.get(name)
        if check is None:
            return
        is_running = self._members.is_alive_or_suspect(name)
        if not is_running or self._members.records[name].epoch != check.epoch:
            self.end_check(name)
            return
        check.rounds += 1
        self._send_on_both_channels(name, Ping(CHECK_NUMBER, name))
        if check.rounds > ROUNDS and name not in self._silent:
            self._probe(name)
        self._schedule_round(name)

    def respond(self, sender: NodeId) -> None:
        """Respond to a ping of another member's check."""
        if sender in self._members.records:
            self._send_on_both_channels(sender, Ack(CHECK_NUMBER, self._members.me))

    def _send_on_both_channels(self, name: NodeId, body: Message) -> None:
        self._out.send(name, self._members.address(name), "datagram", body, traced=False)
        self._members.send(name, body, traced=False)

    def _schedule_round(self, name: NodeId) -> None:
        period_us = PERIOD_US
        if name in self._silent:
            period_us = self._config.probe_period_us
        self._out.set_timer(("link", name), self._out.now + period_us)
