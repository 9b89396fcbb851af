"""Partition transfer: a new owner pulls the past from members that hold it, page by page.

A new owner is not readable until it has merged from N-W+1 holders that lack nothing themselves,
because these meet every write quorum of the ring before (`TransferSource` says who may claim that).
It asks the owners first, then every other live member. If there are not enough such holders (a
cluster that is just forming, two of three owners replaced at once under different views), having
merged from every other owner and asked every live member is all there is to know.

A transfer is queued until one of `transfers_parallel` places is free, goes page by page within
`transfer_bytes_per_s`, and says what it waits for. When a source fails, another begins at its own
beginning, and the first goes on later from its last durable key. The operator may cancel one
partition; the others go on. Transfers are pulled because a push by former owners would need them
alive.
"""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec import Struct, field

from cluster.config import SECOND, DataConfig
from cluster.effects import PutMeta, Records
from cluster.facts import (
    PartitionFilled,
    TransferCancelled,
    TransferFinished,
    TransferProgressed,
    TransferResumed,
    TransfersQueued,
    TransferStalled,
    TransferStarted,
    TransferWaited,
)
from cluster.inputs import RequestId, TransferCommand
from cluster.membership.members import NOBODY, MemberState, NodeId
from cluster.membership.membership import Membership
from cluster.messages import Fetch, FetchPage, Refusal
from cluster.outbox import Outbox
from cluster.snapshot import TransferRow, TransferState
from cluster.store.placement import Placement
from cluster.store.replica import Replica
from cluster.store.ring import Ring
from cluster.store.versions import Record

TOGETHER_MS: Final = 3_600_000
"""Disks that began within this time may have taken the place of disks that were lost together."""


class SourceProgress(Struct, array_like=True):
    """The progress of merging one source. Stored with the pages, so that it outlives a restart."""

    after: bytes = b""
    """The last key that is merged and on disk."""
    keys: int = 0
    size: int = 0
    total: int = 0
    """Keys the source said it holds."""
    incomplete: bool = False
    """It lacked something itself when it gave one of its pages."""


class StoredTransfer(Struct, frozen=True, array_like=True):
    """The stored part of a transfer: enough to go on after a restart under the same ring.

    Sound because the pages are merged and on disk, and because what a source took since then under that
    ring is ordinary traffic among its owners, of whom this node is one (down or not).
    """

    digest: str
    merged: tuple[NodeId, ...]
    progress: dict[NodeId, SourceProgress]


class PartitionTransfer(Struct):
    """One partition being filled: from whom, how far, how fast, and what it waits for."""

    partition: int
    merged: set[NodeId] = field(default_factory=set[NodeId])
    """Holders that lacked nothing and whose pages are all on disk here."""
    asked: set[NodeId] = field(default_factory=set[NodeId])
    """Members that gave all they had, complete or not, since it last began to wait."""
    given: set[NodeId] = field(default_factory=set[NodeId])
    """Members that ever did so while they lacked something: asked again only for the whole."""
    silent: set[NodeId] = field(default_factory=set[NodeId])
    """Sources that left a page unanswered: others are tried first."""
    progress: dict[NodeId, SourceProgress] = field(default_factory=dict[NodeId, SourceProgress])
    """Of sources that have given a part."""
    cancelled: bool = False
    """By the operator."""
    drainers: set[NodeId] = field(default_factory=set[NodeId])
    """Members that drain, of whom this node takes what they hold, whoever else has given."""
    only_drainers: bool = False
    """It is readable already: it is here only for those."""
    source: NodeId = NOBODY
    number: int = 0
    """Of the page in flight, or being brought to disk; 0 when none is."""
    asked_at: int = 0
    started: int = 0
    """When the present source began to give."""
    started_size: int = 0
    """Bytes it had given before: in an earlier try, or an earlier life."""
    told: int = 0
    """When progress was last told."""
    keys: int = 0
    """From all sources so far."""
    size: int = 0
    waiting_on: str = ""
    waited: int = 0
    """How often in a row it found itself waiting for that."""
    retry_at: int = 0
    """Not asked again before."""

    @property
    def present(self) -> SourceProgress:
        """The progress of the present source."""
        return self.progress.setdefault(self.source, SourceProgress())

    @property
    def state(self) -> TransferState:
        if self.cancelled:
            return "cancelled"
        if self.source:
            return "running"
        return "waiting" if self.waiting_on else "queued"

    def rate(self, now: int) -> int:
        """Bytes a second that the present source has given."""
        took = now - self.started
        if not self.source or took <= 0:
            return 0
        return (self.present.size - self.started_size) * SECOND // took

    def eta_us(self, now: int) -> int | None:
        """The time that the present source will still take; None when nobody can know yet."""
        if not self.source:
            return None
        progress, rate = self.present, self.rate(now)
        if not rate or not progress.keys:
            return None
        left = max(0, progress.total - progress.keys)
        return left * (progress.size // progress.keys) * SECOND // rate

    def row(self, now: int, needed: int) -> TransferRow:
        return TransferRow(
            partition=self.partition,
            state=self.state,
            source=self.source,
            merged=tuple(sorted(self.merged)),
            needed=needed,
            keys=self.keys,
            size=self.size,
            rate=self.rate(now),
            eta_us=self.eta_us(now),
            waiting_on=self.waiting_on,
        )


class Throttle(Struct):
    """A budget of bytes that grows with time; what was spent beyond it must be waited for."""

    bytes_per_s: int
    """0: no limit."""
    level: int = 0
    at: int = 0

    def wait_us(self, now: int) -> int:
        """The time until more may be asked for."""
        if not self.bytes_per_s:
            return 0
        gained = (now - self.at) * self.bytes_per_s // SECOND
        if gained:
            # Unused budget does not pile up: after a quiet hour the link is no less busy.
            self.level = min(0, self.level + gained)
            self.at = now
        return 0 if self.level >= 0 else -self.level * SECOND // self.bytes_per_s + 1

    def spend(self, size: int) -> None:
        if self.bytes_per_s:
            self.level -= size


class SourceChoice:
    """From whom a partition is filled: who comes next, and when it is enough.

    N-W+1 holders that lack nothing meet every write quorum of the ring before; a member that drains must
    give what it holds whoever else has given.
    """

    def __init__(
        self, out: Outbox, config: DataConfig, members: Membership, placement: Placement
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._taken: dict[NodeId, set[int]] = {}
        """Partitions of which a member without places (it drains) has given all it holds."""

    def ring_changed(self, new: Ring) -> None:
        """Whoever has places again will hold what nobody has taken."""
        for name in self._taken.keys() & set(new.members):
            del self._taken[name]

    def gave(self, source: NodeId, partition: int) -> None:
        """A source has given all that it holds."""
        if source not in self._placement.ring.members:
            self._taken.setdefault(source, set()).add(partition)

    def took(self, source: NodeId, partition: int) -> bool:
        """Whether this node has taken all that a member without places holds."""
        return partition in self._taken.get(source, ())

    def needed(self) -> int:
        """N-W+1: how many holders of everything are enough."""
        return max(1, self._placement.ring.replicas - self._config.write_quorum + 1)

    def enough(self, transfer: PartitionTransfer) -> bool:
        """Whether the partition is as whole as it can be made."""
        if self.undrained(transfer):
            return False
        if transfer.only_drainers or len(transfer.merged) >= self.needed():
            return True
        owners = set(self._placement.ring.owners[transfer.partition]) - {self._out.name}
        everybody = set(self._members.others(MemberState.ALIVE))
        heard = transfer.asked | transfer.merged
        return owners <= heard and everybody <= heard

    def new_disks(self, partition: int) -> int:
        """The number of owners that have a disk about as new as this node's, or newer."""
        claims, owners = self._members.claims, self._placement.ring.owners[partition]
        since = self._members.own.disk - TOGETHER_MS
        return sum(name in claims and claims[name].disk > since for name in owners)

    def undrained(self, transfer: PartitionTransfer) -> set[NodeId]:
        """Members that drain and have yet to give what they hold of it.

        Who has places again does not drain any more, and keeps what it holds.
        """
        partition = transfer.partition
        present = self._placement.ring.members
        return {
            name
            for name in transfer.drainers
            if name not in present and self._members.alive(name) and not self.took(name, partition)
        }

    def next_source(self, transfer: PartitionTransfer) -> NodeId | None:
        """Members that drain first, then owners, then fallbacks, then anybody."""
        drainers = sorted(self.undrained(transfer))
        if drainers or transfer.only_drainers:
            return min(drainers, key=lambda n: n in transfer.silent, default=None)
        ranked = self._placement.ring.ranking(transfer.partition)
        alive = self._members.others(MemberState.ALIVE)
        done = transfer.asked | transfer.merged
        names = [n for n in ranked if n in alive and n not in done]
        names += [n for n in alive if n not in ranked and n not in done]
        return min(names, key=lambda n: n in transfer.silent, default=None)

    def only_looks(self, transfer: PartitionTransfer) -> bool:
        """Whether the present source has given all it has, and is asked only if it has everything now."""
        return transfer.source in transfer.given and transfer.source not in self.undrained(transfer)

    def lacking(self, transfer: PartitionTransfer) -> str:
        """Everybody alive was asked and it is not enough: what it waits for."""
        owners = self._placement.ring.owners[transfer.partition]
        absent = [n for n in owners if n != self._out.name and not self._members.alive(n)]
        unfilled = [n for n in owners if n in transfer.asked]
        if absent:
            return f"{absent[0]} to return"
        if unfilled:
            return f"{unfilled[0]} to finish its own transfer"
        return "another replica"


class TransferSource:
    """The source side of transfers: which partitions are complete here, and serving their pages.

    A new owner must merge from N-W+1 complete holders. A present owner is complete once it is filled. A
    *former* owner may claim it only towards its heirs, the owners from the very moment at which it ceased
    to be one: whoever became an owner later also needs the writes of the ring between, and the former
    owner never saw those (tests/store/test_ring_changes.py).

    A source serves a page only under the same ring: from then on it treats a late write of an older ring
    as a hint for the new owners, so no write falls between the page and the change. Nothing is deleted at
    the source.
    """

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        records: Records,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self.complete: set[int] = set(range(placement.ring.partitions))
        """Partitions that this node owns and lacks nothing of."""
        self._heirs: dict[int, set[NodeId]] = {}
        """Partitions it lacked nothing of when it ceased to own them: who has owned them since."""

    def restore(self, complete: tuple[int, ...]) -> None:
        """Start from what was complete in an earlier boot."""
        self.complete = set(complete) & set(self._placement.owned())

    def doubt_all(self) -> None:
        """This node may have missed anything."""
        self.complete.clear()
        self._heirs.clear()

    def ring_changed(self, old: Ring, new: Ring) -> None:
        me = self._out.name
        for partition, owners in enumerate(new.owners):
            if me in owners:
                self._heirs.pop(partition, None)
                if me not in old.owners[partition]:
                    self.complete.discard(partition)
            elif partition in self.complete:
                self.complete.discard(partition)
                self._heirs[partition] = set(owners)
            elif partition in self._heirs:
                self._heirs[partition] &= set(owners)

    def dropping(self, partition: int) -> None:
        """Its copies go, because its owners have them: nobody is to be filled from here."""
        self._heirs.pop(partition, None)

    def whole_for(self, partition: int, asker: NodeId) -> bool:
        """Whether this node lacks nothing that `asker` needs of a partition."""
        return partition in self.complete or asker in self._heirs.get(partition, ())

    def serve(self, fetch: Fetch, asker: NodeId) -> None:
        """Give another node one page of a partition."""
        ring = self._placement.ring
        if asker not in self._members.claims:
            return
        partition = fetch.partition
        refused = ""
        whole = self.whole_for(partition, asker)
        rows: list[tuple[bytes, Record]] = []
        last, total = True, 0
        if fetch.digest != ring.digest:
            refused = f"{self._out.name} to use the same ring"
        elif partition < ring.partitions and (whole or not fetch.only_if_whole):
            total = self._records.keys(partition)
            if total:
                limit = self._config.transfer_page_bytes
                rows = self._records.scan(partition, fetch.after, limit)
            # Most partitions fit one page: only a page in the middle costs a second look.
            if rows and (fetch.after or len(rows) < total):
                last = not self._records.scan(partition, rows[-1][0], 1)
        self._out.send(
            asker,
            self._members.address(asker),
            "stream",
            FetchPage(
                fetch.number,
                partition,
                tuple((key, record.versions) for key, record in rows),
                last,
                whole,
                refused,
                total,
            ),
        )


RETRIES_MAX: Final = 10
"""A wait is looked at again after one retry period more each time, up to this many."""
WAITS_UNTOLD: Final = 3
"""A wait is told when it lasts: nodes follow a new ring within moments of each other."""
CANCELLED: Final = "cancelled by the operator"


class Transfers:
    """The partitions that this node has yet to fill."""

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        records: Records,
        replica: Replica,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self._replica = replica
        self.source = TransferSource(out, config, members, placement, records)
        self._transfers: dict[int, PartitionTransfer] = {}
        self._cancelled: set[int] = set()
        self._stored: set[int] = set()
        """Partitions whose progress is on disk."""
        self._choice = SourceChoice(out, config, members, placement)
        self._by_number: dict[int, int] = {}
        self._number = out.numbers
        self._throttle = Throttle(config.transfer_bytes_per_s)
        self._alone = False
        """This node wants to join and has met nobody yet: there is nobody to fill it."""
        self.filling: set[int] = set()
        """Owned but not readable yet; shared with the coordinator."""
        self.unproven: set[int] = set()
        """Partitions that this node filled while so many of their owners had new disks that a write may have been on
        these alone."""

    # --- what must be filled ------------------------------------------------------------------

    def restore(self, complete: tuple[int, ...], unproven: tuple[int, ...] = ()) -> None:
        """Go on where an earlier boot ended, on the ring that it used."""
        self.unproven.update(unproven)
        self.source.restore(complete)
        blob = self._records.meta("cancelled")
        if blob:
            self._cancelled = set(msgspec.msgpack.decode(blob, type=tuple[int, ...]))
        self.refresh(restored=True)

    def _kept_of(self, partition: int) -> StoredTransfer | None:
        """The part of a transfer that an earlier boot stored, if it was under this ring."""
        blob = self._records.meta(_progress_name(partition))
        if not blob:
            return None
        self._stored.add(partition)
        kept = msgspec.msgpack.decode(blob, type=StoredTransfer)
        return kept if kept.digest == self._placement.ring.digest else None

    def doubt_all(self) -> None:
        """This node may have missed anything: it joins, or the ring went on without it."""
        self._alone = len(self._placement.ring.members) == 1
        self.source.doubt_all()
        for partition in list(self._transfers):
            self._forget(partition)
        self.refresh()

    def ring_changed(self, old: Ring, new: Ring) -> None:
        """Fill what this node owns now and did not own before."""
        self._alone = False
        self.source.ring_changed(old, new)
        self._choice.ring_changed(new)
        for transfer in list(self._transfers.values()):
            self._let_go(transfer)
            transfer.retry_at = transfer.waited = 0
            # Who has just lost its places may have taken a write behind the page it gave last.
            for name in transfer.progress.keys() - set(new.members):
                del transfer.progress[name]
            if transfer.only_drainers:
                self._forget(transfer.partition)  # who drains will ask again
        self.refresh()

    def refresh(self, *, restored: bool = False) -> None:
        """Compare what this node owns with what it lacks."""
        complete = self.source.complete
        wanted = {p for p in self._placement.owned() if p not in complete}
        if self.unproven:
            self.unproven.intersection_update(self._placement.owned())
        for partition, transfer in list(self._transfers.items()):
            if transfer.only_drainers == (partition in wanted):
                self._forget(partition)
        fresh = sorted(wanted - self._transfers.keys())
        for partition in fresh:
            transfer = self._transfers[partition] = PartitionTransfer(partition)
            if partition in self._cancelled:
                transfer.cancelled = True
                transfer.waiting_on = CANCELLED
            if restored and (kept := self._kept_of(partition)) is not None:
                transfer.merged = set(kept.merged)
                transfer.progress = kept.progress
        self.filling.clear()
        self.filling.update(wanted)
        if gone := self._cancelled - wanted:
            self._cancelled -= gone
            self._store_cancelled()
        if fresh:
            self._out.emit(TransfersQueued(tuple(fresh), self._config.transfers_parallel))
        self.pump()

    def waiting(self) -> tuple[int, ...]:
        """Partitions still being filled, sorted."""
        return tuple(sorted(self.filling))

    def whole(self) -> bool:
        """Whether this node has all that it owns, and from enough others that had everything."""
        return not (self.filling or self.unproven)

    def rows(self) -> tuple[TransferRow, ...]:
        now, needed = self._out.now, self._choice.needed()
        return tuple(self._transfers[p].row(now, needed) for p in sorted(self._transfers))

    def _forget(self, partition: int) -> None:
        self._let_go(self._transfers.pop(partition))
        if partition in self._stored:
            self._stored.discard(partition)
            self._out.persist((PutMeta(_progress_name(partition), b""),))

    def owe(self, leaver: NodeId, partitions: tuple[int, ...]) -> tuple[int, ...]:
        """The partitions, of these, that this node has yet to take from a member that drains.

        It begins to, if it owns them: beside transfer them, or only for that.
        """
        owed = tuple(p for p in partitions if not self._choice.took(leaver, p))
        for partition in owed:
            if partition >= self._placement.ring.partitions or not self._placement.owns(partition):
                continue
            transfer = self._transfers.get(partition)
            if transfer is None:
                transfer = self._transfers[partition] = PartitionTransfer(
                    partition, only_drainers=True
                )
            transfer.drainers.add(leaver)
        if owed:
            self.pump()
        return owed

    # --- what the operator wants --------------------------------------------------------------

    def command(self, request: RequestId, order: TransferCommand) -> None:
        """Cancel one transfer, or resume it; answered when that is on disk."""
        partition = order.partition
        transfer = self._transfers.get(partition)
        if (
            transfer is None
            or transfer.only_drainers
            or (order.act == "resume" and not transfer.cancelled)
        ):
            what = "being filled by" if order.act == "cancel" else "cancelled at"
            detail = f"partition {partition} is not {what} {self._out.name}"
            self._out.reply(request, Refusal(409, "no such transfer", detail))
            return
        if order.act == "cancel" and not transfer.cancelled:
            self._let_go(transfer)
            transfer.cancelled = True
            transfer.waiting_on = CANCELLED
            self._cancelled.add(partition)
            self._out.emit(TransferCancelled(partition))
        elif order.act == "resume":
            transfer.cancelled = False
            transfer.waiting_on = ""
            transfer.retry_at = transfer.waited = 0
            self._cancelled.discard(partition)
            self._out.emit(TransferResumed(partition))
        self._store_cancelled(request)
        self.pump()

    def _store_cancelled(self, request: RequestId | None = None) -> None:
        def stored(refused: str) -> None:
            if request is not None:
                wrong = Refusal(503, "not stored", f"a restart would forget it: {refused}")
                self._out.reply(request, wrong if refused else None)

        blob = msgspec.msgpack.encode(tuple(sorted(self._cancelled)))
        self._out.persist((PutMeta("cancelled", blob),), stored)

    # --- pulling ------------------------------------------------------------------------------

    def pump(self) -> None:
        """Keep as many transfers going as may be, and come back for those that must wait."""
        active = [f for f in self._transfers.values() if not f.cancelled]
        if not active or self._alone:
            return
        now = self._out.now
        for transfer in active:
            quiet = now - transfer.asked_at
            if transfer.number and quiet >= self._config.transfer_timeout_us:
                self._stall(
                    transfer, f"{transfer.source} has not responded for {quiet // 1_000} ms"
                )
        running = 0
        for transfer in [*(f for f in active if f.source), *(f for f in active if not f.source)]:
            if running >= self._config.transfers_parallel:
                break
            if not transfer.number and now >= transfer.retry_at:
                self._advance(transfer)
            running += 1 if transfer.source else 0
        if self._transfers:
            wait = self._throttle.wait_us(now)
            self._out.set_timer(("transfers",), now + (wait or self._config.transfer_retry_us))

    def _let_go(self, transfer: PartitionTransfer) -> None:
        """Stop with the present source; what it gave stays."""
        self._by_number.pop(transfer.number, None)
        transfer.number = 0
        transfer.source = NOBODY

    def _stall(self, transfer: PartitionTransfer, why: str) -> None:
        """The source failed: another is tried, and this one later from where it stopped."""
        self._out.emit(TransferStalled(transfer.partition, transfer.source, why))
        transfer.silent.add(transfer.source)
        self._let_go(transfer)

    def _advance(self, transfer: PartitionTransfer) -> None:
        if self._choice.enough(transfer):
            self._done(transfer)
            return
        if not transfer.source:
            source = self._choice.next_source(transfer)
            if source is None:
                self._wait(transfer)
                return
            transfer.source = source
            transfer.started = self._out.now
            transfer.started_size = transfer.present.size
            if not self._choice.only_looks(transfer):
                keys = transfer.present.keys
                self._out.emit(TransferStarted(transfer.partition, source, keys))
        if not self._throttle.wait_us(self._out.now):
            self._ask(transfer)

    def _wait(self, transfer: PartitionTransfer) -> None:
        """Everybody alive was asked and it is not enough: ask all again later."""
        self._waits_for(transfer, self._choice.lacking(transfer))
        transfer.asked.clear()
        transfer.silent.clear()

    def _waits_for(self, transfer: PartitionTransfer, why: str) -> None:
        if why != transfer.waiting_on:
            transfer.waiting_on = why
            transfer.waited = 0
        transfer.waited += 1
        patience = min(transfer.waited, RETRIES_MAX) * self._config.transfer_retry_us
        transfer.retry_at = self._out.now + patience
        if transfer.waited == WAITS_UNTOLD:
            self._out.emit(TransferWaited(transfer.partition, why))

    def _ask(self, transfer: PartitionTransfer) -> None:
        self._number += 1
        transfer.number = self._number
        transfer.asked_at = self._out.now
        self._by_number[self._number] = transfer.partition
        fetch = Fetch(
            self._number,
            transfer.partition,
            self._placement.ring.digest,
            transfer.present.after,
            only_if_whole=self._choice.only_looks(transfer),
        )
        address = self._members.address(transfer.source)
        self._out.send(transfer.source, address, "stream", fetch)

    # --- what comes back ----------------------------------------------------------------------

    def page(self, page: FetchPage, sender: NodeId) -> None:
        """A source answered: merge, then ask for what follows."""
        partition = self._by_number.pop(page.number, None)
        transfer = self._transfers.get(partition) if partition is not None else None
        if transfer is None or transfer.number != page.number or transfer.source != sender:
            return
        if page.refused:
            self._let_go(transfer)
            self._waits_for(transfer, page.refused)
            return  # the retry timer asks again
        if sender not in transfer.given or page.complete:
            transfer.waiting_on = ""
            transfer.waited = 0
        before = transfer.present
        size = 0
        for key, versions in page.records:
            size += len(key) + sum(len(s.value or b"") for s in versions.siblings)
            self._replica.write(transfer.partition, key, versions)
        self._throttle.spend(size)
        ahead = SourceProgress(
            after=page.records[-1][0] if page.records else before.after,
            keys=before.keys + len(page.records),
            size=before.size + size,
            total=page.total,
            incomplete=before.incomplete or not page.complete,
        )
        number = transfer.number
        # The barrier: what was merged is on disk before it counts or more is asked for.
        self._out.persist(
            self._kept(transfer, ahead, last=page.last),
            lambda refused: self._merged(transfer, number, ahead, page.last, refused),
        )

    def _kept(
        self, transfer: PartitionTransfer, ahead: SourceProgress, *, last: bool
    ) -> tuple[PutMeta, ...]:
        """The state to store beside a page; nothing for a partition that fits one."""
        partition = transfer.partition
        if last and partition not in self._stored:
            return ()
        self._stored.add(partition)
        progress = {**transfer.progress, transfer.source: ahead}
        merged = tuple(sorted(transfer.merged))
        if last:
            del progress[transfer.source]
            merged += () if ahead.incomplete else (transfer.source,)
        kept = StoredTransfer(self._placement.ring.digest, merged, progress)
        return (PutMeta(_progress_name(partition), msgspec.msgpack.encode(kept)),)

    def _merged(
        self,
        transfer: PartitionTransfer,
        number: int,
        ahead: SourceProgress,
        last: bool,
        refused: str,
    ) -> None:
        if transfer.number != number or self._transfers.get(transfer.partition) is not transfer:
            return
        transfer.number = 0
        if refused:
            self._let_go(transfer)
            self._waits_for(transfer, "the disk to store the received data")
            return
        transfer.keys += ahead.keys - transfer.present.keys
        transfer.size += ahead.size - transfer.present.size
        transfer.progress[transfer.source] = ahead
        if not last:
            self._tell(transfer)
            if not self._throttle.wait_us(self._out.now):
                self._ask(transfer)
            else:
                self.pump()  # the timer comes back when the budget has grown
            return
        self._source_done(transfer, ahead)
        self._advance(transfer)
        self.pump()

    def _source_done(self, transfer: PartitionTransfer, ahead: SourceProgress) -> None:
        source = transfer.source
        looked_only = self._choice.only_looks(transfer) and ahead.incomplete
        took = self._out.now - transfer.started
        self._let_go(transfer)
        del transfer.progress[source]
        transfer.silent.discard(source)
        transfer.asked.add(source)
        if ahead.incomplete:
            transfer.given.add(source)
        else:
            transfer.merged.add(source)
        if not looked_only:
            self._choice.gave(source, transfer.partition)
            self._out.emit(
                TransferFinished(transfer.partition, source, ahead.keys, ahead.size, took)
            )

    def _tell(self, transfer: PartitionTransfer) -> None:
        now = self._out.now
        if now - max(transfer.told, transfer.started) < self._config.transfer_told_us:
            return
        transfer.told = now
        progress = transfer.present
        self._out.emit(
            TransferProgressed(
                transfer.partition,
                transfer.source,
                progress.keys,
                progress.size,
                progress.total,
                transfer.rate(now),
                transfer.eta_us(now),
            )
        )

    def _done(self, transfer: PartitionTransfer) -> None:
        self._forget(transfer.partition)
        if transfer.only_drainers:
            return
        self._weigh(transfer)
        self.filling.discard(transfer.partition)
        self.source.complete.add(transfer.partition)
        self._out.emit(PartitionFilled(transfer.partition, len(self.filling)))
        self._out.set_timer(("remember",), self._out.now + self._config.transfer_retry_us)

    def _weigh(self, transfer: PartitionTransfer) -> None:
        """Whether what was merged proves that nothing is lacking."""
        if len(transfer.merged) >= self._choice.needed():
            self.unproven.discard(transfer.partition)
        elif self._choice.new_disks(transfer.partition) >= self._config.write_quorum:
            self.unproven.add(transfer.partition)

    def peer_lost(self, name: NodeId) -> None:
        """The link to a source broke: ask again a little later, by then perhaps another."""
        for transfer in list(self._transfers.values()):
            if transfer.source == name and transfer.number:
                self._stall(transfer, f"the link to {name} broke")
                transfer.retry_at = self._out.now + self._config.transfer_retry_us
        self.pump()


def _progress_name(partition: int) -> str:
    return f"filling/{partition}"
