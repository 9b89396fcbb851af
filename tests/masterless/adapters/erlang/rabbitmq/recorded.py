"""Records the responses of real brokers, and replays them to the reader and the health checks.

Run `test_real.py` with `RECORD_RABBITMQ=1` to replace the recordings.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final
from zlib import crc32

from cluster.values.members import NodeId
from masterless.adapters.erlang.client import ErlangNode
from masterless.adapters.erlang.dist.terms import decode_term, encode_term
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster
from masterless.adapters.erlang.rabbitmq.evidence import build_health_evidence
from masterless.adapters.erlang.rabbitmq.positions import PositionTracker
from masterless.adapters.erlang.rabbitmq.reader import read_broker_and_errors
from masterless.adapters.erlang.replies import BeamNodeState, UnreachableNodes, as_list, node_names
from masterless.adapters.erlang.rpc import calls
from masterless.adapters.erlang.rpc.calls import NO_ANSWER, CallResult, NoAnswer, RemoteCall
from tests.masterless.adapters.erlang.scenarios import diagnose

FOLDER: Final = Path(__file__).with_name("recordings")
_NODE_CALLS: Final = [calls.NODES, calls.MNESIA_NODES]
Responses = dict[str, str]
"""The hexadecimal encoding of each response of one node, by call. Failed calls are omitted."""


def call_key(call: RemoteCall) -> str:
    """Return the key under which a call's response is recorded. A checksum replaces long arguments,
    such as match specifications.
    """
    words = (
        a if isinstance(a, str | int) else f"{crc32(encode_term(a)):08x}" for a in call.arguments
    )
    return f"{call.module}:{call.function}({','.join(map(str, words))})"


async def record_node(node: ErlangNode) -> Responses:
    responses: Responses = {}

    async def ask(requests: list[RemoteCall]) -> list[CallResult]:
        results = await node.call(requests)
        for request, result in zip(requests, results, strict=True):
            if not isinstance(result, NoAnswer):
                responses[call_key(request)] = encode_term(result).hex()
        return results

    await ask(_NODE_CALLS)
    await read_broker_and_errors(node.name, ask)
    return responses


def save(state: str, nodes: dict[str, Responses]) -> None:
    (FOLDER / f"{state}.json").write_text(json.dumps(nodes, indent=1) + "\n")


def load(state: str) -> dict[str, Responses]:
    return json.loads((FOLDER / f"{state}.json").read_text())


async def replay_node(name: str, responses: Responses):
    """Replay one broker's recorded responses. Return the parsed node state, and the health checks
    that were skipped.
    """

    async def ask(requests: list[RemoteCall]) -> list[CallResult]:
        assert all(map(calls.is_call_allowed, requests))
        encoded = (responses.get(call_key(request)) for request in requests)
        return [decode_term(bytes.fromhex(raw), 0)[0] if raw else NO_ANSWER for raw in encoded]

    connected, running = await ask(_NODE_CALLS)
    broker, skipped = await read_broker_and_errors(NodeId(name), ask)
    databases = node_names(as_list(running)[0] if as_list(running) else [])
    state = BeamNodeState(node_names(connected), mnesia_nodes=databases)
    return state._replace(broker=broker, named=True), skipped


async def replay(state: str):
    """Replay the recording named by `state`, and return the parsed state of each node."""
    return {name: (await replay_node(name, raw))[0] for name, raw in load(state).items()}


def _unreachable(answers):
    """Return the cluster members that have no entry in `answers`, marked as down and exited."""
    members = {name for state in answers.values() for name in state.broker.members}
    down = frozenset(members - answers.keys())
    return UnreachableNodes(down_members=down, exited=down)


def findings_for(answers, unreachable=None):
    """Return the problems that the health checks report after their confirmation delay."""
    return diagnose(answers, unreachable or _unreachable(answers))[1]


def evidence_for(*polls):
    """Return the evidence after a series of polls."""
    positions = PositionTracker()
    for answers in polls:
        cluster = BrokerCluster(answers, _unreachable(answers))
        positions.update(cluster)
    return build_health_evidence(cluster, positions)
