"""Scenarios in which the members of a recorded etcd cluster fail or disagree."""

from __future__ import annotations

import re

import pytest

from masterless.adapters.etcd import adapter as etcd
from masterless.adapters.etcd import client as etcd_member
from tests.masterless.adapters.etcd.recorded import Recorded
from tests.masterless.adapters.scenario import Session, reschedule, scenario

AT_N1, AT_N2, AT_N3 = "12379", "22379", "32379"
INVALID_ADDRESSES = (
    "etcd://root:secret@127.0.0.1:2379",
    "etcd://127.0.0.1:2379?cacert=ca.pem",
    "etcds://127.0.0.1:2379?cacert=/nowhere",
    "etcd://root@127.0.0.1:2379?password-file=/nowhere",
)


def play(session: Session, case: str) -> Recorded:
    """Create a mock cluster that replays the recording `case`, and that adds the results of its
    polls to the session.
    """
    cluster = Recorded(session.patch, case)
    cluster.observations = session.observations
    session.cleanup.push_async_callback(cluster.close)
    return cluster


def shorten(patch: pytest.MonkeyPatch, seconds: float, *limits: str) -> None:
    """Shorten timeouts of the client, and the corresponding timeouts of the poller."""
    fields = {"REQUEST_TIMEOUT_S": "timeout_s", "FIRST_REQUEST_TIMEOUT_S": "first_timeout_s"}
    for limit in limits:
        patch.setattr(etcd_member, limit, seconds)
        reschedule(patch, etcd.EtcdAdapter, **{fields[limit]: seconds})


def id_of(cluster: Recorded, port: str) -> int:
    return etcd_member.decode_json(
        cluster.answers[port][etcd_member.STATUS].encode(), etcd_member.Status
    ).header.member_id


def elect(cluster: Recorded, port: str, term: int) -> None:
    """Make all members report this member as the leader."""
    leader = id_of(cluster, port)
    for answer in cluster.answers.values():
        text = re.sub(r'"leader":"\d+"', f'"leader":"{leader}"', answer[etcd_member.STATUS])
        answer[etcd_member.STATUS] = re.sub(r'"raftTerm":"\d+"', f'"raftTerm":"{term}"', text)


def kill(cluster: Recorded, port: str) -> None:
    """Make a member refuse connections, and disconnect its peers from it."""
    gone = f'Remote="{id_of(cluster, port):x}"'
    del cluster.answers[port]
    for answer in cluster.answers.values():
        lines = answer[etcd_member.METRICS].splitlines()
        answer[etcd_member.METRICS] = "\n".join(line for line in lines if gone not in line)


def part(cluster: Recorded, one: str, other: str) -> None:
    """Disconnect two members from each other."""
    for port, gone in ((one, other), (other, one)):
        answer, mark = cluster.answers[port], f'Remote="{id_of(cluster, gone):x}"'
        lines = answer[etcd_member.METRICS].splitlines()
        answer[etcd_member.METRICS] = "\n".join(line for line in lines if mark not in line)


@scenario(**{case: (case,) for case in ("quiet", "dead", "lost", "nospace")})
async def recording(session: Session, case: str) -> None:
    await play(session, case).look()


@scenario()
async def leader_dies(session: Session) -> None:
    cluster = play(session, "quiet")
    await cluster.look(1)
    kill(cluster, AT_N2)
    await cluster.play()
    await cluster.look()
    await cluster.look(0.75)
    elect(cluster, AT_N3, 9)
    await cluster.look()


@scenario()
async def leader_hangs(session: Session) -> None:
    shorten(session.patch, 0.8, "REQUEST_TIMEOUT_S")
    cluster = play(session, "quiet")
    await cluster.look(1)
    cluster.paused, cluster.slow = {AT_N2}, {etcd_member.RANGE: 60}
    cluster.at += 800_000  # The request timeout doesn't advance the fake clock.
    await cluster.look(0.5)
    elect(cluster, AT_N3, 9)
    await cluster.look()
    cluster.paused = {AT_N2, AT_N1}
    await cluster.look(0.5)


@scenario()
async def all_hang_from_the_start(session: Session) -> None:
    shorten(session.patch, 0.8, "REQUEST_TIMEOUT_S", "FIRST_REQUEST_TIMEOUT_S")
    cluster = play(session, "quiet")
    cluster.paused = {*cluster.answers}
    await cluster.look()


@scenario()
async def all_fail(session: Session) -> None:
    shorten(session.patch, 0.8, "REQUEST_TIMEOUT_S", "FIRST_REQUEST_TIMEOUT_S")
    cluster = play(session, "quiet")
    await cluster.look(1)
    del cluster.answers[AT_N2], cluster.answers[AT_N3]
    cluster.paused = {AT_N1}
    await cluster.play()
    await cluster.look(1)


@scenario()
async def follower_hangs(session: Session) -> None:
    shorten(session.patch, 0.8, "REQUEST_TIMEOUT_S", "FIRST_REQUEST_TIMEOUT_S")
    cluster = play(session, "quiet")
    gone = f'Remote="{id_of(cluster, AT_N3):x}"'
    for answer in cluster.answers.values():
        lines = answer[etcd_member.METRICS].splitlines()
        answer[etcd_member.METRICS] = "\n".join(line for line in lines if gone not in line)
    cluster.paused = {AT_N3}
    await cluster.look(1)


@scenario(
    roomy=(790, 790, 9),
    filling=(870, 860, 9),
    filling_fragmented=(870, 300, 9),
    filling_uncompacted=(870, 860, 5),
    nearly_full=(970, 500, 9),
    fragmented=(1100, 500, 9),
    uncompacted=(1100, 1050, 5),
    compacted=(1100, 1050, 9),
)
async def database_fills(session: Session, stored: int, used: int, compacted: int) -> None:
    cluster = play(session, "quiet")
    own = cluster.answers[AT_N1]
    own[etcd_member.STATUS] = re.sub(
        r'"dbSize":"\d+"', f'"dbSize":"{stored}000"', own[etcd_member.STATUS]
    )
    own[etcd_member.STATUS] = re.sub(
        r'InUse":"\d+"', f'InUse":"{used}000"', own[etcd_member.STATUS]
    )
    for answers in cluster.answers.values():
        kept = [line for line in answers[etcd_member.METRICS].splitlines() if "quota" not in line]
        answers[etcd_member.METRICS] = "\n".join([*kept, "etcd_server_quota_backend_bytes 1e+06"])
    own[etcd_member.METRICS] += (
        "\netcd_debugging_mvcc_current_revision 9"
        f"\netcd_debugging_mvcc_compact_revision {compacted}"
    )
    await cluster.look()


@scenario()
async def leadership_transfer(session: Session) -> None:
    cluster = play(session, "quiet")
    await cluster.look(1)
    elect(cluster, AT_N1, 9)
    await cluster.look()
    await cluster.look(16, 4)


@scenario()
async def no_leader(session: Session) -> None:
    cluster = play(session, "quiet")
    for answer in cluster.answers.values():
        answer[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", answer[etcd_member.STATUS])
    await cluster.look(4, 1)


@scenario()
async def no_inbound_links(session: Session) -> None:
    cluster = play(session, "unreachable")
    cluster.named = ["27901"]
    await cluster.look(3)


@scenario()
async def missing_link(session: Session) -> None:
    cluster = play(session, "quiet")
    part(cluster, AT_N1, AT_N3)
    await cluster.look(3)


@scenario()
async def member_waits_for_majority(session: Session) -> None:
    shorten(session.patch, 0.8, "REQUEST_TIMEOUT_S", "FIRST_REQUEST_TIMEOUT_S")
    cluster = play(session, "waits_for_majority")
    cluster.paused = {"27902"}
    await cluster.look(1)


@scenario()
async def slow_reads(session: Session) -> None:
    cluster = play(session, "quiet")
    cluster.slow = {etcd_member.RANGE: 60}
    await cluster.look(2)
    await cluster.look(2)


@scenario()
async def added_member_never_started(session: Session) -> None:
    cluster = play(session, "forced_new_cluster")
    (answer,) = cluster.answers.values()
    answer[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", answer[etcd_member.STATUS])
    added = '{"ID":"5","peerURLs":["http://127.0.0.2:2380"]}]'
    answer[etcd_member.MEMBERS] = answer[etcd_member.MEMBERS].replace("]}]", f"]}},{added}")
    await cluster.look()


@scenario()
async def member_cut_off(session: Session) -> None:
    cluster = play(session, "quiet")
    own = cluster.answers[AT_N3]
    own[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", own[etcd_member.STATUS])
    await cluster.look(4, 1)


@scenario()
async def members_fall_behind(session: Session) -> None:
    cluster = play(session, "quiet")

    def write(port: str, index: int, fields: str = "raft(?:Applied)?Index") -> None:
        text = cluster.answers[port][etcd_member.STATUS]
        cluster.answers[port][etcd_member.STATUS] = re.sub(
            rf'({fields}":)"\d+"', rf'\g<1>"{index}"', text
        )

    for second in range(8):
        for port in (AT_N1, AT_N2):
            write(port, 10_000 + 1_000 * second)
        write(AT_N3, 10_000 + 1_000 * second - 900)
        await cluster.look(1, 1)
    for second in range(8, 16):
        write(AT_N2, 10_000 + 1_000 * second)
        # The leader can commit only while one follower receives the entries.
        write(AT_N1, 10_000 + 1_000 * second, fields="raftIndex")
        await cluster.look(1, 1)


@scenario()
async def mixed_versions(session: Session) -> None:
    cluster = play(session, "quiet")
    own = cluster.answers[AT_N3]
    own[etcd_member.STATUS] = own[etcd_member.STATUS].replace('"3.4.16"', '"3.6.5"')
    await cluster.look()


@scenario()
async def corruption_alarm(session: Session) -> None:
    cluster = play(session, "quiet")
    raised = f'"errors":["memberID:{id_of(cluster, AT_N3)}  alarm:CORRUPT"],"version"'
    for answer in cluster.answers.values():
        answer[etcd_member.STATUS] = answer[etcd_member.STATUS].replace('"version"', raised)
    await cluster.look()


@scenario()
async def member_removed(session: Session) -> None:
    cluster = play(session, "quiet")
    await cluster.look(1)
    member = re.compile(rf',?\{{"ID":"{id_of(cluster, AT_N3)}"[^}}]*\}}')
    kill(cluster, AT_N3)
    for answer in cluster.answers.values():
        answer[etcd_member.MEMBERS] = member.sub("", answer[etcd_member.MEMBERS])
    await cluster.play()
    await cluster.look(5)


@scenario()
async def forced_new_cluster(session: Session) -> None:
    cluster = play(session, "forced_new_cluster")
    await cluster.look(2)
    cluster = play(session, "forced_new_cluster")
    cluster.named += ["25142", "25143"]
    await cluster.look(2)


@scenario()
async def unknown_address(session: Session) -> None:
    cluster = play(session, "quiet")
    cluster.named += ["42379"]
    await cluster.look(2)
    kill(cluster, AT_N3)
    await cluster.play()
    await cluster.look(5)


@scenario(all_listed=(["25141", "25142", "25143"],), one_listed=(["25142"],))
async def two_clusters(session: Session, named: list[str]) -> None:
    cluster = play(session, "restored_alone")
    cluster.named = named
    await cluster.look()


@scenario()
async def remains_of_old_cluster(session: Session) -> None:
    cluster = play(session, "restored_alone")
    cluster.named = ["25141", "25142"]
    del cluster.answers["25143"]
    old = cluster.answers["25142"]
    old[etcd_member.STATUS] = re.sub(r'"leader":"\d+",', "", old[etcd_member.STATUS])
    await cluster.look(4, 1)


@scenario()
async def user_required(session: Session) -> None:
    cluster = play(session, "quiet")
    cluster.token = "one"
    await cluster.look()


@scenario()
async def metrics_hang(session: Session) -> None:
    session.patch.setattr(etcd_member, "REQUEST_TIMEOUT_S", 0.3)
    cluster = play(session, "quiet")
    cluster.slow = {etcd_member.METRICS: 60}
    await cluster.look(0.5)


@scenario()
async def nothing_listens(session: Session) -> None:
    cluster = play(session, "quiet")
    cluster.answers.clear()
    await cluster.look()


@scenario()
async def healthy_for_a_while(session: Session) -> None:
    await play(session, "quiet").look(2)
