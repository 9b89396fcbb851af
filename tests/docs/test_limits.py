"""Tests that the page of limits has the limits that a node enforces, with their current values."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any, get_args

import pytest

from cluster import config
from cluster.config import LAN, LOCAL, SECOND
from cluster.node.rooms import execution, quiz
from cluster.protocol import messages
from cluster.protocol.membership import membership
from cluster.protocol.records import crdt, versions
from cluster.runtime import driver, encryption, option_checks, options
from cluster.runtime.http_api import routes_admin, routes_kv, routes_streams, server, write_ids
from cluster.runtime.network import links, names
from cluster.runtime.rooms import files, host, worker, worker_process
from cluster.runtime.storage import store
from cluster.util import input_limits, json_depth
from cluster.values import replicas, room_jobs, rooms

ROOT = Path(__file__).resolve().parents[2]
DATA, ROOMS, SPREAD, FLOW = LOCAL.data, LOCAL.rooms, LOCAL.spread, LOCAL.flow
UNITS = {"": 1, " KiB": 2**10, " MiB": 2**20, " GiB": 2**30}


def bound(annotated: Any) -> int:
    """Return the largest length or value that an annotated type accepts."""
    meta = get_args(annotated)[1]
    return meta.max_length or meta.le


def longest(pattern: str | re.Pattern[str]) -> int:
    """Return the length of the longest name that a pattern accepts."""
    return max(length for length in range(1_000) if re.fullmatch(pattern, "a" * length))


LIMITS: dict[str, list[float]] = {
    "Key": [DATA.key_bytes_max],
    "Value, or any other HTTP request body": [DATA.value_bytes_max],
    "`Content-Type` of a value": [routes_kv._MEDIA_TYPE_CHARS_MAX],
    "Siblings of a key": [DATA.siblings_max, DATA.record_bytes_max],
    "Causal context of a key": [DATA.context_entries_max, bound(replicas.Context)],
    "Causal context in an HTTP response": [versions.HEADER_CONTEXT_BYTES_MAX * 4 / 3],
    "Write ID": [longest(write_ids._IDENTIFIER)],
    "Receipts in a key's record": [config.RECEIPTS_MAX, config.REPEAT_RECEIPTS_MAX],
    "Older receipts that a node keeps in memory": [DATA.archived_receipts_max],
    "Encoded state of a set, a map or another typed value": [DATA.value_bytes_max],
    "Set": [DATA.set_elements_max, bound(crdt.Elements)],
    "Set element or register value": [*map(bound, reversed(get_args(crdt.Scalar)))],
    "Map": [DATA.map_fields_max, bound(crdt.FieldName)],
    "Counter": [bound(crdt.Amount), crdt.ENTRY_MAX],
    "Concurrent reads and writes that one node coordinates": [DATA.operations_max],
    "Duration of a read or a write": [DATA.operation_timeout_us / SECOND],
    "Hints that a node stores for one other node": [
        DATA.hints_max,
        DATA.hint_window_us / SECOND / 60,
        LAN.data.hint_window_us / SECOND / 3_600,
    ],
    "Requests that wait for the master of the `primary` architecture": [
        LOCAL.architecture.queue_max
    ],
    "HTTP request headers": [server.HEAD_BYTES_MAX, server.HEADERS_MAX],
    "Time to send an HTTP request": [server.IDLE_S, server.REQUEST_S],
    "HTTP connections to one node": [
        server.CONNECTIONS_MAX,
        routes_streams.LISTENERS_MAX,
        routes_admin.OBSERVERS_MAX,
        server.RESERVED_REQUESTS_MAX,
    ],
    "WebSocket message from a client": [server.CLIENT_MESSAGE_BYTES_MAX],
    "Connections to the gossip port": [
        links.STREAMS_MAX,
        driver.CLIENTS_MAX,
        links.IDENTIFY_TIMEOUT_S,
    ],
    "Name of a node or a cluster": [longest(option_checks.NAME)],
    "Members, including dead and departed ones": [membership.MEMBERS_MAX],
    "Forgotten members that a node remembers": [membership.FORGOTTEN_MAX],
    "Addresses that a node uses from `--join`": [names.SEEDS_MAX],
    "Partitions": [options.PARTITIONS_MAX],
    "Replicas": [options.REPLICAS_MAX],
    "Size of a node's database": [store.MAP_BYTES_MAX],
    "Topic name": [messages.TOPIC_CHARACTERS_MAX],
    "Message on a topic": [SPREAD.payload_bytes_max],
    "Topics with subscribers on one node": [SPREAD.topics_max],
    "Subscribers to one topic on one node, or recipients of a scattered message": [
        SPREAD.subscribers_max
    ],
    "Messages that a node retains": [
        SPREAD.kept_max,
        SPREAD.kept_bytes_max,
    ],
    "Messages that wait for a slow subscriber": [
        SPREAD.listener_queue_max,
        SPREAD.listener_bytes_max,
    ],
    "Rooms file (`--rooms`)": [files.SOURCE_BYTES_MAX, host.IMPORT_WITHIN_S],
    "Rooms on one node": [ROOMS.rooms_max],
    "Room name": [longest(rooms.ROOM_NAME_PATTERN), longest(rooms.BEHAVIOUR_NAME_PATTERN)],
    "Message to a room": [ROOMS.message_bytes_max, ROOMS.mailbox_max],
    "JSON in a message to a room of your own": [json_depth.MESSAGE_DEPTH_MAX],
    "Pending calls on one node": [ROOMS.calls_max, ROOMS.call_timeout_us / SECOND],
    "Calls that a running room remembers for repeats": [
        config.ROOM_CALLS_MAX,
        config.ROOM_REPLIES_MAX,
        config.ROOM_REPLY_BYTES_MAX,
    ],
    "Duration of a callback": [files.TOO_LONG_S, host.KILL_AFTER_S],
    "Restarts by one supervisor, before the next level restarts": [
        ROOMS.restarts_max,
        ROOMS.restarts_window_us / SECOND,
    ],
    "Memory of the worker": [worker.MEMORY_BYTES_MAX],
    "Output of the worker that the node logs": [
        worker_process.OUTPUT_LINES_PER_S,
        worker_process.OUTPUT_LINE_BYTES_MAX,
    ],
    "State": [ROOMS.state_bytes_max, room_jobs.MEMORY_STATE_BYTES_MAX],
    "Reply": [room_jobs.REPLY_BYTES_MAX],
    "Event": [room_jobs.EVENT_BYTES_MAX, execution.EVENTS_MAX],
    "Reminders": [
        room_jobs.REMINDERS_MAX,
        room_jobs.REMINDER_NAME_CHARS_MAX,
        room_jobs.REMINDER_US_MIN / config.MS,
        room_jobs.REMINDER_US_MAX / SECOND / 86_400 / 365,
    ],
    "Players in a quiz room": [quiz.PLAYERS_MAX, quiz.PLAYER_CHARS_MAX],
    "Pipelines": [FLOW.flows_max, FLOW.stages_max],
    "Rate of a stage": [FLOW.rate_max],
    "Demand of a stage": [FLOW.demand_max],
    "Queue of a stage": [FLOW.queue_max, FLOW.unbounded_max],
    "Cluster secret file": [input_limits.SECRET_FILE_BYTES_MAX, encryption.SECRETS_MAX],
    "Token file": [input_limits.SECRET_FILE_BYTES_MAX],
    "Certificate, private key or CA file, including `SSL_CERT_FILE`": [
        input_limits.PEM_FILE_BYTES_MAX
    ],
    "Pipe or device specified as a file": [input_limits.PIPE_TIMEOUT_S],
}
"""The numbers in each row of the page, in order."""
INTERNAL = {
    "DATA.witnesses_max",
    "FLOW.arrivals_max",
    "FLOW.batch_max",
    "FLOW.batches_early_max",
    "FLOW.latencies_max",
    "SPREAD.queue_max",
    "SPREAD.short_history_max",
    "SPREAD.trees_max",
    "ballots.FENCES_MAX",
    "client.CALLS_OPEN_MAX",
    "divergence.DETAIL_CHARS_MAX",
    "divergence.MERGE_STALLS_MAX",
    "fault_actions._NAMES_SHOWN_MAX",
    "fault_actions._QUOTED_CHARACTERS_MAX",
    "hints.EXPIRIES_MAX",
    "job_queue.NOTICES_MAX",
    "json_room.MESSAGE_CHARS_MAX",
    "key_names.NAME_CHARACTERS_MAX",
    "key_names.SHORT_CHARACTERS_MAX",
    "link_evidence.ENTRIES_MAX",
    "listing.PARTITIONS_MAX",
    "listing.SCANS_MAX",
    "losses.CLOSED_PER_PARTITION_MAX",
    "master_history.TERMS_MAX",
    "merkle.FINGERPRINTS_MAX",
    "merkle.HOT_MAX",
    "operations.LATENCIES_MAX",
    "progress.TIMEOUT_FACTOR_MAX",
    "request_counts.CODES_MAX",
    "request_counts.CODE_CHARACTERS_MAX",
    "request_counts.REPORTED_CODES_MAX",
    "room_history.EARLIER_MAX",
    "room_jobs.DETAIL_CHARS_MAX",
    "room_jobs.RESULT_BYTES_MAX",
    "room_lineage.CLOSED_MAX",
    "room_lineage.OPENINGS_MAX",
    "router.FENCES_MAX",
    "router.HOPS_MAX",
    "routes_admin.FACTS_PER_MESSAGE_MAX",
    "service.LISTED_ROOMS_MAX",
    "skipped_leaves.SKIP_US_MAX",
    "transfer.REQUESTS_MAX",
    "transfer.RETRIES_MAX",
    "versions.LEAVES_MAX",
    "versions.MESSAGE_CONTEXT_BYTES_MAX",
}
"""Bounds on batches, caches, retries and messages. They reject no input, so the page omits them."""
UNLISTED = {
    "SPREAD.censuses_max",
    "SPREAD.early_max",
    "SPREAD.streams_max",
    "action_history.ACTIONS_MAX",
    "action_history.EARLIER_WRITES_MAX",
    "fault_state.CUTS_MAX",
    "faults.DELAY_MS_MAX",
    "faults.LOST_PERCENT_MAX",
    "losses.LOSSES_MAX",
    "quiz.CHOICES_MAX",
    "quiz.CHOICE_CHARS_MAX",
    "quiz.CLOSES_MS_MAX",
    "quiz.NUMBER_MAX",
    "quiz.POINTS_MAX",
    "quiz.TEXT_CHARS_MAX",
    "router.SURVEYS_MAX",
    "routes_kv.QUORUM_MAX",
    "merged_values.SHOWN_BYTES_MAX",
    "versions.UNSEEN_COUNTER_MAX",
}
"""Limits that ordinary use doesn't reach, or that another page of the reference states."""


def numbers_in(text: str) -> list[float]:
    text = re.sub(r"`[^`]*`|returns \d+|Python [\d.]+", "", text)
    found = re.findall(r"(2\^)?(\d+(?:,\d{3})*(?:\.\d+)?)( [KMG]iB)?", text)
    return [
        2 ** int(digits) if power else float(digits.replace(",", "")) * UNITS[unit]
        for power, digits, unit in found
    ]


@pytest.mark.parametrize("label", LIMITS)
def test_row_has_the_enforced_values(label: str) -> None:
    page = (ROOT / "docs/reference/limits.md").read_text("utf-8")
    (text,) = re.findall(rf"^\| {re.escape(label)} \| (.*) \|$", page, re.MULTILINE)
    assert numbers_in(text) == LIMITS[label]


def test_every_maximum_is_on_the_page_or_omitted_on_purpose() -> None:
    settings = {"DATA": DATA, "ROOMS": ROOMS, "SPREAD": SPREAD, "FLOW": FLOW}
    maxima = {
        f"{name}.{field}"
        for name, values in settings.items()
        for field in values.__struct_fields__
        if field.endswith("_max")
    }
    for package in (
        "runtime/http_api",
        "protocol/store",
        "protocol/records",
        "values",
        "values/observer",
        "node/rooms",
        "node/streams",
    ):
        for path in (ROOT / "cluster" / package).glob("*.py"):
            constants = re.findall(r"^(\w+_MAX)\b.*=", path.read_text("utf-8"), re.MULTILINE)
            maxima.update(f"{path.stem}.{name}" for name in constants)
    source = Path(__file__).read_text("utf-8")
    on_page = set(
        re.findall(r"\w+\.\w+", source[source.index("LIMITS: ") : source.index("INTERNAL")])
    )
    assert maxima - on_page == INTERNAL | UNLISTED
