"""The record of acknowledged quiz answers, and the result of reading them back."""

from __future__ import annotations

from random import Random

from msgspec import Struct


class LostWriteReport(Struct, frozen=True):
    """The result of reading back acknowledged answers."""

    checked: int
    """Number of acknowledged answers that were checked."""
    missing: tuple[str, ...]
    """Keys whose quorum read succeeded but didn't return the acknowledged value."""
    unanswered: tuple[str, ...]
    """Keys that could not be read from any node within the audit's retry limit."""

    @property
    def unreadable_keys(self) -> tuple[str, ...]:
        """All keys that are missing or could not be read."""
        return self.missing + self.unanswered

    def __str__(self) -> str:
        if not self.unreadable_keys:
            return f"all {self.checked} acknowledged answers that were checked are readable"
        examples = ", ".join(self.unreadable_keys[:5])
        more = f" and {len(self.unreadable_keys) - 5} more" if len(self.unreadable_keys) > 5 else ""
        return f"{len(self.unreadable_keys)} of {self.checked} answers are unreadable: {examples}{more}"


class AckedWriteLedger:
    """The values that a read of each key may correctly return.

    These are the latest acknowledged value and the values of writes with an unknown outcome.
    Entries are never removed, because the number of keys is bounded.
    """

    def __init__(self) -> None:
        self._acknowledged: dict[str, bytes] = {}
        self._keys: list[str] = []
        self._possible: dict[str, frozenset[bytes]] = {}

    def __len__(self) -> int:
        return len(self._acknowledged)

    def __contains__(self, key: str) -> bool:
        return key in self._acknowledged

    def keys(self) -> list[str]:
        """Return all keys that have an acknowledged answer, oldest first."""
        return list(self._keys)

    def random_key(self, random: Random) -> str:
        return self._keys[random.randrange(len(self._keys))]

    def record_attempt(self, key: str, value: bytes) -> None:
        """Record that a write was sent, so that a read may return its value."""
        self._possible[key] = self._possible.get(key, frozenset()) | {value}

    def record_acknowledged(self, key: str, value: bytes) -> None:
        """Record that a write was acknowledged and replaces the previous value."""
        if key not in self._acknowledged:
            self._keys.append(key)
        self._acknowledged[key] = value
        self._discard_possible_value(key, value)

    def record_rejected(self, key: str, value: bytes) -> None:
        """Record that a write was definitely not applied."""
        self._discard_possible_value(key, value)

    def valid_read_values(self, key: str) -> frozenset[bytes]:
        """Return the acceptable values for a key. A correct read returns at least one of them."""
        value = self._acknowledged.get(key)
        possible = self._possible.get(key, frozenset())
        return possible if value is None else possible | {value}

    def _discard_possible_value(self, key: str, value: bytes) -> None:
        remaining = self._possible.get(key, frozenset()) - {value}
        if remaining:
            self._possible[key] = remaining
        else:
            self._possible.pop(key, None)
