"""The views that the scenarios of every adapter produce, by the name of the scenario."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import groupby
from typing import Any, Final

from msgspec.structs import replace

from cluster.observe.fold.fold import fold
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState
from masterless.adapters.erlang.adapter import ErlangAdapter
from masterless.adapters.erlang.replies import NodeStates, UnreachableNodes
from tests.masterless.adapters.cassandra import scenarios as cassandra
from tests.masterless.adapters.couchdb import scenarios as couchdb
from tests.masterless.adapters.erlang import scenarios as erlang
from tests.masterless.adapters.erlang.rabbitmq import recorded as rabbitmq
from tests.masterless.adapters.etcd import scenarios as etcd
from tests.masterless.adapters.redis.scenarios import access, losses, outages, writes
from tests.masterless.adapters.scenario import Scenario
from tests.masterless.adapters.serf import scenarios as serf
from tests.masterless.adapters.tables import TABLES
from tests.support.idle_clock import run_on_idle_clock

Views = list[tuple[ClusterView, int]]
_START_US: Final = 1_800_000_000_000_000
_INTERVAL_US: Final = 250_000
_MODULES: Final = {
    "redis": (access, losses, outages, writes),
    "etcd": (etcd,),
    "cassandra": (cassandra,),
    "couchdb": (couchdb,),
}


def _polled_views(scenario: Scenario, variant: str) -> Views:
    """Return the last view of each series of polls with the same diagnoses and node states."""
    series = groupby(
        run_on_idle_clock(scenario.run(variant)),
        lambda seen: (seen.diagnoses, [node.state for node in seen.status.nodes]),
    )
    last = [list(observations)[-1] for _, observations in series]
    return [(seen.view, seen.poll.at) for seen in last]


def _serf_views(name: str) -> Views:
    result = serf.result_of(name)
    return [(result.view, result.at)]


def _erlang_views(
    answers: NodeStates, unreachable: UnreachableNodes = erlang.ALL_RESPOND, *registered: object
) -> Views:
    """Return the view after polls with these answers. The scenarios have no servers to poll."""
    findings = erlang.diagnose(answers, unreachable, *registered)[1]
    absent = unreachable.down_members | unreachable.hung
    members = absent.union(answers, *(answer.connected for answer in answers.values()))
    rows = {}
    for name, answer in answers.items():
        states = dict.fromkeys(sorted(members), PolledState(MemberState.DEAD))
        connected = answer.connected - unreachable.down_members
        states |= dict.fromkeys((name, *connected), PolledState(MemberState.ALIVE))
        rows[name] = PolledNode(name, states)
    poll = Poll(
        _START_US,
        _INTERVAL_US,
        rows,
        dict.fromkeys(absent, "no response"),
        ErlangAdapter.info,
        findings,
        failures={name: "timeout" if name in unreachable.hung else "refused" for name in absent},
        diagnoses=TABLES["erlang"],
    )
    differ, view = PollDiffer(1), ClusterView()
    for _ in range(3):
        poll = replace(poll, at=poll.at + _INTERVAL_US)
        view = fold(view, differ.diff(poll))
    return [(view, poll.at)]


def _erlang_scenario_views(name: str) -> Views:
    arguments: tuple[Any, ...] = erlang.SCENARIOS[name]
    return _erlang_views(*arguments)


def _rabbitmq_views(state: str) -> Views:
    answers = run_on_idle_clock(rabbitmq.replay(state))
    return _erlang_views(answers, rabbitmq._unreachable(answers))


ADAPTER_VIEWS: Final[dict[str, Callable[[], Views]]] = {
    **{
        f"{system}/{name}/{variant}".rstrip("/"): partial(_polled_views, value, variant)
        for system, modules in _MODULES.items()
        for module in modules
        for name, value in vars(module).items()
        if isinstance(value, Scenario)
        for variant in value.variants
    },
    **{f"serf/{name}": partial(_serf_views, name) for name in serf.CLUSTERS},
    **{f"erlang/{name}": partial(_erlang_scenario_views, name) for name in erlang.SCENARIOS},
    **{
        f"rabbitmq/{path.stem}": partial(_rabbitmq_views, path.stem)
        for path in sorted(rabbitmq.FOLDER.glob("*.json"))
    },
}
