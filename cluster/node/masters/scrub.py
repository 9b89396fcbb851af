"""The background check of a node's records in the architectures whose followers copy a master.

A follower serves no reads, so it would notice a corrupt record only at the next election, when the
intact copies might be unavailable. The scrubber therefore reads all records once per
`rebuild_period_us`, one page at a time. Reading is enough, because the storage layer verifies each
checksum and reports `CorruptionFound`. The rebuild of the Merkle trees has the same effect in the
architectures that merge replicas.
"""

from __future__ import annotations

from cluster.protocol.effects import Records
from cluster.protocol.outbox import Outbox


class Scrubber:
    """Reads all of a node's records periodically."""

    def __init__(self, out: Outbox, records: Records) -> None:
        self._out = out
        self._config = out.config.repair
        self._records = records
        self._partition = 0
        self._after = b""

    def schedule_pass(self) -> None:
        """Schedule the next pass over all records."""
        self._partition, self._after = 0, b""
        self._out.set_timer(("scrub",), self._out.now + self._config.rebuild_period_us)

    def read_next_page(self) -> None:
        while self._partition < self._out.config.ring.partitions:
            rows = self._records.scan(self._partition, self._after, self._config.page_bytes)
            if rows:
                self._after = rows[-1][0]
                self._out.set_timer(("scrub",), self._out.now + self._config.build_pause_us)
                return
            self._partition += 1
            self._after = b""
        self.schedule_pass()
