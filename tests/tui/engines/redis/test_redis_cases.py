"""Clusters that are in trouble, as their nodes answered: the first clause, and whether it is an alarm."""

from __future__ import annotations

import re

import pytest
from redis.exceptions import BusyLoadingError

from tests.tui.engines.redis.recorded import Recorded, others_answer, read_case
from tui.cli.status_text import PlainLog
from tui.engines.redis import adapter as redis
from tui.scene import Scene
from tui.screens import home, recovery, ring
from tui.status.verdict import verdict

ALARMS = {
    "uncovered": (
        "queries-refused",
        "Every query is refused (CLUSTERDOWN): slot 13000 has no owner; CLUSTER MEET who had it if it runs, else",
    ),
    "threedead": (
        "queries-refused",
        "Every query is refused (CLUSTERDOWN, 9.1 s): r7802 is dead; start r7802 with data, else r7805.",
    ),
    "linkdown": (
        "copies-missing",
        "All is answered; slots 5461-10922 have one copy left: r7805 gets nothing from r7802.",
    ),
    "misconf": (
        "writes-refused",
        "Writes to slots 5461-16383 are refused: r7802 is full (OOM), r7803 cannot save",
    ),
    "disagree": (
        "owners-disagree",
        "Slot 300 cannot be read or written: r7801 sends clients to r7802, which sends them back.",
    ),
    "two_noaddr_masters": (
        "queries-refused",
        "Every query is refused (CLUSTERDOWN, 1",
    ),
    "no_slots": (
        "queries-refused",
        "Every query is refused (CLUSTERDOWN): this node knows no other; CLUSTER MEET its cluster, if it",
    ),
    "loading": (
        "queries-refused",
        "Slots 5461-10922 get no answer: r7602 is still loading its data",
    ),
    "three_owners": (
        "owners-disagree",
        "Slot 100 has 3 masters: r7601, r7602 and r7603 all take writes.",
    ),
    "minority_master": ("queries-refused", "r7501 refuses every query (CLUSTERDOWN)"),
    "empty_ip_of_failed": (
        "copies-missing",
        "All is answered; slots 8192-16383 have one copy left: 11111111 is dead, r7502 has no other",
    ),
    "forgotten": (
        "queries-refused",
        "r27121 refuses every query (CLUSTERDOWN): it does not know r27123; wait a minute, or CLUSTER MEET r27123 there.",
    ),
    "reset_master": (
        "queries-refused",
        "Slots 10923-16383 cannot be read or written: r27123 was reset, its keys are gone; TAKEOVER at r27126.",
    ),
    "restarted_unsaved": (
        "data-lost",
        "Slots 5461-10922 hold 16 keys for 20.9 s: r27142 restarted without data, other masters have",
    ),
    "lost_appendonlydir": (
        "data-lost",
        "Slots 5461-10922 hold 1 key for 16.9 s: r29102 restarted without data, other masters have about 1,000.",
    ),
    "unread_dump": (
        "data-lost",
        "Slots 5461-10922 hold 5 keys for 7.9 s: r29242 restarted without data; copy its dump.rdb before it saves.",
    ),
    "aux_fields": ("move-stuck", "Slot 7 is stuck between two masters"),
}
SPLIT_VIEWS = ("disagree", "forgotten", "minority_master", "reset_master", "three_owners")
WELL = {
    "flushed": "3 nodes agree. Every key has its one owner.",
    "moved_away": "3 nodes agree. Every key has its one owner.",
    "hostname": "3 nodes agree. Every key has its one owner.",
    "nat": "r8891 holds all 3 alive; r8892 and r8893 cannot be reached from here at the addresses",
    "stale_own_address": "3 nodes agree. Every key has its one owner.",
    "valkey_moving": "3 nodes agree. Slots move from r7803 to r7802.",
}


@pytest.mark.parametrize("case", ALARMS)
async def test_the_first_clause_is_what_clients_suffer(
    case: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    word, said = ALARMS[case]
    cluster = Recorded(monkeypatch, case)
    told = await cluster.look(4)
    assert told.verdict.startswith(said)
    assert not told.fine
    assert told.reasons[0].word == word
    assert told.agree == (case not in SPLIT_VIEWS)
    assert ("All is answered" in told.verdict) == (word == "copies-missing")
    shown = verdict(cluster.view, cluster.at)
    assert shown.tone == "bad"
    assert told.verdict.startswith(shown.text), "the dashboard says the same"
    lines: list[str] = []
    PlainLog(lines.append).show(cluster.view, cluster.at)
    assert lines[-1].endswith(f"  --  {told.verdict}")
    scene = Scene(cluster.view, cluster.at, source="redis://127.0.0.1:7801")
    for paint in (home.paint, ring.paint):
        for width, height in ((120, 36), (80, 24)):
            lines = paint(scene, width, height).lines()
            assert lines[1].strip() == shown.within(width - 2)
            assert "every copy is where it belongs" not in "".join(lines)
            assert "Nothing is due" not in "".join(lines)


@pytest.mark.parametrize("case", WELL)
async def test_what_only_looks_odd_is_no_alarm(case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, case)
    told = await cluster.look(4)
    assert told.verdict.startswith(WELL[case])
    assert (told.agree, told.fine, told.reasons) == (True, True, [])


async def test_valkey_is_called_valkey_everywhere(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "valkey_moving")
    told = await cluster.look()
    assert {node.says["zone"] for node in told.nodes} == {"eu-1a"}
    assert {node.profile for node in cluster.view.nodes.values()} == {"valkey 9.1.0"}
    scene = Scene(cluster.view, cluster.at, source="redis://127.0.0.1:7801")
    drawn = "\n".join(home.paint(scene, 120, 36).lines())
    assert "Valkey is polled" in drawn
    assert "Redis" not in drawn


FAILOVER = """\
[7001]
{a} 127.0.0.1:7001@17001 myself,master - 0 NOW 1 connected 0-5460
{b} 127.0.0.1:7002@17002 master,fail - NOW-{ago} NOW-{ago} 2 disconnected 5461-10922
{c} 127.0.0.1:7003@17003 master{third} - 0 NOW-{ago} 3 connected 10923-16383
{d} 127.0.0.1:7004@17004 slave{flags} {b} 0 NOW 2 connected
state fail
"""


@pytest.mark.parametrize(
    ("flags", "third", "ago", "said"),
    [
        ("", "", 6_000, "r7002 is dead, r7004 can take over slots 5461-10922."),
        (",nofailover", "", 6_000, "no replica can take over slots 5461-10922; start r7002."),
        (",fail", "", 6_000, "r7002 is dead; start r7002 with data, else r7004."),
        ("", "", 90_000, "no replica can take over slots 5461-10922; start r7002."),
        ("", ",fail", 6_000, "r7002 and r7003 are dead; start r7002 and r7003."),
    ],
)
async def test_whoever_can_take_over_is_named_or_else_whom_to_start(
    flags: str, third: str, ago: int, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = Recorded(monkeypatch, FAILOVER.format(**ids, flags=flags, third=third, ago=ago))
    others_answer(
        cluster, *([] if third else [7003]), *([] if "fail" in flags.split(",") else [7004])
    )
    told = await cluster.look()
    assert told.verdict.startswith("Every query is refused (CLUSTERDOWN")
    assert said in told.verdict
    assert cluster.unsettled == ("r7004 can take over" in said), "who looks once waits for it"
    await cluster.look(2)
    assert not cluster.unsettled


async def test_a_dead_master_whose_replica_may_not_lead_is_started_only_with_data(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    text = FAILOVER.format(**ids, flags=",nofailover", third="", ago=6_000)
    cluster = Recorded(monkeypatch, text)
    others_answer(cluster, 7003, 7004)
    cluster.answers["127.0.0.1:7004"].info["db0"] = "keys=900,expires=0"
    told = await cluster.look()
    assert "start r7002 with data or TAKEOVER at r7004" in told.verdict
    shown = home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]
    assert "start r7002 with data or TAKEOVER" in shown


@pytest.mark.parametrize(
    ("hanging", "said"),
    [
        (7004, "r7002 is dead; kill -CONT r7004 first, else its keys are lost."),
        (7002, "r7002 is paused or stuck; kill -CONT r7002."),
    ],
)
async def test_a_process_that_hangs_is_to_go_on_before_anybody_is_started(
    hanging: int, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The others hold a master and its replica dead; one of them takes connections."""
    ids = {letter: letter * 40 for letter in "abcd"}
    text = FAILOVER.format(**ids, flags=",fail", third="", ago=6_000)
    cluster = Recorded(monkeypatch, text)
    others_answer(cluster, 7003)
    cluster.failing[hanging] = TimeoutError()
    told = await cluster.look(2)
    assert said in told.verdict
    scene = Scene(cluster.view, cluster.at)
    for width, height in ((120, 36), (80, 24)):
        shown = home.paint(scene, width, height).lines()
        assert f"kill -CONT r{hanging}" in shown[1]
        assert "once r7002 is back" not in "".join(shown)
        assert f"Nothing until r{hanging} goes on" in "".join(shown)
        assert "r7002 to be started again" not in "".join(
            recovery.paint(scene, width, height).lines()
        )


UNEVEN = """\
[7001]
{a} 127.0.0.1:7001@17001 myself,master - 0 NOW 1 connected 0-8191
{b} 127.0.0.1:7002@17002 master - 0 NOW 2 connected 8192-16383
{c} 127.0.0.1:7003@17003 slave{flags} {a} 0 NOW 1 connected
{d} 127.0.0.1:7004@17004 slave {a} 0 NOW 1 connected
"""


async def test_a_master_misses_only_the_replicas_that_it_had(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = Recorded(monkeypatch, UNEVEN.format(**ids, flags=""))
    others_answer(cluster, 7002, 7003, 7004)
    told = await cluster.look()
    assert told.verdict == "4 nodes agree. Every key has its owner; r7002 has no replica."
    assert told.fine


async def test_a_master_that_refuses_us_leaves_its_slots_without_an_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    assert (await cluster.look(1)).fine
    del cluster.answers["127.0.0.1:7803"]
    told = await cluster.look()
    assert told.verdict.startswith(
        "Slots 10923-16383 get no answer: r7803 refuses connections, the others have not noticed yet."
    )
    assert not told.fine


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (BusyLoadingError("Redis is loading the dataset in memory"), "is still loading its data"),
        (TimeoutError(), "takes connections and does not answer"),
    ],
)
async def test_a_master_that_is_there_and_answers_nobody_is_an_alarm_at_first_sight(
    error: Exception, said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.failing[7803] = error
    told = await cluster.look(2)
    assert told.verdict.startswith("Slots 10923-16383 get no answer")
    assert said in told.verdict
    assert not told.fine


async def test_a_master_that_takes_no_more_clients_serves_those_that_it_has(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.failing[7803] = ConnectionError("max number of clients reached")
    told = await cluster.look(2)
    said = (
        "r7803 takes no more clients (maxclients): who is connected is served, new ones are refused"
    )
    assert re.sub(r" \([\d.]+ s\)", "", told.verdict).startswith(said)
    assert told.reasons[0].word == "queries-refused"
    assert "no answer" not in told.verdict


async def test_a_master_whose_own_table_lacks_slots_is_not_said_to_be_cut_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    master = cluster.answers["127.0.0.1:7802"]
    master.nodes = [line.replace(" 5461-10922", " 5461-5999 6003-10922") for line in master.nodes]
    master.info["cluster_state"] = "fail"
    told = await cluster.look(3)
    said = "r7802 refuses every query (CLUSTERDOWN): it does not know that it owns slots 6000-6002"
    assert re.sub(r", [\d.]+ s\)", ")", told.verdict).startswith(said)
    assert told.reasons[0].text.endswith("; CLUSTER ADDSLOTSRANGE there")


@pytest.mark.parametrize("covered", ["yes", "no"])
async def test_slots_whose_master_was_only_forgotten_are_not_to_be_given_away(
    covered: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`--cluster fix` at a node that does not know their master has it drop its keys."""
    cluster = Recorded(monkeypatch, "forgotten")
    if covered == "no":  # cluster-require-full-coverage: it answers for all others
        cluster.answers["127.0.0.1:27121"].info["cluster_state"] = "ok"
    told = await cluster.look(4)
    said = "r27121 refuses queries for slots 10923-16383: it does not know r27123"
    assert (said in told.reasons[0].text) == (covered == "no")
    assert "CLUSTER MEET r27123 there" in told.reasons[0].text
    assert not re.search("fix|ADDSLOTS|TAKEOVER|no owner", told.verdict + str(told.reasons))
    for port in (27123, 27126):  # of those who answer only a replica of another master knows it
        del cluster.answers[f"127.0.0.1:{port}"]
    assert not re.search("fix|ADDSLOTS", str((await cluster.look(4)).reasons))


async def test_who_is_to_start_a_master_hears_that_its_keys_may_be_lost(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "dead_unsaved")
    told = await cluster.look(4)
    said = "r27182 is dead; start r27182, its keys are lost unless it saved them"
    assert said in told.verdict
    assert "; r27181 and r27183 saved none" in told.reasons[0].text
    cluster.answers["127.0.0.1:27181"].info["rdb_saves"] = "1"
    assert "its keys are lost" not in str((await cluster.look(1)).reasons)


async def test_a_master_that_loads_its_data_is_not_to_be_started(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(redis, "RETRY_S", 0)  # of the machine's clock
    cluster = Recorded(monkeypatch, "dead_unsaved")
    cluster.failing[27182] = BusyLoadingError("Redis is loading the dataset in memory")
    told = await cluster.look(4)
    assert "r27182 is loading data from disk; wait until that is done" in told.verdict
    assert not re.search("start |is dead|are lost", told.reasons[0].text)


async def test_a_master_that_refuses_a_moment_longer_than_the_others_is_told_at_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "restarted_unsaved")
    for answers in cluster.answers.values():
        answers.info["cluster_state"] = "fail"
    assert (await cluster.look(2)).verdict.startswith("Every query is refused")
    for port in (27142, 27143):
        cluster.answers[f"127.0.0.1:{port}"].info["cluster_state"] = "ok"
    told = await cluster.look()
    assert re.sub(r" \(CLUSTERDOWN.*?\)", "", told.reasons[0].text) == (
        "r27141 refuses every query: it serves some seconds after it is back"
    )


async def test_a_master_that_was_reset_leaves_its_slots_to_a_replica_that_still_has_keys(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "reset_master")
    cluster.answers["127.0.0.1:27126"].info["db0"] = "keys=992,expires=0"
    told = await cluster.look(4)
    said = "r27123 was reset; TAKEOVER at r27126, which still has 992"
    assert told.reasons[0].text.endswith(said)


async def test_who_was_named_is_expected_also_where_no_node_knows_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled", 7801, 7899)
    said = "No redis server answers at 127.0.0.1:7899"
    told = await cluster.look()
    assert told.verdict.startswith(f"{said}: the members know none there; add it, or correct the")
    assert told.reasons[0].word == "member-away"
    shown = home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()
    assert f"Is everybody there?    ✕ {said}." in "\n".join(shown)
    cluster = Recorded(monkeypatch, "filled", 7801, 7899)
    del cluster.answers["127.0.0.1:7803"]
    told = await cluster.look(2)
    assert "7899" not in told.verdict, "it may be another address of the one that is away"


async def test_two_clusters_behind_one_address_are_not_taken_for_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled", 7801, 23101)
    cluster.answers |= read_case("all_filled")
    told = await cluster.look(4)
    assert told.verdict.startswith(
        "r23101 has other data than r7801 (two clusters): neither knows the other; clients should use one only."
    )
    assert "two masters" not in told.reasons[0].text


async def test_a_node_that_wants_another_password_has_not_failed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.failing[7803] = ConnectionError("WRONGPASS invalid username-password pair")
    assert (await cluster.look(2)).fine


async def test_long_names_are_cut_before_the_meaning_is(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "disagree")
    for answers in cluster.answers.values():
        answers.nodes = [
            re.sub(
                r"127.0.0.1:780(\d)@\d+",
                r"10.0.0.\1:6379@16379,shop-\1.shop.prod.svc.example.com",
                line,
            )
            for line in answers.nodes
        ]
    cluster.answers = {f"10.0.0.{place[-1]}:6379": a for place, a in cluster.answers.items()}
    cluster.adapter = redis.open_engine("redis", "10.0.0.1:6379", None)
    told = await cluster.look(4)
    assert told.verdict.startswith(
        "Slot 300 cannot be read or written: shop-1 sends clients to shop-2, which sends them back."
    )
    assert told.nodes[0].name == "shop-1.shop.prod.svc.example.com"


async def test_whoever_comes_after_a_master_ended_hears_at_once_that_its_slots_get_no_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled", 7803, 7801)
    del cluster.answers["127.0.0.1:7803"]
    told = await cluster.look()
    assert told.verdict.startswith("Slots 10923-16383 get no answer: r7803 refuses connections")
    assert told.reasons[0].word == "queries-refused"
    assert "one copy" not in str(told.reasons)
    shown = home.paint(Scene(cluster.view, cluster.at), 120, 36).lines()
    assert "No, r7803 refuses our connection" in "".join(shown)
    assert "1st copy" in "".join(shown)
    assert "256 of 256" not in next(line for line in shown if "1st copy" in line)
    assert any("once noticed" in each and "a replica of r7803 is elected" in each for each in shown)


async def test_a_master_that_ended_and_has_no_replica_is_to_be_started_at_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = Recorded(monkeypatch, UNEVEN.format(**ids, flags=""))
    others_answer(cluster, 7003, 7004)
    told = await cluster.look()
    assert told.verdict.startswith("Slots 8192-16383 get no answer: r7002 refuses connections")
    assert told.reasons[0].text.endswith("; start r7002")
    shown = "".join(home.paint(Scene(cluster.view, cluster.at), 120, 36).lines())
    assert "once r7002 is back" in shown


async def test_a_replica_that_ended_is_named_as_such(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Recorded(monkeypatch, "filled")
    del cluster.answers["127.0.0.1:7806"]
    told = await cluster.look()
    assert told.verdict.startswith(
        "All is answered; slots 10923-16383 have one copy left: r7806 refuses connections, "
        "r7803 has no other replica."
    )
    brief = "All answered; slots 10923-16383 have one copy left: r7806 refuses connections"
    assert verdict(cluster.view, cluster.at).short == brief


async def test_a_replica_that_ends_while_we_look_is_named_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    assert (await cluster.look(2)).fine
    del cluster.answers["127.0.0.1:7806"]
    assert "one copy left: r7806 refuses connections" in (await cluster.look()).verdict


async def test_a_replica_that_ended_cannot_take_over(monkeypatch: pytest.MonkeyPatch) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    text = FAILOVER.format(**ids, flags="", third="", ago=6_000)
    cluster = Recorded(monkeypatch, text)
    others_answer(cluster, 7003)
    told = await cluster.look()
    assert "r7002 is dead; start r7002 with data, else r7004." in told.verdict


@pytest.mark.parametrize("syncing", ["0", "1"])
async def test_a_replica_that_is_turned_away_is_no_copy_in_the_moment_of_its_attempt_either(
    syncing: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "linkdown")
    cluster.failing[7802] = ConnectionError("NOPERM this user has no permissions")
    replica = cluster.answers["127.0.0.1:7805"].info
    replica |= {"master_sync_in_progress": syncing, "master_sync_read_bytes": "0"}
    await cluster.look()
    assert cluster.unsettled or syncing == "0"
    told = await cluster.look(3.5)
    assert told.verdict.startswith(
        "All is answered; slots 5461-10922 have one copy left: r7805 gets nothing"
    )
    assert "r7805 gets nothing" in verdict(cluster.view, cluster.at).short
    replica |= {"master_link_status": "up", "master_sync_in_progress": "0"}
    cluster.failing.clear()
    assert (await cluster.look(2)).fine
    said = [event.text for event in cluster.view.events]
    assert "over: slots 5461-10922 have one copy left" in said


async def test_whom_to_start_is_said_everywhere_and_nothing_of_others_is_made_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "heir_dead", 7301)
    told = await cluster.look(2)
    assert "r7304 is dead, no replica can take over" in told.verdict
    assert "start r7304" in told.verdict
    assert told.ring is not None
    assert told.ring.n == 2
    waits = [s.waiting_on for i in told.incidents for s in i.stages if s.name == "promoted"]
    assert "r7304 to be started again" in waits
    scene = Scene(cluster.view, cluster.at)
    for width, height in ((120, 36), (80, 24)):
        shown = home.paint(scene, width, height).lines()
        assert "start r7304" in shown[1]
        assert "once r7304 is back" in "".join(shown)
        stages = "".join(recovery.paint(scene, width, height).lines())
        assert "to be elected" not in stages


async def test_a_master_whose_replica_has_the_keys_is_not_to_be_started_empty(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "two_masters_killed")
    told = await cluster.look(2)
    start = "Every query is refused (CLUSTERDOWN): start masters with data or TAKEOVER"
    assert f"{start} at r29105 and r29106." in told.verdict.replace(", 2 min)", ")")
    assert "CLUSTER FAILOVER TAKEOVER there keeps 1,002 keys" in told.reasons[0].text
    scene = Scene(cluster.view, cluster.at)
    for width, height in ((120, 36), (80, 24)):
        shown = home.paint(scene, width, height).lines()
        assert shown[1].replace(", 2 min)", ")").strip().startswith(start)
        assert "eplicas keep 66% of the slots" in "".join(shown)
    for port in (29105, 29106):
        del cluster.answers[f"127.0.0.1:{port}"].info["db0"]
    assert "TAKEOVER" not in str((await cluster.look(2)).reasons), "there is nothing to keep"


@pytest.mark.parametrize("alive", [(4,), (5,), (4, 5), (5, 6), (4, 5, 6)])
async def test_no_line_says_to_start_a_master_without_the_warning_that_its_replica_has_the_keys(
    alive: tuple[int, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "two_masters_killed", *(29100 + n for n in alive))
    cluster.answers = {
        place: answers for place, answers in cluster.answers.items() if int(place[-1]) in alive
    }
    for answers in cluster.answers.values():
        answers.nodes = [re.sub(r" master - ", " master,fail? - ", line) for line in answers.nodes]
    masters = {4: "r29103", 5: "r29101", 6: "r29102"}
    told = await cluster.look(2)
    lines = [told.verdict, *(reason.text for reason in told.reasons)]
    scene = Scene(cluster.view, cluster.at)
    shown = [home.paint(scene, width, 24).lines()[1] for width in (160, 120, 100, 80)]
    assert all("start " in line for line in shown), shown
    kept = {masters[n] for n in alive}
    for line in [*lines, *shown]:
        for advice in re.findall(r"start [^;:.]*", line):
            if "with data or TAKEOVER" not in advice:
                assert "masters" not in advice
                assert kept.isdisjoint(re.findall(r"r\d+", advice)), line
    replicas = [f"r2910{n}" for n in alive]
    assert all(name in told.verdict.partition("TAKEOVER at ")[2] for name in replicas)


@pytest.mark.parametrize("offset", ["4711", "-1"])
async def test_masters_that_took_over_and_have_no_replica_miss_a_copy(
    offset: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Who looks once has not seen whom they copied; one that never was a replica misses nothing."""
    lines = [
        f"{n}-0 127.0.0.1:700{n}@1700{n} master,fail - NOW-90000 NOW-91000 {n} disconnected"
        for n in (1, 2, 3)
    ]
    ranges = ("0-5460", "5461-10922", "10923-16383")
    lines += [
        f"{n}-0 127.0.0.1:700{n}@1700{n} master - 0 NOW {n} connected {slots}"
        for n, slots in zip((4, 5, 6), ranges, strict=True)
    ]
    lines = [re.sub(r"^(\d+)-0", lambda found: found[1][0] * 40, line) for line in lines]
    lines[3] = lines[3].replace(" master", " myself,master")
    text = "\n".join(["[7004]", *lines, f"info second_repl_offset:{offset}"])
    cluster = Recorded(monkeypatch, text)
    others_answer(cluster, 7005, 7006)
    told = await cluster.look()
    said = "All is answered; slots 0-16383 have one copy left: r7001, r7002 and r7003 are dead"
    assert told.verdict.startswith(said) == (offset != "-1")
    assert ("copies-missing" in [each.word for each in told.reasons]) == (offset != "-1")
    assert (said in told.verdict) + ("its one owner" in told.verdict) == 1


async def test_of_masters_that_died_together_nobody_says_whose_heir_is_whose(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """r27506 had been promoted before it died, so the order of events misleads."""
    cluster = Recorded(monkeypatch, "swapped_pairs")
    told = await cluster.look(1)
    said = "slots 0-10922 have one copy left: r27502 and r27506 are dead, r27501 and r27504 lead what they led"
    assert told.verdict.startswith(f"All is answered; {said}.")
    assert "what it led" not in str(told.reasons)


async def test_a_master_that_lets_all_its_clients_wait_is_told_from_one_that_is_stuck(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(redis, "RETRY_S", 0)  # of the machine's clock
    cluster = Recorded(monkeypatch, "filled")
    cluster.failing[7803] = TimeoutError()
    assert "r7803 takes connections and does not answer" in (await cluster.look(4)).verdict
    cluster.paused.add(7803)
    told = await cluster.look(2)
    said = "Slots 10923-16383 get no answer: r7803 answers only other nodes (CLIENT PAUSE)"
    assert said in re.sub(r" \([\d.]+ s\)", "", told.verdict)
    assert said in home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]


async def test_a_master_that_hangs_is_missing_in_every_picture(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(redis, "RETRY_S", 0)  # of the machine's clock
    cluster = Recorded(monkeypatch, "filled")
    cluster.failing[7803] = TimeoutError()
    told = await cluster.look(2)
    assert told.verdict.startswith("Slots 10923-16383 get no answer: r7803 takes connections")
    shown = home.paint(Scene(cluster.view, cluster.at), 120, 36).lines()
    assert "No, r7803 does not answer" in "".join(shown)
    assert "Out of reach" in "".join(shown)
    assert "256 of 256" not in next(line for line in shown if "1st copy" in line)
    cluster.failing.clear()
    await cluster.look(1)
    assert "Yes, all 6 nodes are alive" in "".join(
        home.paint(Scene(cluster.view, cluster.at), 120, 36).lines()
    )


async def test_masters_that_end_together_are_one_trouble_and_their_replicas_copy_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    for port, replica in ((7802, 7805), (7803, 7806)):
        del cluster.answers[f"127.0.0.1:{port}"]
        cluster.answers[f"127.0.0.1:{replica}"].info |= {
            "master_link_status": "down",
            "master_link_down_since_seconds": "7",
        }
    told = await cluster.look()
    assert told.verdict.startswith("Slots 5461-16383 get no answer: ")
    said = "r7802 and r7803 refuse connections, the others have not noticed yet; start "
    assert said in told.reasons[0].text, "too few masters are left to elect another"
    assert "start r7803 with data or TAKEOVER at r7806" in told.reasons[0].text
    assert [node.filling for node in told.nodes if node.filling] == []


@pytest.mark.parametrize("told_by", ["nobody", "an earlier look", "its replica"])
async def test_a_new_node_at_a_masters_address_ends_before_its_replica_goes_on(
    told_by: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A replica that goes on first copies the new node, which is empty."""
    cluster = Recorded(monkeypatch, "paused_replica_of_lost_address", 23603)
    if told_by != "its replica":
        cluster.failing[23606] = TimeoutError()
    place, lost = "its address", {name: each.nodes for name, each in cluster.answers.items()}
    if told_by == "an earlier look":
        place = "127.0.0.1:23602"
        for each in cluster.answers.values():
            each.nodes = [
                line.replace(":0@0 master,noaddr", "127.0.0.1:23602@23622 master")
                for line in each.nodes
            ]
        await cluster.look()
        for name, nodes in lost.items():
            cluster.answers[name].nodes = nodes
    steps = "kill -CONT r23606, TAKEOVER"
    if told_by == "its replica":
        place, steps = "127.0.0.1:23602", "TAKEOVER at r23606"
        others_answer(cluster, 23606)
        cluster.answers["127.0.0.1:23606"].info |= {
            "role": "slave",
            "master_host": "127.0.0.1",
            "master_port": "23602",
            "master_link_status": "down",
            "master_link_down_since_seconds": "4",
        }
    told = await cluster.look(2)
    assert f": end the new node at {place} first; {steps}." in told.verdict
    assert "lost its address to a new node" in told.reasons[0].text
    assert "can take over" not in str(told.reasons)
    for width, height in ((120, 36), (80, 24)):
        shown = home.paint(Scene(cluster.view, cluster.at), width, height).lines()
        assert "end the new node" in shown[1]
        assert "Nothing until a replica is told to take over" in "".join(shown)


async def test_a_replica_that_copied_a_new_node_at_its_masters_address_has_no_keys_left(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "emptied_by_lost_address")
    told = await cluster.look(2)
    said = "Slots 0-5460 cannot be read or written: they hold no keys; TAKEOVER at r23605"
    assert said in re.sub(r" \([\d.]+ (s|min)\)", "", told.verdict)
    assert "r23605 copied an empty node at the address of c05d7c4a" in told.reasons[0].text
    assert "can take over" not in str(told.reasons)
    assert said in home.paint(Scene(cluster.view, cluster.at), 80, 24).lines()[1]
