"""Chooses the packets whose bodies are decoded.

Packets with the same operation and the same atoms have the same *shape*, which their headers
reveal. Every packet is counted under its shape. Under load, each shape is sampled separately, so a
flood of one message doesn't hide a rare message, such as the exit signal `:kill`.

Budgets apply to one counting interval, and their unit is the work for one small message.
"""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from typing import Final

from msgspec import Struct

from masterless.adapters.erlang.tap.operations import ENDINGS, Action

STEADY_MAX: Final = 600
"""The load above which the next interval is sampled from its start."""
BURST_MAX: Final = 1_000
"""The load up to which everything is decoded after a quiet interval."""
SAMPLES_MAX: Final = 1_000
"""The budget for samples. Exit signals and `DOWN` messages have a second one of this size."""
FIRST_PACKETS: Final = 20
"""Number of packets of each shape that are decoded before any is skipped."""
FIRST_PACKETS_WHEN_BEHIND: Final = 2
FIRST_ENDINGS: Final = 200


class Shape(Struct, eq=False, gc=False):
    """The totals of one shape on one stream in the current interval."""

    action: Action | None
    packets: int = 0
    bytes: int = 0
    next_sample: int = 0
    """The value of `packets` before which the sampler needn't be asked."""

    @property
    def is_ignored(self) -> bool:
        return self.action in (None, "monitor")

    @property
    def cost(self) -> int:
        """The estimated work for one packet. Only the start of a long body is decoded."""
        return 1 + min(self.bytes // max(self.packets, 1) // 256, 4)


class Sampler:
    def __init__(self) -> None:
        self.is_behind = False
        """Whether the machine is too slow even for the budgets."""
        self._unsampled_budget = BURST_MAX
        self._sample_budget = self._ending_budget = SAMPLES_MAX
        self._random = Random(0)

    def start_interval(self, previous: Iterable[Shape]) -> None:
        load = sum(shape.packets * shape.cost for shape in previous if not shape.is_ignored)
        self._unsampled_budget = BURST_MAX if load <= STEADY_MAX else 0
        self._sample_budget = self._ending_budget = SAMPLES_MAX

    def should_decode(self, shape: Shape, *, is_awaited: bool) -> bool:
        """Decide about the latest packet of a shape, and schedule the next decision."""
        is_ending = shape.action in ENDINGS
        is_dispensable = not is_awaited and shape.packets > (
            FIRST_PACKETS if is_ending else FIRST_PACKETS_WHEN_BEHIND
        )
        if shape.is_ignored or (self.is_behind and is_dispensable):
            shape.next_sample = 2 * shape.packets  # `RunCounter` learns only from these packets.
            return False
        if self._unsampled_budget > 0:
            self._unsampled_budget -= shape.cost
            return True
        is_frequent = shape.packets >= (FIRST_ENDINGS if is_ending else FIRST_PACKETS)
        if is_frequent and shape.packets >= shape.next_sample:
            # Random gaps can't fall into step with a sender that takes its receivers in turn.
            shape.next_sample = shape.packets + self._random.randint(1, shape.packets // 2)
        budget = self._ending_budget if is_ending else self._sample_budget
        # The last part of each budget is reserved for shapes that are still rare.
        if budget <= (SAMPLES_MAX // 4 if shape.packets > FIRST_PACKETS else 0):
            return False
        if is_ending:
            self._ending_budget -= shape.cost
        else:
            self._sample_budget -= shape.cost
        return True
