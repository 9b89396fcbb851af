"""The two ends of a link between pipeline stages.

The receiving end (`LinkReceiver`) requests items, and the sending end (`LinkSender`) never exceeds
that demand. Both keep running totals, from which the sender computes its losses. On a new link, the
loss is the items that were sent but not received. If the receiver dies, the loss is the items that
it isn't known to have forwarded, which can overcount. Every loss is counted as long as the sender
is running. Acknowledging each item instead would double the number of messages.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from cluster.config import FlowConfig
from cluster.protocol.messages import FlowDemand, FlowItem


class LinkReceiver:
    """The receiving end of a link between two pipeline stages."""

    def __init__(self, config: FlowConfig) -> None:
        self._config = config
        self.link = 0
        """Number of the current link, or 0 if no link has been opened."""
        self.epoch = 0
        """The sender's boot epoch when the link was opened."""
        self.requested = 0
        self.received = 0
        """Number of items received on the current link."""
        self.received_total = 0
        """Number of items received on all links since the sender started."""
        self.broken = False
        """Whether the link has failed. The next periodic check opens a new one."""
        self._sent = 0
        """Number of items that the sender reports having sent on the current link."""
        self._stuck_at = -1
        self._floor = 0
        self._early: set[int] = set()

    def start_new_link(self, link_id: int, sender_epoch: int) -> None:
        """Start a new link to the upstream stage, with no items requested yet. Items that still
        arrive on the previous link are ignored.
        """
        if sender_epoch != self.epoch:
            self.received_total = 0
        self.link, self.epoch, self.broken = link_id, sender_epoch, False
        self.requested = self.received = self._sent = self._floor = 0
        self._stuck_at = -1
        self._early.clear()

    @property
    def outstanding_demand(self) -> int:
        return self.requested - self.received

    def try_accept_batch(
        self, link_id: int, batch_seq: int, total_sent: int, item_count: int
    ) -> bool:
        """Record a batch of `item_count` items. Return False if it must be ignored, for example as a
        duplicate.
        """
        if link_id != self.link:
            return False
        self._sent = max(self._sent, total_sent)
        if not batch_seq or batch_seq <= self._floor or batch_seq in self._early:
            return False
        if len(self._early) >= self._config.batches_early_max:
            self.broken = True
            return False
        self._early.add(batch_seq)
        while self._floor + 1 in self._early:
            self._floor += 1
            self._early.discard(self._floor)
        self.received += item_count
        self.received_total += item_count
        return True

    def is_stalled(self) -> bool:
        """Return whether the link appears to be stuck. It is stuck if some sent items haven't
        arrived, and no item has arrived since the previous call.
        """
        if self._sent <= self.received:
            self._stuck_at = -1
            return False
        if self._stuck_at == self.received:
            return True
        self._stuck_at = self.received
        return False


class LinkSender:
    """The sending end of a link between two pipeline stages."""

    def __init__(self) -> None:
        self.pending: deque[FlowItem] = deque()
        """Processed items that haven't been sent. A stage only processes requested items, so items
        remain here only if their link ended during processing.
        """
        self.receiver_epoch = 0
        """Boot epoch of the receiver, or 0 if it has never requested items."""
        self.link = 0
        self.requested = 0
        self.sent = 0
        """Number of items sent on the current link."""
        self.batch = 0
        self.open = False
        """Whether the connection is believed to work. The receiver's next request reopens it."""
        self.closed = False
        """Whether the receiver was marked as dead. Only a new link clears this."""
        self.marked_at = 0
        self.total = 0
        """Number of items sent since the receiver started."""
        self._settled = 0
        self._received = 0
        self._lost_this_boot = 0
        self._lost_earlier_boots = 0

    @property
    def lost_count(self) -> int:
        """The number of sent items that are lost. After `close`, this is an upper bound."""
        return self._lost_earlier_boots + self._lost_this_boot

    @property
    def is_down(self) -> bool:
        """Whether the receiver is dead, or a connection that had worked is broken."""
        return self.closed or (bool(self.receiver_epoch) and not self.open)

    @property
    def remaining_demand(self) -> int:
        """The number of additional items that this stage may start processing. It is limited by how
        many items the next stage has requested.
        """
        if not self.open or self.closed:
            return 0
        return max(0, self.requested - self.sent - len(self.pending))

    @property
    def unconfirmed_count(self) -> int:
        """The number of sent items that are neither confirmed by the receiver nor counted as lost."""
        return max(0, self.total - self._lost_this_boot - self._received)

    def try_apply_demand(self, demand: FlowDemand, receiver_epoch: int) -> bool:
        """Apply a demand message from the receiver. Return False if its link is outdated or closed."""
        if (receiver_epoch, demand.link) < (self.receiver_epoch, self.link):
            return False
        if (receiver_epoch, demand.link) > (self.receiver_epoch, self.link):
            if receiver_epoch > self.receiver_epoch:
                self._lost_earlier_boots += self.total - self._settled
                self.total = self._received = self._settled = self._lost_this_boot = 0
            else:
                self._lost_this_boot = self.total - min(demand.had, self.total)
            self.receiver_epoch, self.link = receiver_epoch, demand.link
            self.requested = self.sent = self.batch = 0
            self.closed = False
        if self.closed:
            return False
        self.open = True
        self.requested = max(self.requested, demand.asked)
        self._received = max(self._received, min(demand.had, self.total))
        self._settled = max(self._settled, min(demand.settled, self.total))
        return True

    def on_connection_lost(self) -> None:
        """Stop sending after a broken connection, until the receiver requests items again."""
        self.open = False

    def close(self) -> None:
        """Close the link because the receiving stage is dead. Its requests for items are discarded.
        Items that it hadn't passed on count as lost.
        """
        self.closed = True
        self._lost_this_boot = self.total - self._settled

    def take_sendable_batches(self, items_max: int) -> Iterator[tuple[FlowItem, ...]]:
        """Remove the items that may be sent now, and yield them in batches of up to `items_max`."""
        while self.pending and self.open and not self.closed and self.sent < self.requested:
            count = min(len(self.pending), self.requested - self.sent, items_max)
            items = tuple(self.pending.popleft() for _ in range(count))
            self.sent += count
            self.total += count
            self.batch += 1
            yield items
