"""Decides what a server's version means for the verdict.

A minor release keeps its replies compatible, and an adapter reports any part of a reply that it
doesn't understand as a skipped check. A newer minor release therefore gets a normal verdict and a
notice. Another major release can change the meaning of a reply, so its verdict is "unverified".
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from cluster.values.observer.findings import Finding


def parse_major_minor(version: str) -> tuple[int, ...]:
    """Return the major and minor number of a version such as "6.0-alpha2", or () if it has none."""
    match = re.match(r"(\d{1,9})\.(\d{1,9})", version)
    return tuple(map(int, match.groups())) if match else ()


class Releases(NamedTuple):
    """The releases of a product that an adapter was written for, as (major, minor) pairs."""

    product: str
    oldest: tuple[int, int]
    newest: tuple[int, int]

    def supports(self, version: str) -> bool:
        """Return whether a version is one of the releases, or a later minor release."""
        series = parse_major_minor(version)
        return series >= self.oldest and series[0] <= self.newest[0]

    def check_untested(self, versions: Iterable[str]) -> Iterator[Finding]:
        """Yield a notice if any of the members' versions is a later minor release."""
        series = [parse_major_minor(version) for version in versions if self.supports(version)]
        if series and max(series) > self.newest:
            major, minor = max(series)
            impact = f"masterless is untested with {self.product} {major}.{minor}"
            yield Finding("version-untested", impact, alarm=False, subcode="newer-minor")
