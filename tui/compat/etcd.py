"""Old functions and constants of the etcd adapter."""

from __future__ import annotations

from typing import Final

from cluster.values.members import Address
from masterless_addons.systems.etcd.client import TERMS
from masterless_addons.systems.http import classify_http_error

RISKS: Final = ("copies-missing", "no-spare", "links-missing")
"""Codes of the findings that don't affect clients yet."""


def connection_error_message(at: Address, error: Exception, *, tls: bool) -> str:
    """Return a message for the user that explains a failed request to an etcd member."""
    return classify_http_error(at, error, TERMS._replace(tls=tls)).detail
