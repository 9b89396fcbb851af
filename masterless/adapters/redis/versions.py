"""Checks the products and versions that the nodes of a Redis cluster report in `INFO`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from cluster.observe.polling.checks import check_versions
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.replies import InfoFields
from masterless.adapters.versions import Releases, parse_major_minor

_PRODUCTS: Final = ("Valkey", "Dragonfly", "Kvrocks", "Garnet", "Redis")
"""The products with a version field. Redis is last, because the others also report a Redis version."""
_RELEASES: Final = (
    Releases("Redis", oldest=(6, 0), newest=(8, 8)),
    Releases("Valkey", oldest=(7, 0), newest=(9, 1)),
)


def product_and_version(info: InfoFields) -> tuple[str, str] | None:
    for product in _PRODUCTS:
        if version := info.get(f"{product.lower()}_version"):
            return product, version[:20]
    return None


def release_of(info: InfoFields) -> tuple[int, ...]:
    """Return a node's major and minor version, or an empty tuple if it isn't reported."""
    return parse_major_minor(info.get("valkey_version") or info.get("redis_version", ""))


def unknown_version_reason(info: InfoFields) -> str:
    """Return the reason why a server's version isn't supported, or an empty string if it is."""
    software = product_and_version(info)
    if software is None:
        return "the server reports no version"
    product, version = software
    if any(each.product == product and each.supports(version) for each in _RELEASES):
        return ""
    return f"{product} {version} is an unknown version"


def version_notices(infos: Mapping[NodeId, InfoFields]) -> Iterator[Finding]:
    """Yield notices if the nodes run different versions, or an untested one."""
    software: dict[NodeId, tuple[str, str]] = {}
    for name, info in infos.items():
        if reported := product_and_version(info):
            software[name] = reported
    for candidate in check_versions({name: " ".join(pair) for name, pair in software.items()}):
        yield candidate.finding
    for releases in _RELEASES:
        yield from releases.check_untested(
            version for product, version in software.values() if product == releases.product
        )
