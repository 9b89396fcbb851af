"""Tests holds on real nodes: the permission, the expiry, and what `status` reports."""

from __future__ import annotations

import json

import pytest

from tests.compat.support import TOKEN_FILE, masterless, started, tokens, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.real]

HOLD = {"command": "hold", "timers": ["anti-entropy", "hint-expiry", "removal"]}


@pytest.mark.parametrize("allows_faults", [True, False])
def test_hold_needs_the_option_and_the_permission_for_faults(allows_faults, tmp_path) -> None:
    command = ["node", "--name", "n1", "--data", tmp_path, "--token-file", TOKEN_FILE]
    command += ["--allow-faults"] if allows_faults else []
    headers = {scope: {"Authorization": f"Bearer {token}"} for scope, token in tokens().items()}
    with started(1, *command) as (node,):
        assert node.send("POST", "/command", HOLD, headers["write"])[0] == 403
        assert (
            node.send("POST", "/command", HOLD | {"timers": ["probe"]}, headers["hurt"])[0] == 400
        )
        status, _, _ = node.send("POST", "/command", HOLD, headers["hurt"])
        held = node.json("/snapshot", headers["read"])["payload"]["held_timers"]
    assert (status, held) == ((200, HOLD["timers"]) if allows_faults else (403, []))


def test_strict_status_names_a_hold_and_passes_until_the_hold_expires() -> None:
    with started(3, "up", 3, "--json", "--allow-faults") as nodes:
        masterless("status", nodes[0].http, "--wait", 60)
        for node in nodes:
            node.send("POST", "/command", HOLD)
        report = json.loads(masterless("status", nodes[0].http, "--strict", "--json"))
        assert "timers-held" in [each["word"] for each in report["notices"]]
        assert report["reasons"] == []
        wait_until(lambda: not nodes[0].json("/snapshot")["payload"]["held_timers"], 60)
