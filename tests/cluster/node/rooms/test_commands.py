"""What `status` and `room` report about rooms that are blocked, moving or diverged."""

from __future__ import annotations

import pytest

from cluster.node.rooms.json_room import JsonBehaviour
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.values.voters import StrictQuorum
from tests.cluster.node.rooms.orders import Orders
from tests.system.procedures.shutdowns import Shutdown
from tests.system.procedures.simulated import run_with_json

pytestmark = pytest.mark.usefixtures("restore_behaviours")


@pytest.fixture
def cluster() -> Shutdown:
    BEHAVIOURS["orders"] = JsonBehaviour(Orders())
    cluster = Shutdown(size=4, profile="local")
    assert room(cluster, "n1", "open", "--behaviour", "orders")[0] == 0
    return cluster


def room(cluster: Shutdown, node: str, *words: str):
    return run_with_json(cluster.world, "room", cluster.address(node), "shop", *words)


def owners(cluster: Shutdown) -> tuple[str, ...]:
    node = cluster.world.host("n1").node
    return node.placement.ring.owners[node.rooms.homes.partition_of_room("shop")]


@pytest.mark.slow
def test_without_reports_the_rooms_that_would_lack_a_majority(cluster):
    first, second, _ = owners(cluster)
    (outsider,) = set(cluster.names) - set(owners(cluster))
    for other, is_blocked in ((second, True), (outsider, False)):
        failures = cluster.report("--without", f"{first},{other}")[1]["without"]["failures"]
        assert any("`merge`" in each["text"] for each in failures) == is_blocked


@pytest.mark.slow
def test_a_rolling_restart_waits_for_moving_rooms(cluster):
    home = owners(cluster)[0]
    cluster.sleep(2)
    assert not reason_to_delay_restart(*cluster.view())
    rooms = cluster.world.host(home).node.rooms
    rooms.handoffs.enqueue(rooms.running_processes["shop"])
    assert reason_to_delay_restart(*cluster.view()) == "1 room is still moving."


@pytest.mark.slow
def test_the_advice_of_status_resolves_a_diverged_room(cluster, monkeypatch, capsys):
    first, second, third = owners(cluster)
    with monkeypatch.context() as patch:
        patch.setattr(StrictQuorum, "is_met_by", lambda *_: True)
        for name in (first, second):
            for other in set(cluster.names) - {first, second}:
                cluster.world.network.cut(name, other, both=True)
        cluster.sleep(8)
        for name in (first, third):
            assert room(cluster, name, "call", f'{{"add": "{name}\\u202e"}}')[0] == 0
    cluster.world.network.heal()
    cluster.sleep(15)
    exit_status, report = cluster.report()
    assert (exit_status, report["reasons"][0]["subcode"]) == (1, "room-diverged")
    capsys.readouterr()
    cluster.command("room", cluster.address("n1"), "shop", "states")
    _, *rows = capsys.readouterr().out.splitlines()
    (state_id,) = (row.split()[0] for row in rows if f"{third}\\u202e" in row)
    assert room(cluster, "n1", "resolve", state_id)[0] == 0
    assert room(cluster, "n1", "call", "{}")[1]["reply"] == [f"{third}\u202e"]
