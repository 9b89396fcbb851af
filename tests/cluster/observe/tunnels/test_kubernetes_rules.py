"""The rules of the Kubernetes route, tested with a scripted `kubectl`."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from unittest.mock import AsyncMock

import pytest

from cluster.client.network.routing import use_route
from cluster.observe.tunnels.diagnostics import KubectlLogParser
from cluster.observe.tunnels.findings import non_member_pod_findings, route_failure
from cluster.observe.tunnels.kubernetes import RETRY_S, SLOW_START_S, KubernetesTunnel
from cluster.observe.tunnels.opening import resolve_seed_address
from cluster.observe.tunnels.options import HostPort, PodSelection
from cluster.observe.tunnels.pods import parse_pods, replace_url_hosts_with_pods
from cluster.observe.tunnels.programs import Subprocess
from cluster.observe.tunnels.tunnel import RouteError, Tunnel
from tests.cluster.observe.tunnels.support import (
    ScriptedPrograms,
    finish,
    print_error,
    running,
    until,
)

DB = HostPort("db-0", 7)
REFUSED = "an error occurred forwarding 4000 -> 7: connection refused"


class ScriptedKubectl(ScriptedPrograms):
    def __init__(self) -> None:
        super().__init__()
        self.phases = {"db-1": "Pending", "db-0": "Running"}
        self.denied = False
        self.refusing = False
        self.now = 100.0

    def on_start(self, command: list[str], program: Subprocess) -> None:
        if self.denied:
            print_error(program, "error: forbidden\n")
            finish(program, 1)
        elif "port-forward" in command:
            program.pipe_data_received(1, b"Forwarding from 127.0.0.1:4000 -> 7\n")
            if self.refusing:
                self.now += 0.5
                print_error(program, REFUSED)
        else:
            output = self.pod_list() if "pods" in command else "current\n"
            program.pipe_data_received(1, output.encode())
            finish(program)

    def pod_list(self) -> str:
        items = [
            {"metadata": {"name": name, "uid": name}, "status": {"phase": phase}}
            for name, phase in self.phases.items()
        ]
        return json.dumps({"items": items})

    def count(self, word: str) -> int:
        return sum(word in command for command in self.commands)


@pytest.fixture
def kubectl(monkeypatch) -> ScriptedKubectl:
    programs = ScriptedKubectl()
    monkeypatch.setattr("cluster.observe.tunnels.kubernetes.run_program", programs)
    for module in ("kubernetes", "tunnel"):
        monkeypatch.setattr(f"cluster.observe.tunnels.{module}.monotonic", lambda: programs.now)
    monkeypatch.setattr(Tunnel, "_dial", AsyncMock(return_value=nullcontext()))
    return programs


@asynccontextmanager
async def established(context: str | None = None) -> AsyncIterator[KubernetesTunnel]:
    async with running(KubernetesTunnel(PodSelection(context, "prod", "app=db"), {})) as tunnel:
        await tunnel._establish()
        yield tunnel


@pytest.mark.parametrize(("context", "used"), [(None, "current"), ("given", "given")])
async def test_context_is_fixed_at_the_start_and_only_the_first_list_can_prompt(
    kubectl, context, used
):
    async with established(context) as tunnel:
        await tunnel._probe()
    assert kubectl.commands[-1][1] == f"--context={used}"
    assert kubectl.interactive[-2:] == [True, False]


async def test_selector_must_match_a_running_pod_at_the_start(kubectl):
    del kubectl.phases["db-0"]
    with pytest.raises(RouteError, match="app=db"):
        async with established():
            pass


async def test_forward_is_tested_once_and_then_shared(kubectl, monkeypatch):
    monkeypatch.setattr("cluster.observe.tunnels.kubernetes.FORWARDS_MAX", 1)
    async with established() as tunnel:
        for _ in range(2):
            await tunnel._connect(DB)
            await tunnel._probe()
        assert (kubectl.count("port-forward"), tunnel.is_stable) == (1, True)
        assert [call.args[0].port for call in Tunnel._dial.await_args_list] == [4000] * 3
        with pytest.raises(RouteError):
            await tunnel._connect(HostPort("db-0", 8))


async def test_refusal_inside_the_pod_blames_the_node_and_is_remembered(kubectl):
    kubectl.refusing = True
    async with established() as tunnel:
        for _ in range(2):
            with pytest.raises(ConnectionRefusedError):
                await tunnel._connect(DB)
        assert (kubectl.count("port-forward"), route_failure(tunnel)) == (1, None)
        assert list(tunnel.doubts) == [DB]


async def test_refusal_casts_no_doubt_on_a_port_that_another_pod_has_opened(kubectl):
    kubectl.phases["db-1"] = "Running"
    async with established() as tunnel:
        await tunnel._connect(HostPort("db-1", DB.port))
        kubectl.refusing = True
        with pytest.raises(ConnectionRefusedError):
            await tunnel._connect(DB)
        assert list(tunnel.doubts) == []


def test_no_alarm_is_raised_if_every_pod_is_a_member():
    assert non_member_pod_findings([]) == ()


@pytest.mark.slow
@pytest.mark.parametrize("failure", ["refusing", "denied"])
@pytest.mark.parametrize("pods", [1, 4])
async def test_failed_forwards_share_one_limit_and_all_recover(kubectl, monkeypatch, pods, failure):
    async def poll_for(seconds: int) -> list[object]:
        end = kubectl.now + seconds
        while kubectl.now < end:
            connections = (tunnel._connect(HostPort(name, 7)) for name in kubectl.phases)
            results = await asyncio.gather(*connections, return_exceptions=True)
            for _ in range(30):
                await asyncio.sleep(0)
            kubectl.now += 1
        return results

    monkeypatch.setattr("cluster.observe.tunnels.kubernetes.RETRY_S", 0)
    kubectl.phases = {f"db-{number}": "Running" for number in range(pods)}
    async with established() as tunnel:
        setattr(kubectl, failure, True)
        assert all(isinstance(result, OSError) for result in await poll_for(30))
        assert 4 <= kubectl.count("port-forward") - pods <= 5
        setattr(kubectl, failure, False)
        assert not any(isinstance(result, OSError) for result in await poll_for(10 * pods + 2))


async def test_forward_that_keeps_breaking_waits_for_its_turn(kubectl):
    async with established() as tunnel:
        for _ in range(2):
            await tunnel._connect(DB)
            finish(kubectl.running[0], 1)
            await until(lambda: not kubectl.running)
        with pytest.raises(OSError, match="cannot forward"):
            await tunnel._connect(DB)


async def test_forward_that_cannot_start_blames_the_route(kubectl):
    async with established() as tunnel:
        kubectl.denied = True
        with pytest.raises(OSError, match="db-0"):
            await tunnel._connect(DB)
        assert "(forbidden)" in route_failure(tunnel)
        Tunnel._dial.assert_not_called()


@pytest.mark.parametrize("line", ["an error occurred forwarding: reset", "API: connection refused"])
async def test_forward_that_breaks_makes_the_route_unstable_and_is_replaced(kubectl, line):
    async with established() as tunnel:
        await tunnel._connect(DB)
        print_error(kubectl.running[0], line)
        finish(kubectl.running[0], 1)
        await until(lambda: not kubectl.running)
        await tunnel._connect(DB)
        assert (kubectl.count("port-forward"), tunnel.is_stable) == (2, False)


async def test_route_is_unstable_during_and_after_the_slow_start_of_a_forward(kubectl):
    async with established() as tunnel:
        connecting = asyncio.create_task(tunnel._connect(DB))
        await asyncio.sleep(0)
        assert not tunnel.is_stable
        kubectl.now += 2 * SLOW_START_S
        await connecting
        assert not tunnel.is_stable


@pytest.mark.parametrize(
    ("change", "route_fails"), [({"phases": {"db-0": "Failed"}}, False), ({"denied": True}, True)]
)
async def test_forward_ends_with_its_pod_or_with_the_route(kubectl, change, route_fails):
    async with established() as tunnel:
        await tunnel._connect(DB)
        vars(kubectl).update(change)
        await tunnel._check_health()
        await until(lambda: not kubectl.running)
        assert ("forbidden" in str(tunnel.failure), bool(tunnel.failure)) == (route_fails,) * 2


@pytest.mark.parametrize("host", ["db-1", "db-9"])
async def test_host_without_a_running_pod_causes_one_extra_list(kubectl, host):
    async with established() as tunnel:
        for lists in (1, 2, 2, 2):
            kubectl.now += RETRY_S
            with pytest.raises(OSError, match=r"Pending|app=db"):
                await tunnel._connect(HostPort(host, 7))
            await until(lambda: len(tunnel._tasks) == 1)
            assert kubectl.count("pods") == lists


async def test_pods_are_listed_periodically(kubectl, monkeypatch):
    monkeypatch.setattr("cluster.observe.tunnels.kubernetes.LIST_EVERY_S", 0.001)
    async with established() as tunnel:
        kubectl.phases["db-2"] = "Running"
        await until(lambda: tunnel.pod_at("db-2"))
        assert tunnel.failure is None


async def test_running_pod_replaces_a_seed_that_is_not_a_pod(kubectl):
    async with established() as tunnel:
        with use_route(tunnel):
            assert resolve_seed_address("service:7") == "db-0:7"
            assert resolve_seed_address("db-1:7") == "db-1:7"


@pytest.mark.parametrize(("pods", "subject"), [("a", "Pod a is"), ("ba", "Pods a and b are")])
def test_wording_of_pods_outside_the_cluster(pods, subject):
    assert non_member_pod_findings(pods)[0].impact == f"{subject} running but not in the cluster"


@pytest.mark.parametrize(
    ("given", "listed"),
    [
        ("a", "a,b"),
        ("host-a.db", "host-a.db,b.db"),
        ("10-0-0-1.prod.pod", "10-0-0-1.prod.pod,b.prod.pod"),
        ("-invalid", "-invalid"),
    ],
)
def test_hosts_keep_the_given_form_as_far_as_each_pod_has_it(given, listed):
    complete = {
        "metadata": {"name": "a"},
        "spec": {"hostname": "host-a"},
        "status": {"podIPs": [{"ip": "10.0.0.1"}]},
    }
    pods = parse_pods(json.dumps({"items": [complete, {"metadata": {"name": "b"}}]}).encode())
    url = replace_url_hosts_with_pods(f"redis://{given}", pods, "prod", allows_credentials=True)
    assert url == f"redis://{listed}"


async def test_connection_to_a_running_pod_causes_no_list(kubectl):
    async with established() as tunnel:
        kubectl.now += 2 * RETRY_S
        await tunnel._connect(DB)
        assert kubectl.count("pods") == 1


async def test_failed_list_is_repeated_with_a_growing_delay(kubectl):
    async with established() as tunnel:
        kubectl.denied, tunnel.failure = True, RouteError("forbidden")
        for _ in range(30):
            kubectl.now += 1
            with pytest.raises(RouteError, match="forbidden"):
                await tunnel._reconnect()
    assert kubectl.count("pods") == 1 + 5


def test_explanation_has_the_message_of_the_plugin_once_and_no_log_record():
    log = KubectlLogParser()
    attempt = ["Token has expired.", 'E0101 1 memcache.go:265] "Unhandled" err=<', "detail", " >"]
    for line in (*attempt, *attempt, "", "error: exit code 255"):
        log.feed(line)
    assert log.reason == "Token has expired. exit code 255"


def test_name_of_a_machine_selects_the_addresses_of_the_pods():
    pod = {
        "metadata": {"name": "etcd-cp1"},
        "spec": {"nodeName": "cp1"},
        "status": {"podIPs": [{"ip": "10.0.0.1"}]},
    }
    pods = parse_pods(json.dumps({"items": [pod]}).encode())
    url = replace_url_hosts_with_pods("etcds://cp1:2379", pods, "prod", allows_credentials=True)
    assert url == "etcds://10.0.0.1:2379"


def test_every_pod_is_named_like_a_node_that_has_responded():
    pods = parse_pods(json.dumps({"items": [{"metadata": {"name": n}} for n in "ab"]}).encode())
    url = replace_url_hosts_with_pods(
        "erlang://mq", pods, "prod", allows_credentials=False, known_host="a.nodes.prod"
    )
    assert url == "erlang://mq@a.nodes.prod,mq@b.nodes.prod"
