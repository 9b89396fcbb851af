"""Nodes of a Redis cluster that run, and do not answer some or all of their clients: who that is, and why."""

from __future__ import annotations

import pytest

from cluster.membership.members import Address
from tests.tui.engines.redis.recorded import Recorded
from tui.engines.redis import adapter as redis
from tui.scene import Scene
from tui.screens import home


def shown(cluster: Recorded, width: int = 100) -> str:
    return "\n".join(home.paint(Scene(cluster.view, cluster.at), width, 30).lines())


@pytest.mark.parametrize("seeds", [(27501,), (27501, 27503)])
async def test_a_master_that_announces_a_port_where_nobody_listens_is_out_of_reach_for_all(
    seeds: tuple[int, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also where we reach it, as it was named by its own port."""
    monkeypatch.setattr(redis, "LATE_S", 0)  # of the machine's clock
    cluster = Recorded(monkeypatch, "announced_port_closed", *seeds)

    async def refuses(place: Address) -> bool:
        return place not in cluster.answers

    monkeypatch.setattr(redis, "_refuses", refuses)
    told = await cluster.look(3)
    said = "Slots 10923-16383 get no answer: r27599 announces a wrong address"
    assert told.verdict.startswith(f"{said}; see cluster-announce-port.")
    assert told.reasons[0].word == "queries-refused"
    assert said in shown(cluster)
    assert "not noticed" not in shown(cluster)


@pytest.mark.parametrize(
    ("order", "said"),
    [
        ("SCRIPT KILL", "is busy with a script (SCRIPT KILL)"),
        ("FUNCTION KILL", "is busy with a function (FUNCTION KILL)"),
    ],
)
async def test_a_busy_master_is_said_to_be_that_at_once_and_for_as_long_as_it_lasts(
    order: str, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    why = f"BUSY Redis is busy running a script. You can only call {order} or SHUTDOWN NOSAVE."
    cluster.failing[7803] = ConnectionError(why)
    for seconds in (0.1, 40):
        told = await cluster.look(seconds)
        assert told.verdict.startswith(f"Slots 10923-16383 get no answer: r7803 {said}.")
        assert said in shown(cluster, 80).splitlines()[1]
        assert "not noticed" not in shown(cluster)


async def test_a_busy_master_that_the_others_hold_dead_is_not_to_be_started(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """While a script has run for less than five seconds it answers nobody, other nodes included."""
    cluster = Recorded(monkeypatch, "filled")
    cluster.failing[7803] = ConnectionError("BUSY Redis is busy running a script. SCRIPT KILL")
    for answers in cluster.answers.values():
        nodes = [line.replace(" slave ", " slave,nofailover ") for line in answers.nodes]
        answers.nodes = [
            line.replace(" master ", " master,fail ") if ":7803@" in line else line
            for line in nodes
        ]
        answers.info["cluster_state"] = "fail"
    told = await cluster.look(1)
    said = (
        "Every query is refused (CLUSTERDOWN): r7803 is busy with a script; SCRIPT KILL at r7803."
    )
    assert told.verdict.startswith(said)
    assert "start r7803" not in f"{told.reasons}{shown(cluster)}"
    assert "Clients go on when the script ends" in shown(cluster)


@pytest.mark.parametrize(
    ("given", "error", "said"),
    [
        (
            "",
            "Authentication required.",
            "Clients without a password are refused at r7803: it wants one, the others do not.",
        ),
        (
            ":old@",
            "WRONGPASS invalid username-password pair",
            "Clients with this password are refused at r7803: the others take it.",
        ),
        ("watcher:old@", "WRONGPASS invalid username-password pair", "6 nodes"),
    ],
)
async def test_nodes_of_one_cluster_that_want_different_passwords_are_an_alarm(
    given: str, error: str, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Not where we log in as somebody: clients may be somebody else."""
    cluster = Recorded(monkeypatch, "filled")
    cluster.adapter = redis.open_engine("redis", f"{given}127.0.0.1:7801", None)
    cluster.failing[7803] = ConnectionError(error)
    told = await cluster.look(2)
    if given.startswith("watcher"):
        assert told.fine
        return
    assert told.verdict.startswith(said)
    assert told.reasons[0].word == "queries-refused"
    assert "but r7803 does not answer us; the others hold it alive" in shown(cluster)


@pytest.mark.parametrize("named", [(27501,), (27501, 27505)])
async def test_a_replica_that_was_taken_out_of_the_cluster_has_left_and_is_no_trouble(
    named: tuple[int, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """`redis-cli --cluster del-node` lets it run: alone, and known to nobody. A dashboard names all nodes."""
    cluster = Recorded(monkeypatch, "replica_deleted", *named)
    deleted = cluster.answers["127.0.0.1:27505"]
    master = next(k.split()[0] for k in cluster.answers["127.0.0.1:27501"].nodes if "myself" in k)
    before = {place: list(answers.nodes) for place, answers in cluster.answers.items()}
    (alone,) = deleted.nodes
    replica = alone.replace("master -", f"slave {master}")
    for answers in cluster.answers.values():
        answers.nodes.append(replica.replace("myself,", ""))
    deleted.nodes = [*cluster.answers["127.0.0.1:27501"].nodes[:-1], replica]
    deleted.nodes = [line.replace("myself,master", "master") for line in deleted.nodes]
    deleted.info["master_link_status"] = "up"
    assert (await cluster.look(1)).verdict == "6 nodes agree. Every key has 2 of 2 owners."
    for place, nodes in before.items():
        cluster.answers[place].nodes = nodes
    told = await cluster.look(1)
    assert told.fine
    assert told.verdict.startswith("r27505 has left, 5 nodes agree.")
    assert "split" not in shown(cluster)


async def test_who_was_named_and_is_in_no_cluster_is_told_so(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    told = await Recorded(monkeypatch, "replica_deleted", 27501, 27505).look(1)
    assert told.verdict.startswith("127.0.0.1:27505 is in no cluster: the others do not know it;")
    assert told.reasons[0].word == "member-away"


async def test_masters_whose_clients_may_run_nothing_are_an_alarm(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One client that lacks rights is none, nor somebody who watches with few."""
    cluster = Recorded(monkeypatch, "filled")
    info = cluster.answers["127.0.0.1:7803"].info

    async def count(answered: int, denied: int, watcher: int = 0) -> str:
        info["cmdstat_get"] = (
            f"calls={answered},usec=1,rejected_calls={denied + 700},failed_calls=0"
        )
        info["cmdstat_config|get"] = f"calls=0,usec=0,rejected_calls={watcher},failed_calls=0"
        info["errorstat_MOVED"] = "count=700"
        info["errorstat_NOPERM"] = f"count={denied + watcher}"
        return (await cluster.look(0.1)).verdict

    assert "NOPERM" not in await count(50, 40)
    assert "NOPERM" not in await count(50, 40, watcher=99)
    assert "NOPERM" not in await count(51, 80, watcher=99), "others are answered"
    said = (
        "Every query for slots 10923-16383 is refused (NOPERM): clients may not run their commands"
    )
    assert (await count(51, 95, watcher=99)).startswith(said)
    assert (await cluster.look(5)).reasons[0].word == "queries-refused"
    await count(60, 95, watcher=99)
    assert (await cluster.look(1)).fine
