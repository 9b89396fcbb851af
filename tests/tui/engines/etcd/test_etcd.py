"""The verdicts on clusters of etcd: recorded answers played by small servers, and real members."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Callable, Generator
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from cluster.membership.members import Address, MemberState, NodeId
from tests.tui.draw.every_screen import SCREENS, SIZES, paint
from tests.tui.engines.etcd.recorded import START, Recorded
from tests.tui.engines.etcd.servers import MISSING, SERVER, Members
from tests.tui.engines.redis.servers import free_port
from tests.tui.engines.redis.test_redis import now, watching
from tests.tui.test_explanations import SENTENCES, labels
from tui.cli.status_text import status
from tui.engines.etcd import adapter as etcd
from tui.engines.etcd import client as etcd_member
from tui.scene import Scene
from tui.screens import home, ring
from tui.screens.explanation import words_of
from tui.sources.polled import ForeignError, open_adapter, poll_once
from tui.status.verdict import verdict

N1, N2, N3 = (NodeId(f"n{number}") for number in (1, 2, 3))
AT_N1, AT_N2, AT_N3 = "12379", "22379", "32379"
REFUSED = "Every write and linearizable read is refused"
ALARMS = {
    "dead": ("no-spare", "All is answered; one more failure ends every write: n3 is away."),
    "lost": ("queries-refused", f"{REFUSED}: 1 of 3 members is there, 2 must be; start n2 or n3."),
    "nospace": ("writes-refused", "Every write is refused (NOSPACE): n2's database is full"),
}
Play = Callable[..., Recorded]


def shorten(patch: pytest.MonkeyPatch, seconds: float, *limits: str) -> None:
    """How long members and the look as a whole wait for answers."""
    for limit in limits:
        patch.setattr(etcd_member, limit, seconds)
        patch.setattr(etcd, limit, seconds)


@pytest.fixture
async def play(monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Play]:
    played: list[Recorded] = []

    def begin(name: str) -> Recorded:
        played.append(Recorded(monkeypatch, name))
        return played[-1]

    yield begin
    for each in played:
        await each.close()


def scene_of(cluster: Recorded) -> Scene:
    return Scene(cluster.view, cluster.at, source="etcd://10.0.0.1:2379", selected=N1)


def id_of(cluster: Recorded, port: str) -> int:
    return etcd_member.read(
        cluster.answers[port][etcd_member.STATUS].encode(), etcd_member.Status
    ).header.member_id


def elect(cluster: Recorded, port: str, term: int) -> None:
    """From now on all say that this member leads."""
    leader = id_of(cluster, port)
    for answer in cluster.answers.values():
        said = re.sub(r'"leader":"\d+"', f'"leader":"{leader}"', answer[etcd_member.STATUS])
        answer[etcd_member.STATUS] = re.sub(r'"raftTerm":"\d+"', f'"raftTerm":"{term}"', said)


def kill(cluster: Recorded, port: str) -> None:
    """It refuses connections, and the others have lost theirs."""
    gone = f'Remote="{id_of(cluster, port):x}"'
    del cluster.answers[port]
    for answer in cluster.answers.values():
        lines = answer[etcd_member.METRICS].splitlines()
        answer[etcd_member.METRICS] = "\n".join(line for line in lines if gone not in line)


async def test_a_quiet_cluster_names_its_leader_and_is_fine(play: Play) -> None:
    cluster = play("quiet")
    told = await cluster.look()
    assert (told.verdict, told.fine, told.ring) == ("3 nodes agree.", True, None)
    assert not cluster.unsettled
    assert [node.name for node in told.nodes if node.rule is not None and node.rule.leads] == [N2]
    assert set(cluster.asked) <= etcd_member.ALLOWED


@pytest.mark.parametrize("case", ALARMS)
async def test_the_first_clause_is_what_clients_suffer(case: str, play: Play) -> None:
    word, said = ALARMS[case]
    cluster = play(case)
    told = await cluster.look()
    assert told.verdict.startswith(said)
    assert (told.fine, told.reasons[0].word) == (False, word)
    for size in SIZES:
        drawn = "\n".join(home.paint(scene_of(cluster), *size).lines())
        assert said.partition(":")[0] in drawn, "the dashboard says the same"


async def test_a_leader_that_dies_is_replaced_and_it_is_told_for_how_long_nobody_led(
    play: Play,
) -> None:
    cluster = play("quiet")
    await cluster.look(1)
    kill(cluster, AT_N2)
    await cluster.play()
    told = await cluster.look()
    assert told.verdict.startswith(f"{REFUSED}: n2 is away, and no leader is elected yet.")
    assert cluster.unsettled, "who looks once waits for the election"
    await cluster.look(0.75)
    elect(cluster, AT_N3, 9)
    told = await cluster.look()
    assert told.verdict.startswith(
        "All is answered; one more failure ends every write: n2 is away; n3 leads, after at most 1.2 s without a leader."
    )
    (record,) = cluster.view.incidents
    assert (record.stage("promoted").witness, bool(record.stage("covered").ended)) == (N3, True)


async def test_of_a_paused_leader_it_is_said_what_clients_feel_until_another_leads_and_after(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.2, "WITHIN_S")
    cluster = play("quiet")
    await cluster.look(1)
    cluster.paused = {AT_N2}
    told = await cluster.look(0.5)
    assert told.verdict.startswith(
        "No write or linearizable read is answered: n2 led and is paused"
    )
    assert (told.reasons[0].word, cluster.unsettled) == ("queries-refused", True)
    elect(cluster, AT_N3, 9)
    told = await cluster.look()
    assert told.verdict.startswith(
        "Requests to n2 hang: it is paused or stuck; n1 and n3 answer. n3 leads, after at most 0.75 s without"
    )
    assert told.reasons[0].word == "member-away"
    cluster.paused = {AT_N2, AT_N1}
    told = await cluster.look(0.5)
    assert told.verdict.startswith(
        "No write or linearizable read is answered: n1 and n2 take connections and do not answer"
    )


async def test_who_hangs_alone_in_the_address_may_wait_for_the_others(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.2, "WITHIN_S", "FIRST_S")
    cluster = play("quiet")
    cluster.paused = {*cluster.answers}
    await cluster.look()
    assert cluster.adapter is not None
    assert "and does not answer: it waits for most members (start the" in cluster.adapter.trouble
    assert cluster.adapter.trouble.endswith("try another member's address")


async def test_when_none_answers_any_more_it_is_said_whom_to_start(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.2, "WITHIN_S", "FIRST_S")
    cluster = play("quiet")
    await cluster.look(1)
    del cluster.answers[AT_N2], cluster.answers[AT_N3]
    cluster.paused = {AT_N1}
    await cluster.play()
    said = "No read or write is answered: n1 waits for most members, or is paused or stuck; start n2 and n3."
    assert (await cluster.look(1)).verdict.startswith(said)
    assert cluster.adapter is not None
    n1, n2, n3 = (f"127.0.0.1:{cluster.port(port)}" for port in (AT_N1, AT_N2, AT_N3))
    assert cluster.adapter.trouble.startswith(f"{n1} takes connections and does not answer")
    assert cluster.adapter.trouble.endswith(f"start {' and '.join(sorted((n2, n3)))}")


async def test_a_paused_member_is_named_once_also_when_the_others_have_noticed(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.2, "WITHIN_S", "FIRST_S")
    cluster = play("quiet")
    gone = f'Remote="{id_of(cluster, AT_N3):x}"'
    for answer in cluster.answers.values():
        lines = answer[etcd_member.METRICS].splitlines()
        answer[etcd_member.METRICS] = "\n".join(line for line in lines if gone not in line)
    cluster.paused = {AT_N3}
    told = await cluster.look(1)
    assert told.verdict.startswith(
        "Requests to n3 hang: it is paused or stuck; n1 and n2 answer. One more failure ends every write."
    )
    assert told.verdict.count("n3") == 1
    assert {"member-away", "no-spare"} <= {reason.word for reason in told.reasons}


@pytest.mark.parametrize(
    ("stored", "used", "compacted", "said"),
    [
        (970, 500, 9, "Writes will be refused soon: n1 stores 970 kB of 1.0 MB; compact, defragment."),
        (1100, 500, 9, "One more write, and all are refused: n1 stores 1.1 MB of 1.0 MB; compact"),
        (1100, 1050, 5, "One more write, and all are refused: n1 stores 1.1 MB of 1.0 MB; compact, defragment, or raise"),
        (1100, 1050, 9, "One more write, and all are refused: n1 stores 1.1 MB of 1.0 MB; raise --quota-backend-bytes, or"),
    ],
)  # fmt: skip
async def test_of_a_full_database_it_is_said_what_helps(
    stored: int, used: int, compacted: int, said: str, play: Play
) -> None:
    cluster = play("quiet")
    own = cluster.answers[AT_N1]
    own[etcd_member.STATUS] = re.sub(
        r'"dbSize":"\d+"', f'"dbSize":"{stored}000"', own[etcd_member.STATUS]
    )
    own[etcd_member.STATUS] = re.sub(
        r'InUse":"\d+"', f'InUse":"{used}000"', own[etcd_member.STATUS]
    )
    kept = [line for line in own[etcd_member.METRICS].splitlines() if "quota" not in line]
    kept += [
        "etcd_server_quota_backend_bytes 1e+06",
        "etcd_debugging_mvcc_current_revision 9",
        f"etcd_debugging_mvcc_compact_revision {compacted}",
    ]
    own[etcd_member.METRICS] = "\n".join(kept)
    assert (await cluster.look()).verdict.startswith(said)


async def test_a_leader_that_hands_over_is_news_and_no_alarm(play: Play) -> None:
    cluster = play("quiet")
    await cluster.look(1)
    elect(cluster, AT_N1, 9)
    told = await cluster.look()
    assert told.fine
    assert told.verdict == "3 nodes agree. n1 leads, after at most 0.25 s without a leader."
    assert "leads" not in (await cluster.look(16, 4)).verdict


async def test_members_that_elect_nobody_are_an_alarm_that_lasts(play: Play) -> None:
    cluster = play("quiet")
    for answer in cluster.answers.values():
        answer[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", answer[etcd_member.STATUS])
    told = await cluster.look(4, 1)
    assert told.verdict.startswith(f"{REFUSED}: all members are there, and no leader")
    assert not cluster.unsettled


def part(cluster: Recorded, one: str, other: str) -> None:
    """Neither is connected with the other any more."""
    for port, gone in ((one, other), (other, one)):
        answer, mark = cluster.answers[port], f'Remote="{id_of(cluster, gone):x}"'
        lines = answer[etcd_member.METRICS].splitlines()
        answer[etcd_member.METRICS] = "\n".join(line for line in lines if mark not in line)


async def test_a_member_that_others_cannot_connect_to_is_alive_and_an_alarm(play: Play) -> None:
    cluster = play("unreachable")
    cluster.named = ["27901"]
    told = await cluster.look(3)
    assert told.verdict.startswith("All is answered; e1 and e3 cannot connect to e2: check e2's --")
    assert [reason.word for reason in told.reasons] == ["links-missing"]
    assert {node.state for node in told.nodes} == {"alive"}
    drawn = "\n".join(home.paint(scene_of(cluster), 120, 36).lines())
    assert "Yes, but not all of them reach each other." in drawn


async def test_two_members_that_are_not_connected_depend_on_the_third(play: Play) -> None:
    cluster = play("quiet")
    part(cluster, AT_N1, AT_N3)
    told = await cluster.look(3)
    assert told.verdict.startswith(
        "All is answered; one failure ends every write, if it is that of n2"
    )
    assert [reason.word for reason in told.reasons] == ["no-spare", "links-missing"]
    assert told.reasons[1].text.startswith("n1 and n3 are not connected")


async def test_who_waits_for_a_majority_is_there_and_it_is_said_whom_to_start(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.2, "WITHIN_S", "FIRST_S")
    cluster = play("waits_for_majority")
    cluster.paused = {"27902"}
    told = await cluster.look(1)
    assert told.verdict == f"{REFUSED}: 2 of 4 members are there, 3 must be; start e3."


async def test_reads_that_stay_slow_are_an_alarm_though_all_members_answer(play: Play) -> None:
    cluster = play("quiet")
    cluster.slow = {etcd_member.RANGE: 60}
    told = await cluster.look(2)
    assert (told.fine, cluster.unsettled) == (True, True), "it may be a hiccup"
    told = await cluster.look(2)
    assert told.verdict.startswith("Writes and linearizable reads are slow")
    assert "they take over 2 s" in told.verdict
    assert [reason.word for reason in told.reasons] == ["answers-slow"]


async def test_one_slow_read_between_quick_ones_is_none_that_lasts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now = START

    class Slow(etcd_member.Access):
        took_s = 0.0

        async def ask(self, at: Address, path: str, body: bytes | None = None) -> bytes:
            nonlocal now
            now += round(self.took_s * 1e6)
            return b"{}"

    monkeypatch.setattr(etcd.clock, "now", lambda: now)
    access = Slow("", "", None)
    member = etcd_member.EtcdMember([Address("127.0.0.1:2379")], access)
    for access.took_s, lasts_s, longest_s in ((4, 4, 4), (0.01, 0, 0), (1, 1, 1), (3, 4, 3)):
        await member.try_read()
        assert member.slowness(now) == (lasts_s * 1_000_000, longest_s * 1_000_000)


async def test_one_that_was_added_and_never_started_is_asked_for_where_it_alone_is_missing(
    play: Play,
) -> None:
    cluster = play("forced_new_cluster")
    (answer,) = cluster.answers.values()
    answer[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", answer[etcd_member.STATUS])
    added = '{"ID":"5","peerURLs":["http://127.0.0.2:2380"]}]'
    answer[etcd_member.MEMBERS] = answer[etcd_member.MEMBERS].replace("]}]", f"]}},{added}")
    told = await cluster.look()
    assert (
        told.verdict == f"{REFUSED}: 1 of 2 members is there, 2 must be; start 5 at 127.0.0.2:2380."
    )


async def test_a_member_that_is_cut_off_refuses_its_clients(play: Play) -> None:
    cluster = play("quiet")
    own = cluster.answers[AT_N3]
    own[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", own[etcd_member.STATUS])
    told = await cluster.look(4, 1)
    assert told.verdict.startswith("n3 refuses every write and linearizable read")
    assert told.reasons[0].word == "queries-refused"


async def test_a_member_that_lacks_old_entries_is_behind_and_one_that_lacks_new_ones_is_not(
    play: Play,
) -> None:
    cluster = play("quiet")

    def write(port: str, index: int) -> None:
        said = cluster.answers[port][etcd_member.STATUS]
        cluster.answers[port][etcd_member.STATUS] = re.sub(
            r'(raft(?:Applied)?Index":)"\d+"', rf'\g<1>"{index}"', said
        )

    for second in range(8):
        for port in (AT_N1, AT_N2):
            write(port, 10_000 + 1_000 * second)
        write(AT_N3, 10_000 + 1_000 * second - 900)
        assert (await cluster.look(1, 1)).fine
    for second in range(8, 16):
        write(AT_N2, 10_000 + 1_000 * second)
        told = await cluster.look(1, 1)
    assert told.verdict.startswith("All is answered; n1 and n3 are 8,900 entries behind")
    assert told.reasons[0].word == "copies-missing"


async def test_there_is_no_ring_and_every_label_is_explained(play: Play) -> None:
    cluster = play("quiet")
    await cluster.look(2)
    scene = scene_of(cluster)
    assert "There is no ring in etcd" in "\n".join(ring.paint(scene, 80, 24).lines())
    for screen in SCREENS:
        for size in SIZES:
            frame = paint(screen, scene, *size)
            words = words_of(frame, screen)
            for x, y, text in labels(frame, scene):
                known = any(w.y == y and w.x < x + len(text) and x < w.x + w.width for w in words)
                assert known or SENTENCES.match(text), (screen, text)


async def test_versions_that_differ_are_mentioned_and_no_alarm(play: Play) -> None:
    cluster = play("quiet")
    own = cluster.answers[AT_N3]
    own[etcd_member.STATUS] = own[etcd_member.STATUS].replace('"3.4.16"', '"3.6.5"')
    told = await cluster.look()
    assert told.fine
    assert told.verdict == "3 nodes agree. n1 and n2 run 3.4.16, n3 runs 3.6.5."


async def test_an_alarm_names_the_member_that_raised_it(play: Play) -> None:
    cluster = play("quiet")
    raised = f'"errors":["memberID:{id_of(cluster, AT_N3)}  alarm:CORRUPT"],"version"'
    for answer in cluster.answers.values():
        answer[etcd_member.STATUS] = answer[etcd_member.STATUS].replace('"version"', raised)
    told = await cluster.look()
    assert told.verdict.startswith("Every write is refused (CORRUPT): the data of n3 differ")


async def test_without_metrics_only_a_refused_connection_is_a_failure(play: Play) -> None:
    cluster = play("quiet")
    for answer in cluster.answers.values():
        del answer[etcd_member.METRICS]
    assert (await cluster.look()).fine
    del cluster.answers[AT_N3]
    await cluster.play()
    assert (await cluster.look(1)).reasons[0].word == "no-spare"


async def test_a_removed_member_has_left_and_two_can_spare_none(play: Play) -> None:
    cluster = play("quiet")
    await cluster.look(1)
    member = re.compile(rf',?\{{"ID":"{id_of(cluster, AT_N3)}"[^}}]*\}}')
    kill(cluster, AT_N3)
    for answer in cluster.answers.values():
        answer[etcd_member.MEMBERS] = member.sub("", answer[etcd_member.MEMBERS])
    await cluster.play()
    told = await cluster.look(5)
    assert told.verdict == (
        "n3 has left, 2 nodes agree. One failure ends every write: there are only 2 members; add a third."
    )
    assert told.fine, "somebody may want it so, and nobody can mend it at night"
    assert {node.name: node.state for node in told.nodes}[N3] == "left"


async def test_who_was_named_is_expected_though_the_only_member_left_knows_nobody(
    play: Play,
) -> None:
    cluster = play("forced_new_cluster")
    assert (await cluster.look(2)).fine, "an address that names one member names a cluster of one"
    cluster = play("forced_new_cluster")
    cluster.named += ["25142", "25143"]
    told = await cluster.look(2)
    places = " and ".join(sorted(f"127.0.0.1:{cluster.port(port)}" for port in cluster.named[1:]))
    said = f"No etcd member answers at {places}"
    assert told.verdict.startswith(f"{said}: e1 knows no others, it is a cluster of its own.")
    assert f"Is everybody there?    ✕ {said}." in "\n".join(
        home.paint(scene_of(cluster), 120, 36).lines()
    )
    assert told.reasons[0].word == "member-away"


async def test_an_address_where_nobody_is_is_named_and_one_that_is_spelled_otherwise_is_not(
    play: Play,
) -> None:
    cluster = play("quiet")
    cluster.named += ["42379"]
    told = await cluster.look(2)
    wrong = f"127.0.0.1:{cluster.port('42379')}"
    assert told.verdict.startswith(
        f"No etcd member answers at {wrong}: the members know none there; add it, or"
    )
    assert told.reasons[0].word == "member-away"
    kill(cluster, AT_N3)
    await cluster.play()
    told = await cluster.look(5)
    assert [reason.word for reason in told.reasons] == ["no-spare", "member-away"], "it may be n3's"


@pytest.mark.parametrize("named", [["25141", "25142", "25143"], ["25142"]])
async def test_two_clusters_behind_one_address_are_told_apart(named: list[str], play: Play) -> None:
    cluster = play("restored_alone")
    cluster.named = named
    told = await cluster.look()
    assert told.verdict.startswith(
        "e1 has other data than e2 and e3 (two clusters): keep one, and add the members of the other to it. "
        "One more failure ends every write: e1 is in another cluster."
    )
    words = [reason.word for reason in told.reasons]
    assert (words[0], "member-away" in words) == ("data-diverges", False)
    assert {node.name: node.state for node in told.nodes} == dict.fromkeys(
        ("e1", "e2", "e3"), "alive"
    )


async def test_what_is_left_of_an_old_cluster_refuses_writes(play: Play) -> None:
    cluster = play("restored_alone")
    cluster.named = ["25141", "25142"]
    del cluster.answers["25143"]
    old = cluster.answers["25142"]
    old[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", old[etcd_member.STATUS])
    told = await cluster.look(4, 1)
    assert told.verdict.startswith(
        "e2 refuses every write and linearizable read: it belongs to another cluster than e1."
    )


async def test_a_token_is_fetched_once_and_again_when_it_is_not_taken(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ETCDCTL_USER", "root:secret")
    cluster = play("quiet")
    cluster.token = "one"
    assert (await cluster.look(1)).fine
    assert cluster.asked.count(etcd_member.LOGIN) == 1
    cluster.token = "two"
    assert (await cluster.look(1)).fine
    assert cluster.asked.count(etcd_member.LOGIN) == 2


async def test_who_wants_a_user_says_how_to_give_one(play: Play) -> None:
    cluster = play("quiet")
    cluster.token = "one"
    await cluster.look()
    assert cluster.adapter is not None
    assert "wants a user: write etcd://USER@HOST:PORT" in cluster.adapter.trouble


@pytest.mark.parametrize(
    ("address", "said"),
    [
        ("etcd://root:secret@127.0.0.1:2379", "a password does not belong into an address"),
        ("etcd://127.0.0.1:2379?cacert=ca.pem", "is no address"),
        ("etcds://127.0.0.1:2379?cacert=/nowhere", "a file given for TLS cannot be used"),
        ("etcd://root@127.0.0.1:2379?password-file=/nowhere", "the password's file /nowhere"),
    ],
)
def test_an_address_that_is_none_is_one_sentence(address: str, said: str) -> None:
    with pytest.raises(ForeignError, match=said) as caught:
        open_adapter(address, lambda _: None)
    assert "secret" not in str(caught.value)


async def test_a_member_that_is_slow_at_first_is_waited_for(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.05, "WITHIN_S")
    cluster = play("quiet")
    cluster.slow = {etcd_member.STATUS: 0.3}
    await cluster.look()
    assert cluster.adapter is not None
    assert (len(cluster.view.nodes) > 0, cluster.adapter.trouble) == (True, "")


async def test_who_tells_its_status_answers_though_its_metrics_do_not_come(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.3, "WITHIN_S")
    cluster = play("quiet")
    cluster.slow = {etcd_member.METRICS: 60}
    told = await cluster.look(0.5)
    assert (told.verdict, told.fine) == ("3 nodes agree.", True)


async def test_nobody_there_is_one_sentence() -> None:
    _, _, trouble = await poll_once(f"etcd://127.0.0.1:{free_port()}")
    assert trouble.startswith("no etcd member answers at 127.0.0.1:")
    assert trouble.endswith("(Connection refused)")


async def test_a_node_of_ours_is_told_from_a_member() -> None:
    async def nothing(_: web.Request) -> web.Response:
        return web.json_response({"error": "no such path", "detail": "ask for /"}, status=404)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", nothing)
    async with TestServer(app, host="127.0.0.1") as server:
        _, _, trouble = await poll_once(f"etcd://127.0.0.1:{server.port}")
    assert trouble.endswith("for a node of ours leave etcd:// out")


# --- real members ----------------------------------------------------------------------------------


@pytest.fixture
def three(tmp_path: Path) -> Generator[Members]:
    begun = Members(tmp_path, 3)
    yield begun
    begun.end()


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(SERVER is None, reason=MISSING)
async def test_a_real_cluster_loses_its_leader_then_its_majority_and_is_whole_again(
    three: Members,
) -> None:
    async with watching(f"etcd://{three.address()},{three.address(1)},{three.address(2)}") as seen:

        def leaders() -> list[NodeId]:
            nodes = seen.view.nodes.values()
            return [n.name for n in nodes if n.rule.leads and seen.agreed(n.name) is not None]

        def fine() -> bool:
            return len(seen.view.nodes) == 3 and status(seen.view, now()).fine and bool(leaders())

        await seen.until("three that agree", fine)
        (first,) = leaders()
        three.kill(int(first[1]) - 1)

        def followed() -> bool:
            return any(i.subject == first and i.stage("covered").ended for i in seen.view.incidents)

        await seen.until("a new leader", followed)
        assert seen.agreed(first) is MemberState.DEAD
        assert verdict(seen.view, now()).text.startswith(
            "All is answered; one more failure ends every write"
        )
        second = seen.record(first).stage("promoted").witness
        three.kill(int(second[1]) - 1)
        await seen.until("no majority", lambda: verdict(seen.view, now()).text.startswith(REFUSED))
        for name in (first, second):
            three.start(int(name[1]) - 1)
        await seen.until("all is well", fine)
