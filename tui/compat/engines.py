"""The entries of `ENGINES` in release 04459d9, and a helper for the adapters of old releases."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from pkgutil import resolve_name
from typing import Any, Self

from msgspec.structs import replace

from cluster.values.findings import Finding
from tui.engines import registry
from tui.engines.findings import CandidateFinding
from tui.engines.poll import EVERY_S
from tui.sources.polled import LogSink


class Engine(registry.Engine):
    """An entry of `ENGINES` in release 04459d9. It has a function that creates the adapter, where a
    current entry has the name of a module.
    """

    scheme: str = ""
    open: Any = None
    every_s: float = EVERY_S

    def __new__(
        cls,
        scheme: str,
        form: str,
        open: Callable[[str, LogSink], Any],  # noqa: A002
        every_s: float = EVERY_S,
    ) -> Self:
        entry = super().__new__(cls, __name__, form)
        entry.scheme, entry.open, entry.every_s = scheme, open, every_s
        return entry


class _PacedAdapter:
    """An adapter of release 04459d9, with the polling interval of its entry in `ENGINES`."""

    def __init__(self, adapter: object, every_s: float) -> None:
        self._adapter, self.every_s = adapter, every_s

    trouble = property(lambda self: self._adapter.trouble)
    look = property(lambda self: self._adapter.look)
    close = property(lambda self: self._adapter.close)


def open_engine(scheme: str, rest: str, hear: LogSink) -> _PacedAdapter:
    """Create the adapter for an `Engine`. This module is the `adapter` of every such entry."""
    entry: Any = registry.ENGINES[scheme]
    return _PacedAdapter(entry.open(rest, hear), entry.every_s)


# The fields of `Engine`, for the built-in entries of `ENGINES`.
scheme = property(lambda entry: next(k for k, each in registry.ENGINES.items() if each is entry))
opener = property(lambda entry: partial(resolve_name(f"{entry.adapter}:open_engine"), entry.scheme))
every_s = property(lambda entry: 0.1 if "redis" in (entry.scheme, entry.same_as) else EVERY_S)


def with_clients_served_flag(
    findings: tuple[Finding, ...],
    candidates: Iterable[CandidateFinding],
    risk_codes: Iterable[str] = ("copies-missing", "no-spare"),
) -> tuple[Finding, ...]:
    """Set `clients_served` on the first finding if the code of every alarm is in `risk_codes`. An
    adapter without a table of diagnoses marks its findings in this way.
    """
    codes = {finding.code for finding in findings if finding.alarm}
    codes |= {candidate.finding.code for candidate in candidates if candidate.finding.alarm}
    if not findings or not findings[0].alarm or not codes <= {*risk_codes}:
        return findings
    first, *rest = findings
    return replace(first, clients_served=True), *rest
