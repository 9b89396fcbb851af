"""Tests of the health checks for etcd clusters, with recorded responses and with real members."""

from __future__ import annotations

import asyncio
import json
import re
import subprocess
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import suppress
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from cluster.observe.health.findings import assess_health
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poller import Endpoint
from cluster.observe.sources.polled import EngineError, open_adapter
from cluster.values.members import Address, MemberState, NodeId
from masterless.adapters.etcd import adapter as etcd
from masterless.adapters.etcd import client as etcd_member
from masterless.cli.text.status_report import build_status
from tests.compat.support import masterless
from tests.masterless.adapters.etcd import scenarios
from tests.masterless.adapters.etcd.recorded import START, Recorded
from tests.masterless.adapters.etcd.scenarios import AT_N2, AT_N3, shorten
from tests.masterless.adapters.etcd.servers import Members, each_server
from tests.masterless.adapters.watcher import now, watching
from tests.support.loopback import free_port

N1, N2, N3 = (NodeId(f"n{number}") for number in (1, 2, 3))
Play = Callable[..., Recorded]


@pytest.fixture
async def play(monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Play]:
    played: list[Recorded] = []

    def begin(name: str) -> Recorded:
        played.append(Recorded(monkeypatch, name))
        return played[-1]

    yield begin
    for each in played:
        await each.close()


@pytest.mark.parametrize(
    ("case", "diagnosis", "nodes", "must_start"),
    [
        ("dead", "no-spare/member-down", "n3", ""),
        ("lost", "queries-refused/no-majority", "n2 n3", "n2 n3"),
        ("nospace", "writes-refused/full-compact", "n1 n2 n3", ""),
    ],
)
async def test_first_finding_is_the_effect_on_clients(
    case: str, diagnosis: str, nodes: str, must_start: str
) -> None:
    seen = await scenarios.recording.last(case)
    seen.expect(diagnosis, nodes, must_start=must_start)
    assert seen.finding.clients_served == (case == "dead")
    assert all(seen.finding.impact[1:] in seen.diagnosis(width) for width in (120, 80))


async def test_healthy_cluster_names_its_leader(play: Play) -> None:
    cluster = play("quiet")
    result = await cluster.look()
    assert (result.fine, result.agree, result.ring, cluster.unsettled) == (True, True, None, False)
    assert [node.name for node in result.nodes if node.rule is not None and node.rule.leads] == [N2]
    assert set(cluster.asked) <= etcd_member.ALLOWED


@pytest.mark.slow
async def test_dead_leader_is_replaced_and_the_gap_is_reported() -> None:
    _, electing, _, elected = await scenarios.leader_dies.run()
    electing.expect("queries-refused/no-leader", "n2")
    assert (electing.poll.unsettled, electing.poll.failures) == (True, {N2: "refused"})
    elected.expect("no-spare/leader-replaced", "n2", "n3", "1.2 s")
    assert len(elected.diagnoses) == 1, "the new leader is reported once"
    (record,) = elected.view.incidents
    assert (record.stage("promoted").witness, bool(record.stage("covered").ended)) == (N3, True)


@pytest.mark.slow
async def test_hung_leader_blocks_all_clients_until_it_is_replaced() -> None:
    _, hung, replaced, two_hung = await scenarios.leader_hangs.run()
    hung.expect("queries-refused/leader-hung", "n2", "limits")
    assert (hung.poll.unsettled, hung.poll.failures) == (True, {N2: "timeout"})
    replaced.expect("member-away/member-hung", "n2", "n1", "n3", "kill -CONT", "limits")
    assert "kill -CONT" in "".join(line for line in replaced.home(80) if "Action needed" in line)
    assert "leader-changed/new-leader" in replaced.diagnoses
    two_hung.expect("queries-refused/majority-hung", "n1 n2", "kill -CONT", "limits")


@pytest.mark.slow
async def test_silent_leader_that_confirms_reads_blocks_only_its_own_clients(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.8, "REQUEST_TIMEOUT_S")
    cluster = play("quiet")
    await cluster.look(1)
    cluster.paused = {AT_N2}
    await cluster.look(1, every=0.5)
    cluster.observations[-1].expect("member-away/member-hung", "n2", "limits")


async def test_only_listed_member_that_hangs_is_a_timeout() -> None:
    seen = await scenarios.all_hang_from_the_start.last()
    assert seen.failure is not None
    assert seen.failure.kind == "timeout"


@pytest.mark.slow
async def test_total_outage_with_a_late_member_is_polled_again() -> None:
    seen = await scenarios.all_fail.last()
    assert seen.poll.unsettled


async def test_stopped_members_are_to_be_started_when_none_responds() -> None:
    seen = await scenarios.all_fail.last()
    seen.expect("queries-refused/all-silent", "n1 n2 n3", must_start="n2 n3")
    assert [re.findall(r"n\d", step) for step in seen.finding.steps] == [[N1], [N2, N3]]
    assert seen.poll.failures == {N1: "timeout", N2: "refused", N3: "refused"}
    assert seen.failure is not None
    assert seen.failure.detail.startswith(seen.poll.silent[N1])
    assert seen.failure.detail.count("127.0.0.1:") == 3


async def test_hung_member_is_named_once_even_if_its_peers_have_noticed() -> None:
    seen = await scenarios.follower_hangs.last()
    assert seen.diagnoses == ["member-away/member-hung", "no-spare/member-hung"]
    assert {"member-away", "no-spare"} <= {*seen.codes}
    assert seen.status.verdict.count("n3") == 1


@pytest.mark.parametrize(
    ("variant", "subcode", "size"),
    [
        ("nearly_full", "nearly-full-defragment", "970 kB"),
        ("fragmented", "at-quota-defragment", "1.1 MB"),
        ("uncompacted", "at-quota-compact", "1.1 MB"),
        ("compacted", "at-quota-raise-quota", "1.1 MB"),
    ],
)
async def test_advice_for_a_full_database_depends_on_its_content(
    variant: str, subcode: str, size: str
) -> None:
    seen = await scenarios.database_fills.last(variant)
    seen.expect(f"space-short/{subcode}", "n1", size, "1.0 MB")


@pytest.mark.parametrize(
    ("variant", "remedy"),
    [
        ("filling", "raise-quota"),
        ("filling_fragmented", "defragment"),
        ("filling_uncompacted", "compact"),
    ],
)
async def test_database_that_approaches_its_quota_is_a_notice(variant: str, remedy: str) -> None:
    seen = await scenarios.database_fills.last(variant)
    seen.expect(f"quota-used/filling-{remedy}", "n1", "870 kB", "1.0 MB")
    assert not seen.finding.alarm


@pytest.mark.slow
async def test_leadership_transfer_is_reported_briefly_and_is_no_alarm() -> None:
    _, transferred, later = await scenarios.leadership_transfer.run()
    transferred.expect("leader-changed/new-leader", "n1", "0.25 s")
    assert later.diagnoses == []


async def test_election_that_does_not_end_is_an_alarm() -> None:
    seen = await scenarios.no_leader.last()
    seen.expect("queries-refused/no-leader", "")
    assert not seen.poll.unsettled


@pytest.mark.slow
async def test_member_that_accepts_no_peer_connection_is_alive_and_an_alarm() -> None:
    seen = await scenarios.no_inbound_links.last()
    seen.expect("links-missing/no-inbound-link", "e2", "e1", "e3", "--listen-peer-urls")
    assert (seen.codes, seen.finding.clients_served) == (["links-missing"], True)
    assert {node.state for node in seen.status.nodes} == {"alive"}


@pytest.mark.slow
async def test_two_unconnected_members_depend_on_the_third() -> None:
    seen = await scenarios.missing_link.last()
    seen.expect("no-spare/depends-on-member", "n2")
    assert (seen.codes, seen.finding.clients_served) == (["no-spare", "links-missing"], True)
    assert (seen.view.adapter_findings[1].subcode, seen.view.adapter_findings[1].nodes) == (
        "no-link",
        (N1, N3),
    )


async def test_member_that_waits_for_a_majority_needs_no_start() -> None:
    seen = await scenarios.member_waits_for_majority.last()
    assert (seen.diagnoses, seen.finding.must_start) == (
        ["queries-refused/no-majority"],
        ("e3", "7b12b3b9"),
    )
    assert "7b12b3b9" in seen.view.nodes, "a voter that has never started has a row"
    assert re.findall(r"\d", seen.finding.cause) == ["2", "4", "3"]


@pytest.mark.slow
async def test_reads_are_an_alarm_only_if_they_stay_slow() -> None:
    first, later = await scenarios.slow_reads.run()
    assert (first.status.fine, first.poll.unsettled) == (True, True)
    later.expect("answers-slow/slow-reads", "n1 n2 n3", " 2 s")
    assert later.codes == ["answers-slow"]


async def test_added_member_must_be_started_if_the_majority_needs_it() -> None:
    seen = await scenarios.added_member_never_started.last()
    seen.expect("queries-refused/no-majority", "5", "127.0.0.2:2380", must_start="5")


@pytest.mark.slow
async def test_added_member_has_one_row_after_its_start(play: Play) -> None:
    cluster = play("dead")
    for answer in cluster.answers.values():
        answer[etcd_member.MEMBERS] = answer[etcd_member.MEMBERS].replace('"name":"n3",', "")
    assert len({*(await cluster.look(1)).reasons[0].nodes} - {N1, N2, N3}) == 1
    await cluster.play("quiet")
    status = await cluster.look(2)
    assert [node.name for node in status.nodes] == [N1, N2, N3]
    assert (status.fine, cluster.view.incidents) == (True, ())
    assert "left" not in {event.kind for event in cluster.view.events}


@pytest.mark.slow
async def test_unstarted_voter_has_advice_although_a_vote_is_spare(play: Play) -> None:
    cluster = play("quiet")
    added = '{"ID":"4","name":"n4"},{"ID":"5","peerURLs":["http://127.0.0.2:2380"]}'
    for answer in cluster.answers.values():
        answer[etcd_member.MEMBERS] = answer[etcd_member.MEMBERS].replace("]}]", f"]}},{added}]")
        answer[etcd_member.METRICS] += '\netcd_network_active_peers{Remote="4"} 1'
    await cluster.look(2)
    cluster.observations[-1].expect("member-away/unstarted-voter", "5", "member remove 5")


@pytest.mark.slow
async def test_only_survivor_confirms_the_failures_and_no_dead_member_leads(play: Play) -> None:
    cluster = play("quiet")
    await cluster.look(1)
    await cluster.play("lost")
    await cluster.look(4)
    for seen in (cluster.observations[-1], await scenarios.recording.last("lost")):
        assert {i.subject: i.confirmed for i in seen.view.incidents} == {N2: True, N3: True}
        assert "leads" not in "".join(seen.home(120))


async def test_member_that_is_cut_off_rejects_its_clients() -> None:
    (await scenarios.member_cut_off.last()).expect("queries-refused/cut-off", "n3")


@pytest.mark.slow
async def test_member_is_behind_only_if_it_lacks_old_entries() -> None:
    observations = await scenarios.members_fall_behind.run()
    assert not any(seen.status.reasons for seen in observations[:8])
    observations[-1].expect("copies-missing/log-behind", "n1 n3", "8,900")
    assert observations[-1].finding.clients_served


async def test_mixed_versions_are_no_alarm() -> None:
    seen = await scenarios.mixed_versions.last()
    seen.expect("versions-differ/members", "n1 n2 n3", "3.4.16", "3.6.5")


async def test_alarm_names_the_member_that_raised_it() -> None:
    (await scenarios.corruption_alarm.last()).expect("writes-refused/corrupt", "n3", "CORRUPT")


@pytest.mark.slow
async def test_removed_member_has_left_and_two_members_are_no_alarm() -> None:
    seen = await scenarios.member_removed.last()
    seen.expect("no-spare/two-members", "")
    assert seen.status.fine
    assert {node.name: node.state for node in seen.status.nodes}[N3] == "left"


@pytest.mark.slow
async def test_listed_members_are_missed_after_a_forced_new_cluster() -> None:
    one_listed, three_listed = await scenarios.forced_new_cluster.run()
    assert one_listed.status.fine
    three_listed.expect("member-away/unknown-address-alone", "", "e1")
    assert three_listed.finding.impact.count("127.0.0.1:") == 2


@pytest.mark.slow
async def test_unknown_address_is_reported_unless_it_may_be_a_stopped_member() -> None:
    healthy, one_stopped = await scenarios.unknown_address.run()
    (address,) = healthy.poll.silent
    healthy.expect("member-away/unknown-address", "", address)
    assert one_stopped.diagnoses == ["no-spare/member-down"]
    assert one_stopped.codes == ["no-spare", "member-away"]


@pytest.mark.parametrize("variant", scenarios.two_clusters.variants)
async def test_two_clusters_in_one_address_are_distinguished(variant: str) -> None:
    seen = await scenarios.two_clusters.last(variant)
    seen.expect("data-diverges/two-clusters", "e1 e2 e3")
    assert "no-spare" in seen.codes
    assert "member-away" not in seen.codes
    assert {n.name: n.state for n in seen.status.nodes} == dict.fromkeys(
        ("e1", "e2", "e3"), "alive"
    )


async def test_remaining_member_of_an_old_cluster_rejects_writes() -> None:
    seen = await scenarios.remains_of_old_cluster.last()
    seen.expect("queries-refused/other-cluster", "e2 e1")


async def test_missing_user_is_an_authentication_error() -> None:
    error = (await scenarios.user_required.last()).failure
    assert isinstance(error, etcd_member.EtcdError)
    assert (error.kind, error.subcode) == ("auth", "user-required")


async def test_member_whose_metrics_hang_still_responds() -> None:
    seen = await scenarios.metrics_hang.last()
    assert (seen.status.reasons, seen.status.agree, len(seen.poll.rows)) == ([], True, 3)


async def test_single_slow_read_does_not_count_as_sustained(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now = START

    class Slow(etcd_member.EtcdSession):
        took_s = 0.0

        async def request(self, address: Address, path: str, body: bytes | None = None) -> bytes:
            nonlocal now
            now += round(self.took_s * 1e6)
            return b"{}"

    monkeypatch.setattr(etcd.clock, "now", lambda: now)
    access = Slow("", "", None)
    endpoint = Endpoint[etcd_member.EtcdMember](
        [Address("127.0.0.1:1")], lambda: None, is_seed=True
    )
    member = etcd_member.EtcdMember(endpoint, access, lambda: False)
    for access.took_s, lasts_s, longest_s in ((4, 4, 4), (0.01, 0, 0), (1, 1, 1), (3, 4, 3)):
        await member.measure_read_latency()
        assert member.read_slowness(now) == (lasts_s * 1_000_000, longest_s * 1_000_000)


@pytest.mark.slow
async def test_without_metrics_only_a_refused_connection_is_a_failure(play: Play) -> None:
    cluster = play("quiet")
    for answer in cluster.answers.values():
        del answer[etcd_member.METRICS]
    assert not (await cluster.look()).reasons
    del cluster.answers[AT_N3]
    await cluster.play()
    assert (await cluster.look(1)).reasons[0].word == "no-spare"


@pytest.mark.slow
async def test_token_is_cached_and_refetched_when_rejected(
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


async def test_rejected_password_is_sent_once_for_all_members(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ETCDCTL_USER", "root:wrong")
    cluster = play("quiet")
    cluster.token, cluster.named = "one", [*cluster.answers]
    await cluster.look(3)
    assert cluster.asked.count(etcd_member.LOGIN) == 1
    assert set(cluster.observations[-1].poll.failures.values()) == {"auth"}


@pytest.mark.parametrize("address", scenarios.INVALID_ADDRESSES)
def test_invalid_address_is_rejected_without_revealing_the_password(address: str) -> None:
    with pytest.raises(EngineError) as caught:
        open_adapter(address, lambda _: None)
    assert "secret" not in str(caught.value)


@pytest.mark.slow
async def test_adapter_waits_for_a_slow_first_response(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, 0.05, "REQUEST_TIMEOUT_S")
    cluster = play("quiet")
    cluster.slow = {etcd_member.STATUS: 0.3}
    await cluster.look()
    assert cluster.adapter is not None
    assert (len(cluster.view.nodes) > 0, cluster.adapter.failure) == (True, None)


async def first_error(port: int | None) -> PollError:
    adapter = etcd.open_engine("etcd", f"127.0.0.1:{port}", None)
    await adapter.look(250_000)
    await adapter.close()
    assert adapter.failure is not None
    return adapter.failure


async def test_closed_port_is_a_refused_connection() -> None:
    port = free_port()
    error = await first_error(port)
    assert error.kind == "refused"
    assert f"127.0.0.1:{port}" in error.detail


async def test_masterless_node_is_distinguished_from_an_etcd_member() -> None:
    async def nothing(_: web.Request) -> web.Response:
        return web.json_response({"error": "no such path", "detail": "ask for /"}, status=404)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", nothing)
    async with TestServer(app, host="127.0.0.1") as server:
        error = await first_error(server.port)
    assert isinstance(error, etcd_member.EtcdError)
    assert (error.kind, error.subcode) == ("wrong-protocol", "masterless-node")


# --- real members ----------------------------------------------------------------------------------


@pytest.fixture
def three(tmp_path: Path, server: str) -> Generator[Members]:
    begun = Members(tmp_path, 3, server=server)
    yield begun
    begun.end()


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@each_server
async def test_real_cluster_recovers_from_loss_of_leader_and_majority(
    three: Members,
) -> None:
    async with watching(f"etcd://{three.address()},{three.address(1)},{three.address(2)}") as seen:

        def leaders() -> list[NodeId]:
            nodes = seen.view.nodes.values()
            return [n.name for n in nodes if n.rule.leads and seen.agreed(n.name) is not None]

        def fine() -> bool:
            return (
                len(seen.view.nodes) == 3
                and build_status(seen.view, now()).fine
                and bool(leaders())
            )

        await seen.until("three that agree", fine)
        await seen.until("full evidence", lambda: not assess_health(seen.view, now()).unverified)
        (first,) = leaders()
        three.kill(int(first[1]) - 1)

        def followed() -> bool:
            return any(i.subject == first and i.stage("covered").ended for i in seen.view.incidents)

        await seen.until("a new leader", followed)
        assert seen.agreed(first) is MemberState.DEAD
        assert seen.reports("no-spare/", first)
        second = seen.record(first).stage("promoted").witness
        three.kill(int(second[1]) - 1)
        await seen.until("no majority", lambda: seen.reports("queries-refused/no-majority"))
        for name in (first, second):
            three.start(int(name[1]) - 1)
        await seen.until("all is well", fine)


@pytest.mark.slow
@pytest.mark.real
@each_server
async def test_advice_admits_a_replacement_that_started_as_a_new_cluster(three: Members) -> None:
    async def change_members(*arguments: str) -> None:
        """Repeat the change, which etcd rejects until its members have been connected for 5 s."""
        async with asyncio.timeout(60):
            while True:
                with suppress(subprocess.CalledProcessError):
                    await asyncio.to_thread(three.etcdctl, "member", *arguments)
                    return
                await asyncio.sleep(0.5)

    async def start_until_rejected(*options: str) -> None:
        log.write_text("")
        three.start(2, *options, "--log-level=warn")
        await seen.until("a rejection", lambda: "cluster ID mismatch" in log.read_text())

    address = f"etcd://{three.address()},{three.address(1)},{three.address(2)}"
    log, data = three.folder / "2.log", three.folder / "2"
    async with watching(address) as seen:
        await seen.until("three that agree", lambda: seen.is_healthy(3))
        three.etcdctl("put", "key", "value")
        old_id = re.findall(r"(\w+), started, n3,", three.etcdctl("member", "list"))[0]
        await change_members("remove", old_id)
        three.kill(2)
        data.rename(three.folder / "removed")
        peer_url = f"http://127.0.0.1:{three.clients[2] + 10_000}"
        await change_members("add", "n3", f"--peer-urls={peer_url}")
        await start_until_rejected("--initial-cluster-state=new", "--initial-cluster-token=other")

        output = await asyncio.to_thread(masterless, "status", address, "--json", status=1)
        steps = [each["next_step"] for each in json.loads(output)["reasons"] if each["next_step"]]
        (step,) = set(steps)
        assert re.search(f"{peer_url} .* existing.* new, .* data directory", step)

        three.kill(2)
        await start_until_rejected("--initial-cluster-state=existing")  # The option isn't enough.
        three.kill(2)
        data.rename(three.folder / "aside")
        three.start(2, "--initial-cluster-state=existing", "--initial-cluster-token=other")
        await seen.until("three that agree again", lambda: seen.is_healthy(3))
    read = ["etcdctl", f"--endpoints={three.address(2)}", "get", "key", "--print-value-only"]
    assert await asyncio.to_thread(subprocess.check_output, read) == b"value\n"


@pytest.mark.slow
async def test_renewed_password_file_ends_the_rejection_for_all_members(
    play: Play, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("ETCDCTL_USER", "root")
    file = tmp_path / "password"
    file.write_text("wrong")
    cluster = play("quiet")
    cluster.token, cluster.named = "one", [*cluster.answers]
    cluster.options = f"?password-file={file}"
    assert not (await cluster.look(3)).fine
    file.write_text("right")
    assert (await cluster.look(3)).fine
    assert not cluster.observations[-1].poll.failures
    assert cluster.asked.count(etcd_member.LOGIN) == 2
