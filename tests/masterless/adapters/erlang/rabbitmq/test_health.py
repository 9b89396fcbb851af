"""Tests of the RabbitMQ checks against the recorded responses of three real brokers."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.observe.state.requirements import replicas_in_state, unmet_requirements
from cluster.observe.wording.finding_text import describe_finding, headline
from masterless.adapters.erlang.diagnoses import DIAGNOSES
from masterless.adapters.erlang.dist.terms import Atom, Map, Pid, encode_term
from masterless.adapters.erlang.health.versions import version_notices
from masterless.adapters.erlang.node_details import NodeResponses
from masterless.adapters.erlang.rabbitmq.full_queues import read_full_queues
from masterless.adapters.erlang.rabbitmq.match_specs import (
    APPLIED_INDEX,
    RAFT_METRICS,
    STREAM_COORDINATOR,
)
from masterless.adapters.erlang.rabbitmq.state import (
    FullQueue,
    LogPosition,
    Permission,
    ReplicaSet,
    TenantLimit,
)
from masterless.adapters.erlang.rabbitmq.tenant_limits import read_localhost_users, read_permissions
from masterless.adapters.erlang.replies import UnreachableNodes
from masterless.adapters.erlang.rpc.calls import RemoteCall
from masterless.adapters.erlang.runtime_state import DistributionSettings, GlobalLock
from tests.masterless.adapters.erlang.rabbitmq.brokers import MQ1, MQ2, MQ3, NAMES
from tests.masterless.adapters.erlang.rabbitmq.recorded import (
    call_key,
    evidence_for,
    findings_for,
    load,
    replay,
    replay_node,
)
from tests.masterless.adapters.erlang.scenarios import SLOW_SERVER, changed

NO_MAJORITY = [("no-queue-majority", MQ2, MQ3), ("no-metadata-majority", MQ2, MQ3)]
EXPECTED = {
    "healthy": [],
    "alarms": [("memory-alarm", MQ2), ("disk-alarm", MQ3)],
    "maintenance": [("maintenance", MQ3)],
    "two_stopped": [*NO_MAJORITY, ("stopped", MQ2, MQ3)],
    "minority_paused": [("paused", MQ3)],
    "partitioned": [("partitioned", MQ1, MQ2, MQ3)],
    "one_down": [("node-down", MQ3), ("partition-handling-differs", MQ2)],
    "last_node_paused": [("paused", MQ1), ("node-down", MQ2, MQ3)],
    "khepri_healthy": [],
    "khepri_suspended": [("listener-closed", MQ2)],
    "khepri_two_down": [*NO_MAJORITY, ("node-down", MQ2, MQ3)],
}
ORDERS = (Atom("resource"), b"/", Atom("queue"), b"orders")
RAFT_NAME = Atom("%2F_orders")
QUEUES, RAFT = "ets:select(rabbit_khepri_queue", "ets:select(ra_state"


def summary(answers):
    return [(f.subcode.removeprefix("rabbitmq-"), *f.nodes) for f in findings_for(answers)]


def with_broker(state, **fields):
    return state._replace(broker=state.broker._replace(**fields))


@pytest.mark.parametrize("state", EXPECTED)
async def test_recorded_state_has_only_rabbitmq_findings(state):
    assert summary(await replay(state)) == EXPECTED[state]


@pytest.mark.slow
async def test_wording():
    findings = [(state, f) for state in EXPECTED for f in findings_for(await replay(state))]
    text = "\n".join(f"{state}: {describe_finding(finding)}" for state, finding in findings)
    assert "mnesia" not in text.lower()
    assert f"{text}\n" == Path(__file__).with_name("findings.txt").read_text()


def rows(*terms):
    return [*terms], Atom("$end_of_table")


async def replay_with(state, name, prefix, response):
    """Replay one broker's recorded responses, but substitute `response` for the first call whose
    name starts with `prefix`.
    """
    responses = load(state)[name]
    call = next(call for call in responses if call.startswith(prefix))
    return await replay_node(name, responses | {call: encode_term(response).hex()})


@pytest.mark.parametrize(("limit", "expected"), [(3, [("tenant-limit",)]), (4, [])])
async def test_tenant_limit_counts_the_connections_of_all_brokers(limit, expected):
    connections = {TenantLimit("vhost", "/", limit): 1}
    answers = await replay("healthy")
    answers = {n: with_broker(s, tenant_connections=connections) for n, s in answers.items()}
    assert summary(answers) == expected


@pytest.mark.parametrize(
    ("full", "permitted", "is_alarm"),
    [
        (["user:ada"], ["ada:shop"], True),
        (["user:ada"], ["ada:shop", "bob:shop"], False),
        (["user:ada", "user:bob"], None, False),
        (["vhost:shop"], ["ada:shop"], True),
        (["vhost:shop"], ["ada:shop", "ada:mail"], False),
        (["vhost:shop"], None, False),
        (["vhost:shop", "vhost:mail"], None, True),
        (["vhost:shop", "user:bob"], ["ada:shop", "bob:mail"], True),
    ],
)
async def test_full_quota_is_a_notice_unless_no_client_can_connect(full, permitted, is_alarm):
    answers = await replay("healthy")
    connections = {TenantLimit(*tenant.split(":"), 1): 1 for tenant in full}
    answers[MQ1] = with_broker(
        answers[MQ1],
        tenant_connections=connections,
        virtual_hosts=frozenset({"shop", "mail"}),
        permissions=permitted and frozenset(Permission(*pair.split(":")) for pair in permitted),
    )
    findings = findings_for(answers)
    assert {finding.alarm for finding in findings} == {is_alarm}
    assert set(map(DIAGNOSES.effect_of, findings)) == {"affected" if is_alarm else "none"}
    for tenant in connections:
        assert any(tenant.name in finding.impact for finding in findings)


@pytest.mark.parametrize(
    ("users", "guest_connections", "subcode"),
    [
        (["ada", "guest"], 0, "localhost-only"),
        (["ada", "guest"], 1, "tenant-full"),
        (["ada", "guest", "bob"], 0, "tenant-full"),
        (["ada"], 0, "tenant-limit"),
    ],
)
async def test_unused_localhost_user_does_not_hide_a_full_quota(users, guest_connections, subcode):
    answers = await replay("healthy")
    answers[MQ1] = with_broker(
        answers[MQ1],
        tenant_connections={TenantLimit("user", "ada", 1): 1},
        permissions=frozenset(Permission(user, "/") for user in users),
        localhost_users={"guest": 0},
    )
    answers[MQ2] = with_broker(answers[MQ2], localhost_users={"guest": guest_connections})
    assert summary(answers) == [(subcode,)]


async def test_localhost_users_are_read_with_their_connections():
    responses = iter([(Atom("ok"), [b"guest", b"cron"]), [(b"ada", 3), (b"cron", 2)]])

    async def respond(_calls):
        return [next(responses)]

    assert await read_localhost_users(respond, MQ1) == {"guest": 0, "cron": 2}


@pytest.mark.parametrize(
    ("backends", "rows", "expected"),
    [
        (["internal"], 1, {("ada", "/")}),
        (["internal"], 1_000, None),
        (["internal", "ldap"], 1, None),
    ],
)
async def test_permissions_are_known_only_if_the_table_has_all_of_them(backends, rows, expected):
    async def respond(_calls):
        setting = Atom("ok"), [Atom(f"rabbit_auth_backend_{name}") for name in backends]
        return [setting, ([(b"ada", b"/")] * rows, Atom("$end_of_table"))]

    assert await read_permissions(respond, "mnesia") == expected


async def test_blocked_user_is_not_a_leak_and_does_not_hide_a_full_vhost():
    connections = {TenantLimit("user", "ada", 0): 0, TenantLimit("vhost", "/", 5): 5}
    answers = await replay("healthy")
    answers[MQ1] = with_broker(answers[MQ1], tenant_connections=connections)
    user, vhost = map(describe_finding, findings_for(answers))
    assert ("`ada`" in user, "leaks" in user) == (True, False)
    assert ("`/`" in vhost, "leaks" in vhost) == (True, True)


def requirements(answers):
    return {r.subject: (r.needed, *r.nodes) for r in evidence_for(answers).requirements}


@pytest.mark.slow
@pytest.mark.parametrize("state", EXPECTED)
async def test_members_are_known_and_every_response_is_understood(state):
    assert evidence_for(await replay(state)).members == NAMES
    assert not [s for name, raw in load(state).items() if (s := (await replay_node(name, raw))[1])]


async def test_evidence_states_what_each_type_of_queue_needs():
    both = {
        "stream `events`": (2, *NAMES),
        "quorum queue `orders`": (2, *NAMES),
        "the stream coordinator": (2, *NAMES),
        "client connections": (1, *NAMES),
    }
    assert requirements(await replay("healthy")) == both | {
        "classic queue `jobs`": (1, MQ1),
        "mirrored queue `mirrored`": (1, *NAMES),
        "the majority for pause_minority": (2, *NAMES),
    }
    assert requirements(await replay("khepri_healthy")) == both | {
        "classic queue `jobs` and classic queue `mirrored`": (1, MQ1),
        "the metadata store": (2, *NAMES),
    }


async def test_drained_broker_and_blocked_publishers_are_not_usable():
    drained = requirements(await replay("maintenance"))
    assert drained["quorum queue `orders`"] == (2, MQ1, MQ2)
    assert drained["client connections"] == (1, MQ1, MQ2)
    evidence = evidence_for(await replay("alarms"))
    for stopped, is_blocked in (([], True), ([MQ2], True), ([MQ2, MQ3], False)):
        unmet = [each.requirement.subject for each in unmet_requirements(evidence, stopped)]
        assert ("publishing" in unmet) == is_blocked


async def test_pause_if_all_down_needs_one_of_its_nodes():
    setting = Atom("ok"), (Atom("pause_if_all_down"), [Atom(MQ2)], Atom("ignore"))
    answers = await replay("healthy")
    answers[MQ1], _ = await replay_with("healthy", MQ1, "application:get_env(rabbit,cl", setting)
    assert requirements(answers)["the nodes for pause_if_all_down"] == (1, MQ2)


async def test_migration_to_khepri_needs_every_broker():
    answers = await replay("healthy")
    answers[MQ1] = with_broker(answers[MQ1], store="migrating")
    assert requirements(answers)["the migration to Khepri"] == (3, *NAMES)


@pytest.mark.parametrize(
    ("row", "expected", "is_operation"),
    [
        (("follower", "promotable"), (2, MQ1, MQ2), True),
        (("follower", "non_voter"), (2, MQ1, MQ2), False),
        (("receive_snapshot", "voter"), (2, MQ1, MQ2), True),
        (("pre_vote", "voter"), (2, *NAMES), False),
        (("follower",), (2, *NAMES), False),
    ],
)
async def test_only_voters_that_have_caught_up_are_usable(row, expected, is_operation):
    answers = await replay("khepri_healthy")
    others = [
        (Atom(n), Atom("follower")) for n in ("rabbitmq_metadata", "rabbit_stream_coordinator")
    ]
    response = rows((RAFT_NAME, *map(Atom, row)), *others)
    answers[MQ3], skipped = await replay_with("khepri_healthy", MQ3, RAFT, response)
    found = requirements(answers)
    assert (found["quorum queue `orders`"], skipped, summary(answers)) == (expected, {}, [])
    assert (f"the recovery of replicas on {MQ3}" in found) == is_operation


async def test_members_of_a_queue_can_be_a_map():
    members = Map(tuple((Atom(name), b"uid") for name in NAMES))
    response = rows((ORDERS, Atom("rabbit_quorum_queue"), (RAFT_NAME, Atom(MQ1)), members))
    last, skipped = await replay_with("khepri_two_down", MQ1, QUEUES, response)
    finding = findings_for({MQ1: last})[0]
    assert (finding.subcode, finding.must_start) == ("rabbitmq-no-queue-majority", (MQ2, MQ3))
    assert "orders" in finding.impact
    assert not skipped


async def test_classic_queue_is_unavailable_without_its_broker_but_a_mirrored_queue_is_not():
    answers = {
        name: state._replace(connected=state.connected - {MQ1})
        for name, state in (await replay("healthy")).items()
        if name != MQ1
    }
    assert summary(answers) == [("queue-down", MQ1), ("node-down", MQ1)]
    assert "mirrored" not in findings_for(answers)[0].impact


async def test_queues_on_different_brokers_have_separate_findings():
    survivor = (await replay("healthy"))[MQ3]
    queues = frozenset(
        ReplicaSet("classic queue", frozenset({node}), leader=node, name=name)
        for name, node in (("mail", MQ1), ("jobs", MQ2))
    )
    alone = survivor._replace(connected=frozenset())
    mail, jobs, *_ = findings_for({MQ3: with_broker(alone, replica_sets=queues)})
    assert (mail.nodes, jobs.nodes) == ((MQ1,), (MQ2,))
    assert ("mail" in mail.impact, "mail" in jobs.impact) == (True, False)


async def test_crashed_classic_queue_is_reported():
    responses = load("khepri_healthy")[MQ1]
    classic = [call for call in responses if call.startswith(QUEUES)][1]
    response = rows((ORDERS, Pid(Atom(MQ1), 1, 0, 1), [], [], Atom("crashed")))
    answers = await replay("khepri_healthy")
    answers[MQ1], _ = await replay_node(MQ1, responses | {classic: encode_term(response).hex()})
    assert summary(answers) == [("queue-down", MQ1)]


async def test_replicas_that_stopped_on_running_brokers_are_reported():
    answers = await replay("healthy")
    answers[MQ2] = with_broker(answers[MQ2], impaired={RAFT_NAME: "stopped"})
    assert summary(answers) == [("replica-stopped", MQ2)]
    answers[MQ3] = with_broker(answers[MQ3], impaired={RAFT_NAME: "stopped"})
    assert summary(answers) == [("no-queue-majority", MQ2, MQ3)]


@pytest.mark.parametrize("state", ["healthy", "khepri_healthy"])
async def test_stream_replica_that_stopped_is_reported_unless_it_waits_for_the_writer(state):
    answers = await replay(state)
    (writer,) = {s.leader for s in answers[MQ1].broker.replica_sets if s.kind == "stream"}
    other = min({*NAMES} - {writer})
    answers[other], _ = await replay_with(state, other, "gen_server:call", [])
    assert summary(answers) == [("replica-stopped", other)]
    assert other not in requirements(answers)["stream `events`"]
    cut = answers[other]._replace(connected=answers[other].connected - {writer})
    assert ("replica-stopped", other) not in summary(answers | {other: cut})
    answers[writer], _ = await replay_with(state, writer, "gen_server:call", [])
    assert summary(answers) == [("replica-stopped", writer)]


async def test_replica_that_waits_for_drained_brokers_is_not_blamed():
    answers = await replay("khepri_healthy")
    answers[MQ1] = with_broker(answers[MQ1], impaired={RAFT_NAME: "electing"})
    for name in (MQ2, MQ3):
        drained = {"impaired": {RAFT_NAME: "stopped"}, "in_maintenance": True}
        answers[name] = with_broker(answers[name], **drained)
    assert summary(answers) == [("no-queue-majority", MQ2, MQ3), ("maintenance", MQ2, MQ3)]


async def test_broker_whose_metadata_store_has_crashed_is_reported():
    empty = {"ets:select(ra_leaderboard": [], RAFT: Atom("$end_of_table")}
    responses = load("khepri_healthy")[MQ2]
    for prefix, response in empty.items():
        responses |= {c: encode_term(response).hex() for c in responses if c.startswith(prefix)}
    answers = await replay("khepri_healthy")
    answers[MQ2], _ = await replay_node(MQ2, responses)
    assert summary(answers) == [("store-stopped", MQ2)]
    assert requirements(answers)["the metadata store"] == (2, MQ1, MQ3)


async def test_broker_that_came_back_without_its_stream_coordinator_is_reported():
    responses = load("healthy")[MQ2]
    emptied = {"ets:select(ra_leaderboard": [], RAFT: rows((RAFT_NAME, Atom("follower")))}
    for prefix, response in emptied.items():
        responses |= {c: encode_term(response).hex() for c in responses if c.startswith(prefix)}
    answers = await replay("healthy")
    answers[MQ2], _ = await replay_node(MQ2, responses)
    assert summary(answers) == [("replica-stopped", MQ2)]
    assert requirements(answers)["the stream coordinator"] == (2, MQ1, MQ3)


async def test_broker_that_has_not_joined_the_cluster_is_reported():
    answers = await replay("healthy")
    lone = frozenset(["mq4@localhost"])
    alone = answers[MQ1]._replace(connected=frozenset(), mnesia_nodes=lone)
    answers["mq4@localhost"] = with_broker(alone, members=lone, replica_sets=frozenset())
    assert summary(answers) == [("other-cluster", "mq4@localhost")]


async def test_member_that_has_lost_its_disk_is_reported_and_not_usable():
    answers = await replay("khepri_healthy")
    emptied = answers[MQ3]._replace(named=False)
    answers[MQ3] = with_broker(emptied, members=frozenset([MQ3]), replica_sets=frozenset())
    assert summary(answers) == [("other-cluster", MQ3)]
    assert requirements(answers)["the metadata store"] == (2, MQ1, MQ2)


async def test_backlog_of_a_working_broker_is_not_blamed_during_an_outage():
    answers = await replay("khepri_two_down")
    answers[MQ1] = answers[MQ1]._replace(processes=(SLOW_SERVER,))
    assert summary(answers) == EXPECTED["khepri_two_down"]


async def test_start_is_demanded_only_for_a_broker_that_is_known_to_have_exited():
    silent = UnreachableNodes(down_members=frozenset([MQ2, MQ3]))
    findings = findings_for(await replay("khepri_two_down"), silent)
    assert [finding.must_start for finding in findings] == [(), (), ()]


async def test_commands_for_long_names_have_the_option():
    answers = await replay("maintenance")
    answers[MQ3] = answers[MQ3]._replace(distribution=DistributionSettings(long_names=True))
    assert f"--longnames -n {MQ3}" in findings_for(answers)[0].next_step


@pytest.mark.slow
@pytest.mark.parametrize("state", ["healthy", "khepri_healthy"])
async def test_each_missing_or_unknown_response_is_a_skipped_check(state):
    responses = load(state)[MQ1]
    unused = ("erlang:", "ets:select(mnesia_gvar", "rabbit:is_booting")
    if state == "khepri_healthy":
        unused += ("application:get_env(rabbit,cluster_partition_handling",)
    for call in (call for call in responses if not call.startswith(unused)):
        for raw in ("", encode_term((Atom("ok"), Atom("novel"))).hex()):
            assert (await replay_node(MQ1, responses | {call: raw}))[1], call


@pytest.mark.parametrize(
    ("call", "response"),
    [
        (QUEUES, rows(Atom("unknown"))),
        (QUEUES, rows((ORDERS, Atom("rabbit_novel_queue"), (RAFT_NAME, Atom(MQ1)), [Atom(MQ1)]))),
        (QUEUES, rows((ORDERS, Atom("rabbit_quorum_queue"), (RAFT_NAME, Atom(MQ1)), Atom("EXIT")))),
        (RAFT, rows((RAFT_NAME, Atom("novel"), Atom("voter")))),
        (RAFT, rows((RAFT_NAME, Atom("follower"), Atom("novel")))),
        ("ets:select(ra_leaderboard", []),
        ("application:get_key", (Atom("ok"), [*b"5.0.1"])),
    ],
)
async def test_unknown_row_or_version_is_a_skipped_check(call, response):
    assert len((await replay_with("khepri_healthy", MQ1, call, response))[1]) == 1


async def test_newer_minor_version_is_read_and_gets_a_notice():
    response = Atom("ok"), [*b"4.40.0"]
    newer, skipped = await replay_with("khepri_healthy", MQ1, "application:get_key", response)
    assert not skipped
    states = await replay("khepri_healthy") | {MQ1: newer}
    nodes = {name: NodeResponses(broker=state.broker) for name, state in states.items()}
    assert [each.code for each in version_notices(nodes)] == ["versions-differ", "version-untested"]


async def test_virtual_host_that_is_down_is_reported():
    response = Atom("value"), ([b"/", b"shop"], [Atom("true"), Atom("false")]), []
    answers = await replay("healthy")
    answers[MQ3], _ = await replay_with("healthy", MQ3, "erl_eval", response)
    assert summary(answers) == [("vhost-down", MQ3)]
    assert findings_for(answers)[0].next_step.endswith("restart_vhost -p shop")


async def test_unknown_alarm_is_an_alarm():
    answers = await replay("healthy")
    answers[MQ2], _ = await replay_with("healthy", MQ2, "rabbit_alarm", [(Atom("novel"), [])])
    assert summary(answers) == [("other-alarm", MQ2)]


@pytest.mark.parametrize("log", [RAFT_NAME, "rabbitmq_metadata", ("/", "events")])
async def test_replica_that_has_not_stored_old_entries_is_behind(log):
    first, later = await replay("khepri_healthy"), {}
    for name, state in first.items():
        assert log in state.broker.positions
        positions = {log: LogPosition(written=1 if name == MQ3 else 999, committed=999)}
        first[name] = with_broker(state, positions=positions, read_at=0)
        later[name] = with_broker(state, positions=positions, read_at=6_000_000)
    assert replicas_in_state(evidence_for(first), "behind") == []
    assert [each.node for each in replicas_in_state(evidence_for(first, later), "behind")] == [MQ3]


@pytest.mark.parametrize(
    ("listed", "applied", "behind"),
    [(11, 50, []), (11, 11, [MQ3]), (11, None, [MQ3]), (50, None, [])],
)
async def test_stream_coordinator_is_asked_because_its_row_can_be_old(listed, applied, behind):
    first, later = {}, {}
    for name, responses in load("healthy").items():
        in_table, index = (listed, applied) if name == MQ3 else (50, 50)
        server = (STREAM_COORDINATOR, Atom(name))
        table = rows((STREAM_COORDINATOR, in_table, in_table))
        reply = (
            (Atom("ok"), ((index, 1), Atom("true")), server) if index else (Atom("timeout"), server)
        )
        for call, response in (
            (RemoteCall("ets", "select", RAFT_METRICS), table),
            (RemoteCall("ra", "local_query", (server, *APPLIED_INDEX)), reply),
        ):
            responses[call_key(call)] = encode_term(response).hex()
        state, _ = await replay_node(name, responses)
        first[name] = with_broker(state, read_at=0)
        later[name] = with_broker(state, read_at=9_000_000)
    assert [each.node for each in replicas_in_state(evidence_for(first, later), "behind")] == behind


async def test_pause_minority_counts_nodes_whose_broker_is_stopped():
    found = requirements(await replay("two_stopped"))
    assert found["the majority for pause_minority"] == (2, *NAMES)


async def test_dead_members_without_a_vote_are_not_needed():
    last = (await replay("khepri_two_down"))[MQ1]
    last = with_broker(last, impaired={}, non_voters={RAFT_NAME: frozenset([MQ2, MQ3])})
    assert requirements({MQ1: last})["quorum queue `orders`"] == (1, MQ1)


async def test_transient_queue_needs_its_broker_despite_an_unsynchronized_mirror():
    leader, mirror = (Pid(Atom(name), 1, 0, 1) for name in (MQ1, MQ2))
    row = ((*ORDERS[:3], b"mail"), Atom("transient"), leader, [mirror], [], Atom("live"))
    answers = await replay("healthy")
    answers[MQ1], _ = await replay_with("healthy", MQ1, "ets:select(rabbit_queue", rows(row))
    assert requirements(answers)["transient queue `mail`"] == (1, MQ1)
    (behind,) = replicas_in_state(evidence_for(answers), "behind")
    assert behind.node == MQ2
    assert "rabbitmqctl sync_queue -p / -- mail" in behind.next_step


@pytest.mark.parametrize(("state", "is_reported"), [("healthy", True), ("one_down", False)])
async def test_lock_holder_is_not_blamed_while_a_broker_has_a_problem(state, is_reported):
    answers = await replay(state)
    lock = GlobalLock("global", "<0.9.0>", MQ1, is_registry_lock=True, held_s=3.0)
    answers[MQ1] = answers[MQ1]._replace(global_locks=(lock,))
    assert (("global-lock-held", MQ1) in summary(answers)) == is_reported


@pytest.mark.parametrize(("process", "behind"), [("ra_log_wal", [MQ3]), ("rabbit_event", [])])
async def test_replica_with_a_hung_log_writer_is_behind(process, behind):
    answers = await replay("healthy")
    hung = replace(SLOW_SERVER, name=process, consumed_nothing=True)
    answers[MQ3] = answers[MQ3]._replace(processes=(hung,))
    assert [each.node for each in replicas_in_state(evidence_for(answers), "behind")] == behind


async def test_queue_that_lists_a_removed_broker_is_reported():
    members = frozenset({MQ1, MQ2})
    answers = {n: with_broker(s, members=members) for n, s in (await replay("one_down")).items()}
    (finding,) = [each for each in findings_for(answers) if each.code == "copies-missing"]
    assert finding.subcode == "rabbitmq-replica-removed"
    assert DIAGNOSES.effect_of(finding) == "at-risk"
    assert headline(replace(finding, clients_served=True)).endswith(finding.impact)
    assert MQ3 in finding.next_step


@pytest.mark.parametrize(
    ("ready", "is_impaired", "is_full", "is_skipped"),
    [(16, False, False, False), (17, False, True, False), (None, False, False, True), (None, True, False, False)],
)  # fmt: skip
async def test_length_of_a_limited_queue_is_read_or_reported_as_unknown(
    ready, is_impaired, is_full, is_skipped
):
    limit = [
        (b"x-max-length", Atom("long"), 20),
        (b"x-overflow", Atom("longstr"), b"reject-publish"),
    ]
    process, none = (RAFT_NAME, Atom(MQ1)), Atom("undefined")
    overview = (Atom("ok"), ((1, 1), Map(((Atom("num_ready_messages"), ready),))), process)
    responses = {
        "select": rows((ORDERS, process, limit, none, none)),
        "local_query": (Atom("timeout"), process) if ready is None else overview,
    }

    async def send_calls(calls):
        return [responses[call.function] for call in calls]

    full, is_complete = await read_full_queues(send_calls, "khepri", [RAFT_NAME] * is_impaired)
    assert (bool(full), not is_complete) == (is_full, is_skipped)


@pytest.mark.parametrize(
    ("ready", "waiting", "sent", "expected"),
    [(0, 8, 8, []), (0, 9, 8, [(True, True)]), (5, 8, 8, [(False, False)]), (0, 1, 20, [(False, True)])],
)  # fmt: skip
async def test_undelivered_dead_letters_count_towards_the_limit(ready, waiting, sent, expected):
    limit = [
        (b"x-max-length", Atom("long"), 20),
        (b"x-overflow", Atom("longstr"), b"reject-publish"),
    ]
    process, none = (RAFT_NAME, Atom(MQ1)), Atom("undefined")
    counts = (
        (Atom("num_ready_messages"), ready),
        (Atom("num_discarded"), waiting),
        (Atom("num_discard_checked_out"), sent),
    )
    responses = {
        "select": rows((ORDERS, process, limit, none, none)),
        "local_query": (Atom("ok"), ((1, 1), Map(counts)), process),
    }

    async def send_calls(calls):
        return [responses[call.function] for call in calls]

    full, _ = await read_full_queues(send_calls, "khepri", [])
    assert [(each.is_nearly_full, each.is_held_by_dead_letters) for each in full] == expected


async def test_full_queue_is_a_notice_and_only_consumers_count_as_served():
    answers = await replay("healthy")
    assert "publishers" in evidence_for(answers).service
    answers[MQ2] = with_broker(answers[MQ2], full_queues=frozenset({FullQueue("/", "orders", 20)}))
    (notice,) = findings_for(answers)
    assert (notice.subcode, notice.alarm) == ("rabbitmq-queue-full", False)
    assert "orders" in notice.impact
    assert "publishers" not in evidence_for(answers).service


async def test_advice_for_a_memory_alarm_covers_every_broker_that_has_it():
    answers = await replay("alarms")
    broker = answers[MQ1].broker
    alarms = type(broker.alarms)(alarm._replace(resource="memory") for alarm in broker.alarms)
    findings = findings_for(changed(answers, MQ1, broker=broker._replace(alarms=alarms)))
    (finding,) = (each for each in findings if each.subcode == "rabbitmq-memory-alarm")
    assert finding.nodes == (MQ2, MQ3)
    assert all(f"-n {name} memory_breakdown" in finding.next_step for name in finding.nodes)
