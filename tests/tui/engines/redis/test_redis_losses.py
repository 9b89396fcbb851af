"""Keys of Redis that are lost, or about to be, as the nodes of clusters answered."""

from __future__ import annotations

import re

import pytest

from tests.tui.engines.redis.recorded import Recorded
from tui.scene import Scene
from tui.screens import home


async def test_a_master_that_came_back_empty_has_lost_its_keys(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    assert (await cluster.look(2)).fine
    cluster.play("emptied")
    told = await cluster.look(2)
    assert told.reasons[0].word == "data-lost"
    assert told.verdict.startswith("5,000 keys are lost")
    assert "r7803 restarted with 0 keys, it had 5,000 before" in told.verdict
    cluster.play("filled")  # somebody brought them back
    assert (await cluster.look(2)).fine


@pytest.mark.parametrize(
    ("case", "said"),
    [
        (
            "restarted_just_now",
            "Slots 0-5460 hold no keys: CLUSTER FAILOVER TAKEOVER at r7305, which still has 1,005",
        ),
        ("restarted_empty", "Slots 10923-16383 hold 3 keys"),
    ],
)
async def test_a_master_that_began_without_its_data_is_an_alarm_for_who_comes_later(
    case: str, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, case)
    told = await cluster.look()
    assert re.sub(r" \([\d.]+ s\)", "", told.verdict).startswith(said)
    assert told.reasons[0].word == "data-lost"
    shown = "".join(home.paint(Scene(cluster.view, cluster.at), 120, 36).lines())
    assert "No: slots " in shown


@pytest.mark.parametrize("ranges", ["0-5460", "0-99 200-299 400-5460"])
async def test_what_saves_the_keys_of_an_empty_master_is_in_the_shortest_line(
    ranges: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "restarted_just_now")
    for answers in cluster.answers.values():
        nodes = [re.sub(r" 0-5460$", f" {ranges}", line) for line in answers.nodes]
        if " " in ranges:
            nodes = [line.replace(" 5461-10922", " 100-199 300-399 5461-10922") for line in nodes]
        answers.nodes = nodes
    await cluster.look()
    for width in (120, 80):
        shown = home.paint(Scene(cluster.view, cluster.at), width, 24).lines()[1]
        assert "hold no keys: CLUSTER FAILOVER TAKEOVER at r7305" in shown


async def test_a_master_that_began_with_an_old_file_is_told_while_its_replica_has_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "restarted_just_now")
    master = cluster.answers["127.0.0.1:7301"].info
    master.update(db0="keys=582,expires=0,avg_ttl=0", rdb_last_load_keys_loaded="582")
    told = await cluster.look()
    said = "r7301 restarted without 423 keys: CLUSTER FAILOVER TAKEOVER at r7305"
    assert told.verdict.startswith(said)
    assert told.reasons[0].word == "data-lost"
    cluster.answers["127.0.0.1:7305"].info["master_link_status"] = "up"  # it has copied its master
    assert "423 keys" not in (await cluster.look(3)).verdict


async def test_who_saw_a_master_restart_empty_hears_of_the_replica_that_has_its_keys(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look(2)
    kept = cluster.answers["127.0.0.1:7806"]
    cluster.play("emptied")
    cluster.answers["127.0.0.1:7806"] = kept
    told = await cluster.look()
    assert told.reasons[0].word == "data-lost"
    said = "r7803 restarted without 5,000 keys: CLUSTER FAILOVER TAKEOVER at r7806"
    assert told.verdict.startswith(f"{said}, which still has 4,593")
    assert said in home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]
    cluster.play("emptied")  # it has copied its master
    assert (await cluster.look()).verdict.startswith("5,000 keys are lost")


async def test_masters_that_all_restart_empty_are_one_trouble_with_the_sum_of_their_keys(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "all_filled")
    assert (await cluster.look(2)).fine
    cluster.play("all_restarted")
    told = await cluster.look()
    savable = "3,000 keys are about to be lost: TAKEOVER at r23104, r23105 and r23106"
    assert told.verdict.startswith(savable)
    assert told.reasons[0].nodes == ["r23101", "r23102", "r23103"]
    shown = home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()
    assert savable in shown[1]
    assert "In seconds the replicas drop these keys." in "".join(shown)
    cluster.play("all_emptied")
    told = await cluster.look(2)
    gone = "3,000 keys are lost: r23101, r23102 and r23103 restarted with 0 keys"
    assert gone in re.sub(r" \([\d.]+ s\)", "", told.verdict)
    assert gone in home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]
    for port in (23101, 23104):
        cluster.answers[f"127.0.0.1:{port}"].info["db0"] = "keys=1005,expires=0"  # brought back
    assert (await cluster.look(2)).verdict.startswith("1,995 keys are lost")


async def test_who_comes_when_all_masters_restarted_empty_hears_it_from_their_replicas(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    told = await Recorded(monkeypatch, "all_restarted").look()
    assert "3,000 keys are about to be lost" in told.verdict
    cluster = Recorded(monkeypatch, "all_emptied")
    told = await cluster.look()
    assert told.verdict.startswith("Slots 0-16383 hold no keys for ")
    said = "restarted without data, replicas had copied 77 kB from there before"
    assert said in told.reasons[0].text
    assert told.reasons[0].word == "data-lost"
    assert "No: slots 0-16383 hold no keys" in "".join(
        home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()
    )


@pytest.mark.parametrize(("kept", "lost"), [(506, 499), (980, 0)])
async def test_a_replica_that_takes_over_without_keys_of_its_master_has_lost_them(
    kept: int, lost: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "all_filled", 23102)
    heir = cluster.answers["127.0.0.1:23104"].info
    heir["db0"] = f"keys={kept},expires=0"
    await cluster.look(2)
    del cluster.answers["127.0.0.1:23101"]
    for answers in cluster.answers.values():
        nodes = "\n".join(answers.nodes)
        nodes = re.sub(r"(:23101@\d+) master (.*) 0-5460", r"\1 master,fail \2", nodes)
        nodes = re.sub(r"(:23104@\d+ \S*)slave \S+ (.*)", r"\1master - \2 0-5460", nodes)
        answers.nodes = nodes.splitlines()
    told = await cluster.look(3)
    words = [reason.word for reason in told.reasons]
    assert "copies-missing" in words
    assert ("data-lost" in words) == bool(lost)
    if lost:
        said = "499 keys are lost: r23104 took over with 506 keys, r23101 had 1,005"
        copy = "copy r23101's files before you start it"
        assert told.reasons[0].text == f"{said}; {copy}"
        shown = home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]
        assert shown.strip() == f"499 keys are lost: {copy}"
    heir["db0"] = "keys=1005,expires=0"
    assert "data-lost" not in [reason.word for reason in (await cluster.look(1)).reasons]


@pytest.mark.parametrize("ahead", [40_000, 0])
async def test_who_comes_after_a_replica_took_over_behind_its_master_hears_where_its_writes_are(
    ahead: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "all_filled", 23102)
    del cluster.answers["127.0.0.1:23101"]
    old = next(
        line.split()[0] for line in cluster.answers["127.0.0.1:23102"].nodes if ":23101@" in line
    )
    for answers in cluster.answers.values():
        nodes = "\n".join(answers.nodes)
        nodes = re.sub(r"(:23101@\d+) master (.*) 0-5460", r"\1 master,fail \2", nodes)
        nodes = re.sub(
            r"(:23104@\d+ \S*)slave \S+ \d+ (\d+|NOW\S*) \d+ (.*)",
            r"\1master - 0 \2 9 \3 0-5460",
            nodes,
        )
        answers.nodes = nodes.splitlines()
    cluster.answers["127.0.0.1:23104"].info["second_repl_offset"] = "30001"
    node = ["id", old, "replication-offset", 30_000 + ahead, "health", "fail"]
    cluster.shards = [["slots", [], "nodes", [node]]]
    told = await cluster.look()
    words = [reason.word for reason in told.reasons]
    assert ("data-lost" in words) == bool(ahead)
    if ahead:
        said = "Writes are lost: r23104 took over 40 kB behind r23101; copy r23101's files before"
        assert told.verdict.startswith(said)
        shown = home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]
        assert "copy r23101's files before you start it" in shown
        heir = next(
            n.split()[0] for n in cluster.answers["127.0.0.1:23102"].nodes if ":23104@" in n
        )
        for answers in cluster.answers.values():
            answers.nodes = [n.replace("master,fail -", f"slave {heir}") for n in answers.nodes]
        reasons = (await cluster.look(1)).reasons
        lost = [reason.text for reason in reasons if reason.word == "data-lost"]
        assert lost == ["Writes are lost: r23104 took over 40 kB behind r23101"], "it is back"


@pytest.mark.parametrize(
    ("sent", "lost"),
    [((69_301, 67_877), "36 kB"), ((32_000, 67_877), "17 kB"), ((50_863, 50_229), "")],
)
async def test_writes_that_two_replicas_lack_are_told_though_nobody_tells_whose_heir_each_is(
    sent: tuple[int, int], lost: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "two_took_over_behind")
    nodes = [line.split() for line in cluster.answers["127.0.0.1:25101"].nodes]
    ids = [words[0] for port in (25102, 25103) for words in nodes if f":{port}@" in words[1]]
    cluster.shards = [
        ["slots", [], "nodes", [["id", old, "replication-offset", offset, "health", "fail"]]]
        for old, offset in zip(ids, sent, strict=True)
    ]
    told = await cluster.look()
    if not lost:
        assert {reason.word for reason in told.reasons} == {"copies-missing", "member-away"}
        said = "r25102 and r25103 are dead, r25104 and r25105 lead what they led"
        assert said in told.reasons[0].text
        return
    assert told.verdict.startswith(
        "Writes are lost: copy r25102 and r25103's files before you start them."
    )
    assert told.reasons[0].text.startswith(
        f"Writes are lost: r25104 and r25105 took over {lost} behind r25102 and r25103; copy"
    )


@pytest.mark.parametrize(
    ("kept", "made", "lost"), [(1005, False, True), (3, False, False), (1005, True, False)]
)
async def test_masters_that_all_restarted_and_of_which_one_has_its_keys_have_lost_theirs(
    kept: int, made: bool, lost: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A few keys may all be of one master, and a cluster that was made just now is being filled."""
    cluster = Recorded(monkeypatch, "all_emptied")
    for port in (23101, 23104):
        info = cluster.answers[f"127.0.0.1:{port}"].info
        info |= {"db0": f"keys={kept},expires=0", "rdb_last_load_keys_loaded": str(kept)}
    for answers in cluster.answers.values():
        answers.info |= {"total_net_repl_input_bytes": "0", "uptime_in_seconds": "9"}
        if made:
            answers.info["cmdstat_cluster|addslots"] = "calls=1"
    told = await cluster.look(2)
    said = "r23102 and r23103 restarted without data, other masters have about 1,000 each"
    assert (said in str(told.reasons)) == lost
    assert told.fine != lost
    cluster.answers["127.0.0.1:23102"].info["db0"] = "keys=22,expires=0"  # written since
    cluster.answers["127.0.0.1:23105"].info["db0"] = "keys=22,expires=0"
    assert (await cluster.look(2)).fine != lost


@pytest.mark.parametrize(
    ("base", "log", "lost"), [("0", "51", True), ("89", "140", False), ("0", "16661", False)]
)
async def test_a_master_that_read_its_append_only_file_has_lost_no_keys(
    base: str, log: str, lost: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With `aof-use-rdb-preamble no` an empty file has no bytes: then only its growth tells."""
    cluster = Recorded(monkeypatch, "lost_appendonlydir")
    info = cluster.answers["127.0.0.1:29102"].info
    info |= {"aof_base_size": base, "aof_current_size": log}
    assert (await cluster.look(2)).fine != lost
    for answers in cluster.answers.values():
        del answers.info["rdb_last_load_keys_loaded"]  # before Redis 7
    assert (await cluster.look(2)).fine != lost


async def test_who_saw_a_master_ignore_its_snapshot_is_told_to_copy_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "unread_dump")
    info = cluster.answers["127.0.0.1:29242"].info
    info |= {"run_id": "before", "db0": "keys=1003,expires=0", "aof_enabled": "0"}
    assert (await cluster.look(2)).fine
    cluster.play("unread_dump")
    told = await cluster.look(2)
    assert told.verdict.startswith("998 keys are lost")
    assert "it had 1,003 before; copy its dump.rdb before it saves" in told.reasons[0].text
    cluster.answers["127.0.0.1:29242"].info["rdb_saves"] = "1"
    assert "dump.rdb" not in (await cluster.look(2)).reasons[0].text


async def test_a_cluster_that_never_held_a_key_has_lost_none(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "all_emptied")
    for answers in cluster.answers.values():
        answers.info["total_net_repl_input_bytes"] = "1064"  # masters that restarted three times
        answers.info["cmdstat_cluster|nodes"] = "calls=1"
    told = await cluster.look(2)
    assert told.fine
    assert "No master holds a key: all restarted without data" in told.verdict
    for answers in cluster.answers.values():
        answers.info["cmdstat_cluster|addslots"] = "calls=1"  # it was made just now
    assert "No master" not in (await cluster.look(2)).verdict


async def test_a_master_that_restarts_again_had_what_it_had_at_first(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look(2)
    cluster.play("emptied")
    master = cluster.answers["127.0.0.1:7803"].info
    master["db0"] = "keys=40,expires=0"
    await cluster.look(2)
    del master["db0"]
    master["run_id"] = "another"
    assert "5,000 keys are lost" in (await cluster.look(2)).verdict


@pytest.mark.parametrize(
    ("port", "fields"),
    [
        (7303, {"rdb_last_load_keys_loaded": "3"}),  # few keys, and all of them from its disk
        (7303, {"uptime_in_seconds": "90000"}),  # clients deleted them
        (7303, {"db0": "keys=900,expires=0"}),  # written again since
    ],
)
async def test_a_master_with_few_keys_has_not_always_lost_them(
    port: int, fields: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "restarted_empty")
    cluster.answers[f"127.0.0.1:{port}"].info |= fields
    assert (await cluster.look(2)).reasons == []


async def test_lost_keys_are_told_after_the_first_new_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    await cluster.look(2)
    cluster.play("emptied")
    await cluster.look(2)
    cluster.answers["127.0.0.1:7803"].info["db0"] = "keys=40,expires=0"
    told = await cluster.look(60)
    assert told.verdict.startswith("5,000 keys are lost")
    shown = "".join(home.paint(Scene(cluster.view, cluster.at), 120, 36).lines())
    assert "No: 5,000 keys are lost" in shown
