"""The statuses that the HTTP reference documents for keys, in all five architectures."""

from __future__ import annotations

import pytest

from cluster.client.protocol import REPEAT_HEADER, WRITE_ID_HEADER
from cluster.client.results import CONTEXT_HEADER
from cluster.sim.options import ARCHITECTURES
from masterless import Simulation

ADD = b'{"add": 1}'
KEEP_SIBLINGS = ("masterless", "primary", "single")


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_keys_have_the_documented_statuses(architecture):
    simulation = Simulation(3, seed=1, architecture=architecture)
    simulation.client(retry_for=20).put("ready", "yes")
    for node in simulation.nodes:  # The master responds directly, and the other nodes relay.
        check_statuses(simulation.client(node), f"/kv/{node}", architecture)


def check_statuses(client, prefix, architecture):
    def send(method, key, body=b"", headers=None):
        return client.request(method, f"{prefix}/{key}", body, headers, accept=range(200, 600))

    def status(method, key, body=b"", headers=None):
        return send(method, key, body, headers).status

    def seen(key):
        return {CONTEXT_HEADER: send("GET", key).header(CONTEXT_HEADER)}

    def attempts(key, headers):
        first = {**headers, WRITE_ID_HEADER: "one"}
        return [status("PUT", key, b"once", h) for h in (first, {**first, REPEAT_HEADER: "1"})]

    assert status("GET", "plain") == 404
    assert status("PUT", "plain", b"a") == 201
    assert status("PUT", "plain", b"b", seen("plain")) == 200
    found = send("GET", "plain")
    assert found.status == 200
    assert status("GET", "plain", headers={"If-None-Match": found.header("ETag")}) == 304
    assert status("GET", "plain", headers={"If-Match": '"other"'}) == 412
    assert status("POST", "plain?type=counter", ADD) == 409
    assert attempts("plain", seen("plain")) == [200, 200]
    assert attempts("repeated", {}) == [201, 201]

    assert status("PUT", "plain", b"without a context") == 200
    assert status("GET", "plain") == (300 if architecture in KEEP_SIBLINGS else 200)
    assert status("DELETE", "plain", headers=seen("plain")) == 200
    assert status("GET", "plain") == 404
    assert status("PUT", "plain", b"again", seen("plain")) == 200
    assert status("DELETE", "missing") == 200

    assert [status("POST", "counter?type=counter", ADD) for _ in range(2)] == [201, 200]
    assert status("POST", "counter?type=set", b'{"add": ["a"]}') == 409
    assert status("POST", "counter?type=unknown", ADD) == 400
    assert status("PUT", "k" * 1_024) == 413

    conditional = [status("PUT", "seat", b"a", {"If-None-Match": "*"}) for _ in range(2)]
    assert conditional == ([201, 412] if architecture == "majority" else [501, 501])
    assert status("PUT", "quorum?w=1") == (201 if architecture == "masterless" else 400)
