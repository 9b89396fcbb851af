"""Tests of the tap on constructed streams, with a clock that the test advances."""

from __future__ import annotations

import tracemalloc
from collections import Counter
from contextlib import suppress
from pathlib import Path
from random import Random

import msgspec
import pytest

from cluster.config import SECOND
from cluster.lab.beam import capture
from cluster.lab.beam.capture import Stream, open_stream_pair
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.options import BeamOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.runtime import clock
from masterless.adapters.erlang.dist.terms import Atom, Bits, Improper, Map, Pid, Term, TermError
from masterless.adapters.erlang.tap import decoder, sampling
from masterless.adapters.erlang.tap.packets import PacketReader
from masterless.adapters.erlang.tap.signals import read_signal
from masterless.mix.source import MessageTap
from tests.masterless.adapters.erlang.tap.wire import (
    CLIENT,
    HANDSHAKE,
    SERVER,
    TICK,
    A,
    B,
    Reports,
    body,
    cached_atom,
    call,
    demonitor,
    fragments,
    frame,
    packet,
    reference,
    reply,
    send,
)

ADD, NAME_SERVER = Atom("add"), Atom("global_name_server")


class Link(Reports):
    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, payloads: bool = False) -> None:
        super().__init__()
        self.now = 100 * SECOND
        monkeypatch.setattr(clock, "now", lambda: self.now)
        self._lab = BeamLab(BeamOptions(Path()), LabFactEmitter(lambda _fact: None))
        self.tap = MessageTap(self._lab, self.add, payloads=payloads)
        self.out, self.back = self.connect()

    def connect(self, greeting: bytes = HANDSHAKE) -> tuple[Stream, Stream]:
        streams = open_stream_pair(A, B)
        for stream in streams:
            self.write(stream, greeting)
        return streams

    def write(self, stream: Stream, data: bytes, *, is_held: bool = False) -> None:
        assert self._lab.network.capture is not None
        self._lab.network.capture.append(stream, data, is_held=is_held)
        if not is_held:
            stream.record_delivery(len(data))

    async def wait(self, seconds: float = 1) -> None:
        self.tap.decode_for(60)
        self.now += round(seconds * SECOND)
        await self.tap.report()


@pytest.fixture
def link(monkeypatch: pytest.MonkeyPatch) -> Link:
    monkeypatch.setattr(sampling, "BURST_MAX", 300)
    monkeypatch.setattr(sampling, "STEADY_MAX", 300)
    return Link(monkeypatch)


def mixed_stream() -> bytes:
    first, second = fragments((Atom("one"), bytes(99)), 1, 90), fragments(([1] * 49,), 2, 90)
    struct = Map(((Atom("__struct__"), Atom("Elixir.Cart")), (ADD, [(ADD, 1.5), Bits(b"x", 3)])))
    erpc = (Atom("erpc"), Atom("execute_call"), 4)
    packets = [
        cached_atom(3, "old"), TICK, first[0], second[0], cached_atom(3, "new"), second[1], first[1],
        cached_atom(3), call(1, struct), demonitor(1),
        packet((29, reference(2), CLIENT, CLIENT, erpc, []), [reference(3), ADD, ADD, [1]]),
        packet((28, CLIENT, SERVER, reference(2)), (reference(3), Atom("return"), 2**70)),
        send((Atom("exchange"), 0, [(ADD, CLIENT)]), NAME_SERVER),
        frame(b"p\x83" + body((2, Atom(""), SERVER)) + b"\x83" + body(ADD)),
    ]  # fmt: skip
    return b"".join(packets)


@pytest.mark.parametrize("size", [1, 7, 64, 10_000])
async def test_chunk_boundaries_do_not_matter(link: Link, size: int) -> None:
    data, (stream, _) = HANDSHAKE + mixed_stream(), link.connect(b"")
    for start in range(0, len(data), size):
        link.write(stream, data[start : start + size])
    await link.wait()
    tags = [":old", ":new", "", ":one", ":new", "%Cart{}", ":add.add/1", "", ":exchange", ":add"]
    assert [message.tag for message in link.messages] == tags
    assert link.totals[0].links[0].ticks == 1


async def test_call_has_its_reply_and_latency_but_no_monitors(link: Link) -> None:
    link.write(link.out, call(1))
    link.now += 250
    link.write(link.back, reply(1))
    link.write(link.out, demonitor(1))
    await link.wait(10)
    request, answer = link.messages
    assert (answer.call_id, answer.latency_us, answer.receiver) == (request.id, 250, request.sender)
    assert {row.kind for row in link.totals[0].counts} == {"call", "reply"}
    assert not link.outcomes


async def test_call_is_unanswered_only_when_its_caller_is_known_to_have_waited(link: Link) -> None:
    link.write(link.out, call(1) + call(2) + demonitor(2) + call(3))
    await link.wait(4.9)
    assert link.outcomes == {2: ["unseen"]}
    link.write(link.out, demonitor(3))
    await link.wait()
    assert link.outcomes == {1: ["unanswered"], 2: ["unseen"], 4: ["unanswered"]}
    link.write(link.back, reply(2))
    await link.wait()
    assert link.outcomes[2] == ["unseen", "unanswered"]


async def test_caller_that_stops_waiting_for_a_held_call_had_no_reply(link: Link) -> None:
    link.write(link.out, call(1) + demonitor(1), is_held=True)
    await link.wait()
    assert link.outcomes == {1: ["unanswered"]}


async def test_call_of_an_event_handler_has_its_reply(link: Link) -> None:
    origin = (CLIENT, Improper((Atom("alias"),), reference(1)))
    link.write(link.out, send((CLIENT, origin, (Atom("call"), ADD, 1))))
    link.write(link.back, reply(1))
    await link.wait()
    assert link.messages[1].call_id == link.find("call", ":call").id


async def test_messages_with_a_recent_audit_token_are_the_audits(link: Link) -> None:
    token = (0, (Atom("masterless_audit"), link.now), 1, CLIENT, 0)
    marked = packet((23, CLIENT, SERVER, token), ADD)
    link.write(link.out, marked + send(ADD) + packet((27, CLIENT, SERVER, token), Atom("kill")))
    await link.wait(6)
    link.write(link.out, marked)
    await link.wait()
    assert [message.library for message in link.messages] == ["audit", "", "", ""]


async def test_relayed_boot_probe_is_not_application_traffic(link: Link) -> None:
    for module in ("erl_eval", "Elixir.Shop"):
        request = (Atom("cast"), Atom(module), Atom("expr"), [], Atom("user"))
        link.write(
            link.out, packet((6, CLIENT, Atom(""), Atom("rex")), (Atom("$gen_cast"), request))
        )
    await link.wait()
    assert [message.is_background for message in link.messages] == [True, False]


async def test_heartbeats_are_slow_repetitions_or_have_their_tag(link: Link) -> None:
    for number in range(4):
        link.write(link.out, send(Atom("alive")) + send((ADD, number)) + send((Atom("hb"), number)))
        link.write(link.out, send(Atom("flood")) * 30)
        await link.wait()
    assert Counter(each.tag for each in link.messages if each.heartbeat) == {":alive": 2, ":hb": 4}


def struct(name: str, **fields: Term) -> Map:
    pairs = [(Atom(key), value) for key, value in fields.items()]
    return Map((*pairs, (Atom("__struct__"), Atom(f"Elixir.{name}"))))


@pytest.mark.parametrize("data", [bytes(50_000), list(range(1_000, 1_500))], ids=["binary", "list"])
async def test_struct_keeps_its_tag_behind_a_large_value(link: Link, data: Term) -> None:
    link.write(link.out, call(1, struct("Event", data=data)))
    link.write(link.out, send(Map(((ADD, data), (Atom("inner"), struct("Event"))))))
    await link.wait()
    assert [message.tag for message in link.messages] == ["%Event{}", ""]


async def test_standard_structs_have_their_own_notation(link: Link) -> None:
    date = {"year": 2026, "month": 1, "day": 2, "hour": 3, "minute": 4, "second": 5}
    link.write(
        link.out, send(struct("DateTime", **date, microsecond=(60, 5), time_zone=b"Etc/UTC"))
    )
    link.write(link.out, send(struct("Range", first=1, last=9, step=1)))
    link.write(link.out, send(struct("MapSet", map=Map(((ADD, []),)))))
    link.write(link.out, send(struct("Date", year=2026)))
    await link.wait()
    assert list(link.tap.payloads.values()) == [
        "~U[2026-01-02 03:04:05.00006Z]", "1..9", "MapSet.new([:add])", "%Date{year: 2026}",
    ]  # fmt: skip


async def test_lost_reply_leaves_its_call_unanswered(link: Link) -> None:
    link.write(link.out, call(1))
    link.write(link.back, reply(1), is_held=True)
    link.out.record_end()
    await link.wait()
    assert link.outcomes == {1: ["unanswered"], 2: ["lost"]}


async def test_message_that_was_cut_off_between_fragments_is_lost(link: Link) -> None:
    link.write(link.out, fragments((ADD, bytes(9_000)), 1, 1_000)[0])
    link.out.record_end()
    link.back.record_end()
    await link.wait()
    assert link.outcomes[link.find("send", ":add").id] == ["lost"]


@pytest.mark.slow
async def test_skipped_reply_is_never_reported_as_missing(link: Link) -> None:
    for stream, build in ((link.out, call), (link.back, reply), (link.out, demonitor)):
        link.write(stream, b"".join(map(build, range(1_000))))
    await link.wait()
    await link.wait(10)
    calls = {message.id for message in link.messages if message.kind == "call"}
    answered = {message.call_id for message in link.messages}
    assert calls - answered
    assert link.outcomes == {number: ["unknown"] for number in calls - answered}


async def test_reply_to_a_decoded_call_is_found_in_a_flood(link: Link) -> None:
    link.write(link.out, call(1))
    link.write(link.back, reply(2) * 5_000 + reply(1) + reply(2))
    await link.wait()
    assert 1 in {message.call_id for message in link.messages}


async def test_flood_is_counted_exactly_and_hides_no_rare_message(link: Link) -> None:
    link.write(link.out, cached_atom(1, "flood") + cached_atom(2, "normal", operation=26))
    flood = (cached_atom(1) + cached_atom(2, operation=26)) * 9_999
    for start in range(0, len(flood), 5_001):
        link.write(link.out, flood[start : start + 5_001])
    link.write(link.out, cached_atom(3, "kill", operation=26) + cached_atom(3, operation=26) * 99)
    link.write(link.out, cached_atom(4, "rare"))
    await link.wait()
    totals, listed = link.totals[0], Counter(message.tag for message in link.messages)
    counts = {row.tag: row.messages for row in totals.counts}
    assert counts == {":flood": 10_000, ":normal": 10_000, ":kill": 100, ":rare": 1}
    assert sum(row.bytes for row in totals.counts) == link.out.sent_bytes - len(HANDSHAKE)
    assert (listed[":kill"], listed[":rare"], totals.links[0].mode) == (100, 1, "sampled")
    assert totals.unlisted == 20_101 - listed.total() > 19_000
    await link.wait()
    link.write(link.out, cached_atom(1) * 200)
    await link.wait()
    assert link.totals[-1].links[0].mode == "decoded"


@pytest.mark.parametrize(
    ("greeting", "mode"),
    [
        (b"\x16\3\1\0\5hello", "encrypted"),
        (b"GET /", "unreadable"),
        (HANDSHAKE + cached_atom(9), "unreadable"),
    ],
    ids=["tls", "http", "unknown atom"],
)
async def test_stream_that_cannot_be_read_is_counted(
    link: Link, greeting: bytes, mode: str
) -> None:
    await link.wait()
    stream, _ = link.connect(greeting)
    link.write(stream, send(ADD))
    await link.wait()
    counted = link.totals[-1].links[0]
    assert (counted.mode, counted.bytes, link.messages) == (mode, stream.sent_bytes, [])


async def test_defect_in_the_decoder_leaves_replies_unknown(
    link: Link, monkeypatch: pytest.MonkeyPatch
) -> None:
    link.write(link.out, call(1))
    await link.wait()
    monkeypatch.setattr(decoder, "read_signal", None)
    link.write(link.back, reply(1))
    await link.wait(10)
    assert (link.outcomes, link.modes) == ({1: ["unknown"]}, {"decoded", "unreadable"})


async def test_full_queue_gives_up_only_the_busy_stream(link: Link) -> None:
    message = send(bytes(60_000))
    for _ in range(1_000):
        link.write(link.out, message)
    link.write(link.back, reply(1))
    assert link.out.queued_bytes < capture.BACKLOG_BYTES_MAX + 2 * len(message)
    await link.wait()
    assert [each.mode for each in link.totals[0].links] == ["overloaded", "decoded"]
    assert link.totals[0].links[0].bytes == link.out.sent_bytes


@pytest.mark.slow
async def test_message_of_100_mb_needs_little_memory(link: Link) -> None:
    size, piece = 100_000_000, bytes(50_000)
    start = b"\x83D\0" + body((22, CLIENT, SERVER)) + b"m" + size.to_bytes(4)
    link.write(link.out, (len(start) + size).to_bytes(4) + start)
    tracemalloc.start()
    try:
        for _ in range(size // len(piece)):
            link.write(link.out, piece)
            link.tap.decode_for(60)
        assert tracemalloc.get_traced_memory()[1] < 2_000_000
    finally:
        tracemalloc.stop()
    link.write(link.out, send(ADD))
    await link.wait()
    assert list(link.tap.payloads.values()) == ["<<_::binary-100000000>>", ":add"]


@pytest.mark.parametrize(
    ("content", "outline", "text"),
    [
        ((ADD, Atom("admin"), 7), "{:add, _, _}", "{:add, :admin, 7}"),
        ((CLIENT, (ADD, b"x")), "{_, {:add, _}}", '{#PID<0.1.0>, {:add, "x"}}'),
        ((b"key", ADD), "{_, _}", '{"key", :add}'),
        (Atom("true"), "_", "true"),
        (Map(((ADD, 1),)), "_", "%{add: 1}"),
        ("\x1b[2J\x9b\u202e[b]".encode(), "_", r'"\u001b[2J\u{9B}\u{202E}[b]"'),
        (Atom("\x9b"), r':"\u{9B}"', r':"\u{9B}"'),
        (([0] * 500, 1), "{_, _}", "{[" + "0, " * 12 + "...], ...}"),
    ],
)
async def test_facts_have_values_only_on_request(
    monkeypatch: pytest.MonkeyPatch, content: Term, outline: str, text: str
) -> None:
    for payloads, expected in ((False, outline), (True, text)):
        link = Link(monkeypatch, payloads=payloads)
        link.write(link.out, send(content))
        await link.wait()
        assert (link.messages[0].text, link.tap.payloads[1]) == (expected, text)


async def test_kill_belongs_to_global_only_while_it_resolves_names(link: Link) -> None:
    kill = packet((26, CLIENT, SERVER), Atom("kill"))
    exchange: Term = (Atom("exchange"), Atom(B), [(Atom("cart"), SERVER)])
    link.write(link.back, packet((6, Pid(Atom(B), 9, 0, 8), Atom(""), NAME_SERVER), exchange))
    link.write(link.out, kill + send((Atom("resolved"),), NAME_SERVER))
    await link.wait()
    restarted = Pid(SERVER.node, SERVER.id, 0, SERVER.creation + 1)
    link.write(link.out, kill + packet((26, CLIENT, restarted), Atom("kill")))
    await link.wait()
    kills = [(each.receiver.name, each.library) for each in link.messages if each.kind == "exit"]
    assert kills == [(":cart", ":global"), (":cart", ""), ("", "")]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_damaged_streams_raise_only_term_errors(
    monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    random, link = Random(seed), Link(monkeypatch, payloads=True)
    valid = mixed_stream()
    for _ in range(100):
        data = bytearray(valid)
        for _ in range(random.randint(1, 6)):
            data[random.randrange(len(data))] = random.choice([random.randrange(256), *b"\0hjlmtR"])
        with suppress(TermError):
            for each in PacketReader(sampling.Sampler()).feed(HANDSHAKE + data):
                read_signal(each).describe()
        for stream in link.connect(HANDSHAKE + data):
            stream.record_end()
        await link.wait()
    assert all((m.text + m.tag + m.receiver.name).isprintable() for m in link.messages)
    assert msgspec.msgpack.encode((link.messages, link.totals))


async def test_slow_call_whose_reply_is_skipped_becomes_unknown(link: Link) -> None:
    link.write(link.out, call(1))
    await link.wait(6)
    link.write(link.back, reply(2) * 5_000 + reply(1))
    link.write(link.out, demonitor(1))
    await link.wait()
    assert link.outcomes[1] == ["unanswered", "unknown"]


async def test_broadcast_has_the_tag_of_the_applications_message(link: Link) -> None:
    link.write(link.out, send((Atom("forward_to_local"), b"room:1", (ADD, 1), Atom("Elixir.Any"))))
    await link.wait()
    assert link.find("send", ":add").library == "Phoenix.PubSub"
    assert (link.messages[0].text, link.tap.payloads[1]) == ("{:add, _}", '{:add, 1} on "room:1"')


@pytest.mark.parametrize(
    ("receiver", "tag", "library"),
    [
        ("mnesia_tm", "commit", "Mnesia"),
        ("scope", "discover", ":pg"),
        ("Elixir.Rooms.Crdt", "diff", "Horde"),
        ("global_cart", "diff", ""),
    ],
)
async def test_library_is_recognized_without_polls(
    link: Link, receiver: str, tag: str, library: str
) -> None:
    link.write(link.out, send((Atom(tag), CLIENT), Atom(receiver)))
    await link.wait()
    assert link.messages[0].library == library


async def test_decoder_that_is_behind_keeps_the_exits_and_samples_the_rest(link: Link) -> None:
    link.write(link.out, send(ADD) * 50 + packet((26, CLIENT, SERVER), Atom("kill")) * 10)
    link.now += 2 * SECOND
    await link.wait()
    assert Counter(message.tag for message in link.messages) == {":add": 2, ":kill": 10}
    assert (link.totals[0].links[0].mode, link.totals[0].counts[0].messages) == ("sampled", 50)


async def test_kill_belongs_to_global_when_a_third_node_resolves_the_conflict(link: Link) -> None:
    kill = packet((26, SERVER, CLIENT), Atom("kill"))
    spawn: Term = (29, reference(1), CLIENT, CLIENT, (Atom("erpc"), Atom("execute_call"), 4), [])
    result = packet((28, SERVER, CLIENT, reference(1)), (reference(2), Atom("return"), SERVER))
    link.write(link.out, send((Atom("register"), Atom("cart"), CLIENT), NAME_SERVER))
    link.write(link.out, packet(spawn, [reference(2), Atom("global"), Atom("resolve_it"), []]))
    for data in (kill + result, kill):
        link.write(link.back, data)
        await link.wait()
    assert [each.library for each in link.messages if each.kind == "exit"] == [":global", ""]
