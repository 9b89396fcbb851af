"""The rules by which handshakes become facts. `tests/system/real/test_certificates.py` has real handshakes."""

from __future__ import annotations

import ssl
from contextlib import suppress

import pytest

from cluster.client.network.connection_log import log_handshake
from cluster.client.network.hostnames import (
    NAMES_MAX,
    learn_hostname,
    names_to_verify,
    private_hostnames,
)
from cluster.client.network.tls import CERTIFICATE_HAS_EXPIRED
from cluster.observe.sources.node_certificates import CertificateWatcher, WatchedNode
from tests.cluster.protocol.membership.lone_node import member_record

OWN, GIVEN = "10.0.0.2:7500", "balancer:7500"
EXPIRED = ssl.SSLCertVerificationError()
EXPIRED.verify_code = CERTIFICATE_HAS_EXPIRED


async def failures_after(*rounds: dict, connected: str | None) -> list[str]:
    """Return the reported failures. A round has the error, or None, of each address that accepts."""
    facts = []

    async def request(address: str) -> None:
        if address in results:
            with suppress(OSError), log_handshake("n2"):
                if results[address] is not None:
                    raise results[address]

    node = WatchedNode(member_record("n2"), OWN, connected)
    watcher = CertificateWatcher(lambda: [node], request, facts.append)
    results = {}
    for each in rounds:
        results = each
        await watcher.check_all()
    return [each.failure for fact in facts[-1:] for each in fact.certificates]


@pytest.mark.parametrize("error", [TimeoutError(), ConnectionResetError(), ssl.SSLEOFError()])
async def test_unfinished_handshake_counts_only_for_a_node_without_a_stream(error) -> None:
    assert await failures_after({OWN: error}, connected=None) == ["unfinished"]
    assert await failures_after({OWN: None}, {OWN: error}, connected=OWN) == [""]
    assert await failures_after({OWN: EXPIRED}, {OWN: error}, connected=OWN) == ["expired"]


async def test_failure_ends_when_an_unread_node_stops_accepting_connections() -> None:
    assert await failures_after({OWN: EXPIRED}, {}, connected=None) == []


async def test_address_of_the_user_decides_only_if_the_own_address_fails() -> None:
    assert await failures_after({OWN: None, GIVEN: EXPIRED}, connected=GIVEN) == [""]
    assert await failures_after({GIVEN: EXPIRED}, connected=GIVEN) == ["expired"]
    assert await failures_after({OWN: ssl.SSLError(), GIVEN: None}, connected=GIVEN) == [""]


def test_address_keeps_its_ip_and_only_its_latest_hostnames() -> None:
    with private_hostnames():
        for number in range(10):
            learn_hostname("[fd00::2]:7500", f"n{number}")
        names = names_to_verify("fd00::2", 7500)
        assert (names[0], names[-1], len(names)) == ("fd00::2", "n9", NAMES_MAX)
        assert names_to_verify("fd00::2", 7501) == ("fd00::2",)
