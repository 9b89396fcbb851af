"""Checks the exact wording of command output. Each case lists phrases that must appear."""

from __future__ import annotations

import json
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from cluster.lab.demo import StartedNode, _format_ready_line
from cluster.observe.health.restarts import reason_to_delay_restart
from cluster.observe.view.model import NodeView
from cluster.protocol.effects import ClusterRooms
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.store.ring import PlanError
from cluster.runtime.http_api.http_client import HANGS, REFUSES
from cluster.runtime.http_api.routes_rooms import room_list_to_json
from cluster.values.members import NodeId
from masterless.cli.cluster_queries import FailureHistory
from masterless.cli.errors import CommandError
from masterless.cli.http_requests import send_request
from masterless.cli.text.flow import PipelineMonitor, merge_pipeline_reports
from masterless.cli.text.incidents import build_incidents_document, incidents_text
from masterless.cli.text.kv import KvResponse, kv_stderr_lines
from masterless.cli.text.partitions import (
    node_removal_preview,
    plan_rebalance,
    plan_text,
    transfers_json,
    transfers_text,
)
from masterless.cli.text.rooms import explain_missing_rooms, rooms_text
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.cluster.protocol.store.test_transfers import loaded, slow
from tests.masterless.cli.scenarios import (
    N1,
    N2,
    N10,
    incidents_at,
    missing,
    place,
    quiz,
    rooms_report,
    stage_reply,
    view_of,
)
from tests.tui.story import (
    DEAD,
    QUIET,
    SUSPECTED,
    story,
    view_at,
)

N3, N4 = NodeId("n3"), NodeId("n4")


def blocked_room() -> list[str]:
    node, row = place("a")
    return rooms_text(
        rooms_report((node, replace(row, keep="checkpoint", blocked=True)), place("b"))
    )


def nodes_without_rooms() -> list[str]:
    roll = room_list_to_json(ClusterRooms((place("a"),), (), (N3,), (), (N1, N2)))
    return [explain_missing_rooms(roll, "n99"), explain_missing_rooms(roll, "n3")]


def flow_text(last_stage: dict[str, Any] | None) -> list[str]:
    spec = quiz("--max-demand", "100")
    replies = {
        "n1": stage_reply(spec, "n1", 0, waiting=1_234, waited_us=2_000_000),
        "n2": stage_reply(spec, "n2", 1, queue=57, limit=100),
        "n3": last_stage,
    }
    return PipelineMonitor().record_and_format(merge_pipeline_reports(replies), 1_000_000)


def ended_flow() -> list[str]:
    spec = quiz("--mode", "shed", "--for", "2")
    replies: dict[str, Any] = {
        "n1": stage_reply(spec, "n1", 0, entered=2_000, left=2_000),
        "n2": stage_reply(spec, "n2", 1, entered=900, left=800, refused=1_100),
        "n3": stage_reply(spec, "n3", 2, entered=800, left=800),
    }
    return PipelineMonitor().record_and_format(merge_pipeline_reports(replies), 1)


def status_with(at: int, name: NodeId, **changes: Any) -> list[str]:
    view = view_at(at)
    node = replace(view.nodes.get(name, NodeView(name)), **changes)
    return status_text(build_status(replace(view, nodes={**view.nodes, name: node}), at))


def restart_wait() -> list[str]:
    view = view_at(QUIET)
    nodes = {**view.nodes, N1: replace(view.nodes[N1], filling=7)}
    return [reason_to_delay_restart(replace(view, nodes=nodes), QUIET)]


def write_notes(verb: str, siblings: int) -> list[str]:
    return kv_stderr_lines(
        KvResponse(verb, 200, "", "", json.dumps({"siblings": siblings}).encode())
    )


def request_errors() -> list[str]:
    messages: list[str] = []
    with socket.create_server(("127.0.0.1", 0)) as stopped:
        address = f"127.0.0.1:{stopped.getsockname()[1]}"
        for method in ("PUT", "GET"):
            with pytest.raises(CommandError) as failure:
                send_request(address, method, "/kv/k", b"v", timeout_s=0.05)
            messages.append(str(failure.value))
    with pytest.raises(CommandError) as failure:
        send_request(address, "GET", "/kv/k")
    return [*messages, str(failure.value)]


def plans_and_drain() -> list[str]:
    world = loaded(slow())
    view = view_of(world)
    lines = plan_text(plan_rebalance(view, world.now, (N4,), ()))
    lines += plan_text(plan_rebalance(view, world.now, (), (N3,)))
    for rejected in (
        lambda: plan_rebalance(view, world.now, (), (N4,)),
        lambda: node_removal_preview(view, world.now, (N3,)),
        lambda: node_removal_preview(view, world.now, (N4,)),
    ):
        with pytest.raises(PlanError) as failure:
            rejected()
        lines.append(str(failure.value))
    world.call("n3", DrainCommand(on=True))
    world.run(0.2)
    return lines + transfers_text(transfers_json(view_of(world), world.now))


WORDING: dict[str, tuple[Callable[[], list[str]], list[str]]] = {
    "rooms-none": (lambda: rooms_text(rooms_report()), ["No rooms are open."]),
    "rooms-twice": (
        lambda: rooms_text(rooms_report(place("a"), place("b"), place("b", N2))),
        ["2 rooms on 2 nodes, b runs on MULTIPLE nodes."],
    ),
    "rooms-moving": (
        lambda: rooms_text(
            rooms_report(place("b", N1, "moving", to="n2"), place("b", N2, "starting"))
        ),
        ["1 room on 2 nodes, 1 is starting or moving.", "moving to n2"],
    ),
    "rooms-one-failed": (
        lambda: rooms_text(rooms_report(place("a"), place("b", N2, "failed"))),
        ["2 rooms on 2 nodes, b was stopped after too many crashes."],
    ),
    "rooms-two-failed": (
        lambda: rooms_text(
            rooms_report(
                place("a", N1, "failed"), place("a", N2, "failed"), place("b", N2, "failed")
            )
        ),
        ["2 rooms on 2 nodes, a and b were stopped after too many crashes."],
    ),
    "rooms-many-failed": (
        lambda: rooms_text(rooms_report(*(place(name, N1, "failed") for name in "abcd"))),
        ["4 rooms on 1 node, 4 rooms were stopped after too many crashes."],
    ),
    "rooms-silent": (
        lambda: rooms_text(rooms_report(place("a"), silent=(N2, N10))),
        [
            "1 room on 1 node, with exactly one instance; n2 n10 did not respond, so the list might be incomplete."
        ],
    ),
    "rooms-dead": (
        lambda: rooms_text(missing(place("a"), place("b", N2), dead=(N3, N4))),
        ["on the reachable nodes; n3 and n4 could not be queried, so their rooms are not listed."],
    ),
    "rooms-only-dead": (
        lambda: rooms_text(missing(dead=(N2,))),
        ["No rooms found, n2 could not be queried, so its rooms are not listed."],
    ),
    "rooms-removed": (
        lambda: rooms_text(missing(place("a"), dead=(), removed=(N2,))),
        ["exactly one instance; n2 was removed from the ring and not queried."],
    ),
    "rooms-blocked": (
        blocked_room,
        ["a is waiting for unreachable replicas.", "serving, waiting for replicas"],
    ),
    "rooms-node": (
        nodes_without_rooms,
        [
            "n99 is not a member of the cluster (members: n1 n2)",
            "cannot query n3 because it is stopped or marked as dead",
        ],
    ),
    "flow-stalled": (
        lambda: flow_text(None),
        [
            "n3 was not read: ",
            "quiz  demand: backpressure  STALLED: n3 is not reporting, so the pipeline might be blocked",
            "1,234 items waiting at the source for 2.0 s",
            "queue      57 of 100",
        ],
    ),
    "flow-untold": (
        lambda: flow_text({"node": "n3", "flows": [], "stages": []}),
        ["n3  pipeline definition not received yet"],
    ),
    "flow-ended": (
        ended_flow,
        ["quiz  shed: load shedding  FINISHED: 800 of 2,000 items processed, 1,100 refused"],
    ),
    "flow-none": (
        lambda: PipelineMonitor().record_and_format(merge_pipeline_reports({}), 1),
        ["No pipelines are running."],
    ),
    "incidents-none": (lambda: incidents_text(incidents_at(QUIET)), ["No incidents recorded."]),
    "incidents-open": (
        lambda: incidents_text(incidents_at(DEAD)),
        ["waiting for 60 stored for n4 on n1 n3 n5", "1 of 1 incident still open."],
    ),
    "incidents-over": (
        lambda: [incidents_at(story()[-1].at).incidents[0].summary],
        ["126 hints delivered, recovered after"],
    ),
    "incidents-incomplete": (
        lambda: incidents_text(
            build_incidents_document(FailureHistory([], [N1], [N4], {N1: 1_200}), QUIET)
        ),
        ["The history might be incomplete."],
    ),
    "transfers-none": (lambda: transfers_text([]), ["No node reports a partition transfer"]),
    "plans": (
        plans_and_drain,
        [
            "If n4 joins:",
            "4 partitions would have fewer than 3 replicas, because too few nodes would remain.",
            "n4 cannot be drained because it is not in the ring",
            "cannot forget n3 because it is still running",
            "unknown node n4",
            "n3  draining",
        ],
    ),
    "status-silent": (
        lambda: status_with(QUIET, NodeId("n9")),
        ["n9 is silent. Clients can read and write. Every key has 3 of 3 replicas."],
    ),
    "status-faults": (
        lambda: status_with(QUIET, N2, faults=("cut from n1",)),
        ["active faults on n2: cut from n1"],
    ),
    "status-http": (
        lambda: status_with(QUIET, N2, http_failure=REFUSES),
        [f"n2 is not serving clients: its HTTP API {REFUSES}"],
    ),
    "status-hung": (
        lambda: status_with(DEAD, N4, http_failure=HANGS),
        ["n4 is paused or hung: check the host"],
    ),
    "status-suspect": (
        lambda: status_with(SUSPECTED + 100_000, N4, http_failure=HANGS),
        ["Check n4 with ps"],
    ),
    "status-ended": (
        lambda: status_with(DEAD, N4, http_failure=REFUSES),
        ["To bring n4", "back, restart it with the same data directory", "has lost its disk"],
    ),
    "status-wait": (restart_wait, ["In progress: the transfer of 7 partitions to n1."]),
    "kv-put": (lambda: write_notes("put", 2), ["stored as a sibling"]),
    "kv-delete": (lambda: write_notes("delete", 1), ["was not deleted"]),
    "requests": (
        request_errors,
        [
            "(timed out). The request was sent and might still take effect.",
            "accepted the connection but did not respond",
            "cannot connect to 127.0.0.1:",
        ],
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("scenario", WORDING)
def test_output_contains_its_phrases(scenario: str) -> None:
    render, phrases = WORDING[scenario]
    text = "\n".join(render())
    assert [phrase for phrase in phrases if phrase not in text] == [], text


def test_up_prints_the_line_that_the_guide_shows() -> None:
    fields = {"name": "n1", "pid": 27750, "gossip": "127.0.0.1:57396", "window": "127.0.0.1:45083"}
    line = _format_ready_line(msgspec.convert(fields | {"data": ""}, StartedNode), json=False)
    assert line == "n1  http   http://127.0.0.1:45083  gossip 127.0.0.1:57396  pid 27750"
    assert line in (Path(__file__).parents[3] / "docs/applications/keys.md").read_text("utf-8")
