"""Tests of the Erlang adapter's allowlist of calls, error handling, addresses and cookies."""

from __future__ import annotations

import asyncio
import re
import socket
from pathlib import Path
from random import Random
from struct import pack
from time import monotonic

import pytest

from cluster.observe.polling.mesh import ConnectedNodes
from cluster.observe.sources.polled import EngineError, ExternalClusterSource, open_adapter
from cluster.values.members import MemberState, NodeId
from masterless.adapters.erlang.adapter import ErlangAdapter
from masterless.adapters.erlang.client import LOAD_EVERY_S, CallOptions, ErlangNode
from masterless.adapters.erlang.dist import connection as erlang_link
from masterless.adapters.erlang.dist import handshake as erlang_handshake
from masterless.adapters.erlang.dist.handshake import (
    CallerIdentity,
    NodeExitedError,
    NodeHungError,
    NoResponseError,
)
from masterless.adapters.erlang.dist.terms import Atom, ErlangRef, Term, encode_term
from masterless.adapters.erlang.dist.transport import build_transport
from masterless.adapters.erlang.members import ClusterMembers
from masterless.adapters.erlang.rpc import calls as asking
from masterless.adapters.erlang.rpc.calls import (
    ALLOWED,
    CallNotAllowedError,
    RemoteCall,
    encode_call,
    is_call_allowed,
)
from tests.masterless.adapters.erlang.dist.test_terms import ZOO
from tests.masterless.adapters.erlang.failures import FAULTS, TLS_ALERT, poll_with_fault
from tests.masterless.adapters.erlang.fake import COOKIE, PUBLISHED, REFUSED, Call, Fake, plain
from tests.masterless.adapters.erlang.polling import MYSELF, NAME, OTHER, kinds, until, watched
from tests.support.loopback import TcpServer

CHANGING = {
    "halt", "apply", "spawn", "send", "disconnect_node", "connect_node", "set_cookie", "exit", "put",
    "set_env", "register", "register_name", "unregister", "start", "stop", "load_file", "purge", "delete",
    "system_flag", "process_flag", "trace", "garbage_collect", "eval", "call", "cast", "cmd", "open",
    "suspend_process", "join", "leave", "sync", "ping", "monitor_nodes", "get_state", "get_status",
}  # fmt: skip


# --- allowed calls -------------------------------------------------------------------------------


def test_allowlist_contains_no_mutating_call() -> None:
    # `gen_server:call` is allowed only with the arguments that list one supervisor's children, or
    # that ask a queue for its length.
    listing = "gen_server", "call", 3
    assert ALLOWED[listing] == (
        ("osiris_server_sup", "which_children", 1_000),
        (("info", ["messages_ready"]), 1_000),
    )
    assert ALLOWED["ra", "local_query", 3] == (
        (("rabbit_fifo", "overview", []), 1_000),
        (("erlang", "is_tuple", []), 500),
    )
    assert not {function for _, function, _ in ALLOWED.keys() - {listing}} & CHANGING
    questions = [q for q in vars(asking).values() if isinstance(q, RemoteCall)]
    assert len(questions) >= 10
    assert all(is_call_allowed(question) for question in questions)


@pytest.mark.parametrize(
    "question",
    [
        RemoteCall("erlang", "halt"),
        RemoteCall("os", "cmd", ([],)),
        RemoteCall("net_kernel", "connect_node", (Atom(NAME),)),
        RemoteCall("erlang", "statistics", (Atom("wall_clock"),)),
        RemoteCall("erlang", "system_info", (Atom("procs"),)),
        RemoteCall("erlang", "process_info", (MYSELF, Atom("messages"))),
        RemoteCall("application", "get_env", (Atom("kernel"), Atom("cookie"))),
        RemoteCall("application", "get_env", (Atom("libcluster"), Atom("connect_all"))),
        RemoteCall("erlang", "nodes", (Atom("known"), [])),
    ],
)
def test_call_outside_the_allowlist_cannot_be_encoded(question: RemoteCall) -> None:
    assert not is_call_allowed(question)
    with pytest.raises(CallNotAllowedError):
        encode_call(question, MYSELF, ErlangRef(MYSELF.node, 4, (1, 0, 0)))


@pytest.mark.slow
async def test_node_receives_only_allowed_calls() -> None:
    async with Fake(NAME, plain(NAME, OTHER)).up() as fake, watched(fake) as adapter:
        expected = {
            ("erl_eval", "expr", 2),
            ("mnesia", "system_info", 1),
            ("global", "whereis_name", 1),
        }
        poll = await until(adapter, lambda poll: NAME in poll.rows and kinds(fake) >= expected)
        assert re.findall(r"[\d.]+", poll.rows[NodeId(NAME)].engine) == ["27", "15.0"]
        assert fake.others == []
        assert all(is_call_allowed(RemoteCall(*call)) for call in fake.calls)
        assert not fake.flags[0] & PUBLISHED, "hidden"
        assert poll.failures == {OTHER: "unreachable"}
    assert COOKIE not in str(fake.calls)


async def test_probed_node_is_probed_once_more_when_the_schema_lists_it() -> None:
    """Over a slow link, the first probe can fail before Mnesia's schema has been read."""
    members = ClusterMembers([NodeId(NAME)], CallOptions(0, COOKIE, Random(1), lambda: 0.0))
    node = members.nodes[NodeId(NAME)]
    node.listing = ConnectedNodes(frozenset(), disconnected=frozenset({NodeId(OTHER)}))
    for schema in ((), (NAME, OTHER)):
        node.responses.mnesia_schema = schema
        assert members.try_add_new_nodes()
        del members.nodes[NodeId(OTHER)]
        assert not members.try_add_new_nodes()


@pytest.mark.slow
async def test_already_stopped_node_is_dead_if_mnesia_or_the_address_lists_it() -> None:
    stored, shell, calm = Atom("n3@127.0.0.1"), Atom("shell@127.0.0.1"), plain(NAME)

    def answers(call: Call) -> Term:
        match call:
            case ("ets", "info", (Atom("global_lost_connections"), _)):
                return 1
            case ("ets", "select", _):
                return [[Atom(NAME), shell], [Atom(NAME), Atom(OTHER)]]
            case ("erlang", "nodes", (Atom("known"),)):
                return [Atom(NAME), Atom(OTHER), stored, shell, Atom("nonode@nohost")]
            case ("mnesia", "system_info", (Atom("db_nodes"),)):
                return [Atom(NAME), stored]
            case _:
                return calm(call)

    async with Fake(NAME, answers).up() as fake, watched(fake, NAME, OTHER) as adapter:
        poll = await until(
            adapter,
            lambda poll: (
                bool(poll.rows)
                and stored in poll.silent
                and any(not each.alarm for each in poll.findings)
            ),
        )
        held = {name: held.state for name, held in poll.rows[NodeId(NAME)].opinions.items()}
        assert held == {
            NodeId(NAME): MemberState.ALIVE,
            NodeId(OTHER): MemberState.DEAD,
            NodeId(str(stored)): MemberState.DEAD,
        }
        (notice,) = [each for each in poll.findings if not each.alarm]
        assert notice.code == "was-connected"
        assert shell in notice.impact


@pytest.mark.slow
async def test_dead_member_stays_dead_for_a_node_that_never_connects_to_it() -> None:
    """A missing entry would be reported as a removal from a ring."""
    known, calm = [Atom(OTHER)], plain(NAME)

    def answers(call: Call) -> Term:
        return [*known] if call == ("erlang", "nodes", (Atom("known"),)) else calm(call)

    async with Fake(NAME, answers).up() as first, Fake(OTHER, plain(OTHER)).up() as second:
        ports = {NodeId(fake.name): fake._port for fake in (first, second)}
        transport = build_transport("erlang", ports, {})
        adapter = ErlangAdapter(list(ports), first.epmd, COOKIE, Random(1), transport)
        try:
            await until(adapter, lambda poll: len(poll.rows) == 2)
            known.clear()
            await asyncio.sleep(LOAD_EVERY_S)
            poll = await until(adapter, lambda poll: len(poll.rows) == 2)
        finally:
            await adapter.close()
    assert poll.rows[NodeId(NAME)].opinions[NodeId(OTHER)].state is MemberState.DEAD


# --- failures ------------------------------------------------------------------------------------


async def test_wrong_cookie_is_an_auth_failure_and_is_not_retried_at_once() -> None:
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake, cookie="hunter2") as adapter:
        for _ in range(3):
            assert not (await adapter.look(0)).rows
        assert adapter.failure is not None
        assert adapter.failure.kind == "auth"
        assert "hunter2" not in adapter.failure.detail
        assert fake.cookie_attempts == 1


async def test_rejected_cookie_is_sent_again_only_after_a_restart() -> None:
    async with Fake(NAME, plain(NAME)).up() as fake:
        node = ErlangNode(NodeId(NAME), CallOptions(fake.epmd, "hunter2", Random(1), monotonic))
        for _ in range(3):
            await node.poll()
        assert (node.other_cookie, fake.cookie_attempts) == (True, 1)
        async with TcpServer(fake.met) as restarted:
            fake._port = restarted.port
            await node.poll()
        assert fake.cookie_attempts == 2


@pytest.mark.slow
async def test_handshake_displaced_by_another_command_is_not_a_wrong_cookie() -> None:
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake) as adapter:
        fake.name_collisions = 3
        await until(adapter, lambda poll: bool(poll.rows or poll.failures))
        assert (adapter.failure, fake.cookie_attempts) == (None, 4)


def test_cookie_file_may_have_a_byte_order_mark(tmp_path: Path) -> None:
    (file := tmp_path / "cookie").write_bytes("secret\r\n".encode("utf-8-sig"))
    assert erlang_handshake._read_cookie_file(file) == "secret"


FAILURES = {
    "no proof of the cookie": ("auth", NAME),
    "protocol too old": ("wrong-protocol", " 5 "),
    "protocol too new": ("wrong-protocol", " 7 "),
    "handshake too old": ("wrong-protocol", "OTP 23"),
    "not allowed": ("auth", "net_kernel:allow"),
    "busy": ("not-ready", NAME),
    "unknown status": ("wrong-protocol", NAME),
    "no response": ("timeout", NAME),
    "process limit": ("closed", "+P"),
    "oversized frame": ("wrong-protocol", NAME),
    "invalid term": ("wrong-protocol", NAME),
    "distribution header": ("wrong-protocol", NAME),
    "HTTP server": ("wrong-protocol", NAME),
    "TLS": ("tls", "inet_tls"),
    "no node list": ("other", NAME),
    "other cookie": ("auth", "--cookie-file"),
    "not registered": ("unreachable", "n9@127.0.0.1"),
    "no epmd": ("refused", "127.0.0.1:"),
}
"""The kind of each failure, and a substring that its message must contain."""


@pytest.mark.parametrize("fault", FAULTS)
def test_failure_has_a_kind(fault: str) -> None:
    kind, datum = FAILURES[fault]
    poll, failure, _ = poll_with_fault(fault)
    assert poll.failures == dict.fromkeys(poll.silent, kind)
    assert failure.kind == kind
    assert datum in failure.detail
    assert "\n" not in failure.detail


async def test_stuck_node_stays_stuck_when_its_backlog_is_full(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    errors = [
        NoResponseError(),
        NodeHungError(),
        NoResponseError(),
        NodeExitedError(),
        NoResponseError(),
    ]

    async def connect(*_arguments):
        raise errors.pop(0)

    monkeypatch.setattr("masterless.adapters.erlang.client.connect", connect)
    node = ErlangNode(NodeId(NAME), CallOptions(0, COOKIE, Random(1), monotonic))
    seen = []
    while errors:
        await node.poll(CallerIdentity("me@here", 4))
        seen.append((node.stuck, node.failure_kind))
    stuck, unreachable = (True, "timeout"), (False, "unreachable")
    assert seen == [unreachable, stuck, stuck, unreachable, unreachable]


@pytest.mark.slow
async def test_adapter_picks_another_name_if_its_name_is_taken() -> None:
    fake = Fake(NAME, plain(NAME))
    fake.status = b"alive"
    async with fake.up(), watched(fake) as adapter:
        await until(adapter, lambda _: len(set(fake.callers)) >= 2)
        assert fake.others[0] == b"sfalse"
        fake.status = b"ok"
        await until(adapter, lambda poll: NodeId(NAME) in poll.rows)


async def test_unknown_host_is_unreachable(monkeypatch: pytest.MonkeyPatch) -> None:
    resolve = socket.getaddrinfo

    def resolve_only_loopback(host, *arguments, **options):
        if host != "127.0.0.1":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return resolve(host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_only_loopback)
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake, "n1@host.invalid") as adapter:
        poll = await until(adapter, lambda poll: bool(poll.silent))
        output = poll.silent[NodeId("n1@host.invalid")]
        assert poll.failures == {"n1@host.invalid": "unreachable"}
        assert "Name or service not known" in output
        assert "n1@host.invalid" in output


@pytest.mark.slow
async def test_malformed_node_names_are_not_contacted() -> None:
    async with (
        Fake(NAME, plain(NAME, "no host", "", "@", "x@")).up() as fake,
        watched(fake) as adapter,
    ):
        poll = await until(adapter, lambda poll: bool(poll.rows))
        assert poll.silent == {}


async def test_tls_node_is_reported_and_is_not_retried_at_once() -> None:
    async def alert(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.append(await reader.read(64))
        writer.write(TLS_ALERT)
        writer.close()

    asked: list[bytes] = []
    fake = Fake(NAME, plain(NAME))
    fake.met = alert
    async with fake.up(), watched(fake) as adapter:
        for _ in range(3):
            assert not (await adapter.look(0)).rows
        assert adapter.failure is not None
        assert adapter.failure.kind == "tls"
        assert len(asked) == 1, "it logs each attempt"


@pytest.mark.slow
async def test_ticks_are_answered() -> None:
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake) as adapter:
        fake.says += [erlang_link.TICK, erlang_link.TICK]
        await until(adapter, lambda _: fake.ticks == 2)
        assert NodeId(NAME) in (await until(adapter, lambda poll: bool(poll.rows))).rows


@pytest.mark.slow
async def test_stray_signals_are_ignored() -> None:
    exit_signal = b"p" + encode_term((3, MYSELF, MYSELF, Atom("noproc")))
    stray = (
        b"p"
        + encode_term((2, Atom(""), MYSELF))
        + encode_term((ErlangRef(Atom("x@y"), 1, (9, 9, 9)), 1))
    )
    fake = Fake(NAME, plain(NAME))
    fake.says += [pack(">I", len(raw)) + raw for raw in (exit_signal, stray)]
    async with fake.up(), watched(fake) as adapter:
        assert (await until(adapter, lambda poll: bool(poll.rows))).silent == {}


@pytest.mark.slow
@pytest.mark.long
async def test_arbitrary_responses_do_not_break_the_adapter() -> None:
    rng = Random(7)
    pairs: list[Term] = [Atom(NAME), 1]
    junk: list[Term] = [*ZOO, REFUSED, pairs]

    def anything(call: Call) -> Term:
        # An invalid node list would make the adapter wait a second before it retries.
        if call[1] == "nodes" and rng.random() < 0.9:
            return [Atom(OTHER), Atom(""), Atom("no host"), 7]
        return rng.choice(junk) if rng.random() < 0.8 else plain(NAME)(call)

    for _ in range(40):
        async with Fake(NAME, anything).up() as fake, watched(fake) as adapter:
            poll = await until(adapter, lambda poll: bool(poll.rows))
            row = poll.rows[NodeId(NAME)]
            assert row.opinions[NodeId(NAME)].state is MemberState.ALIVE


# --- addresses -----------------------------------------------------------------------------------


@pytest.mark.parametrize("address", ["erlang://", "erlang://n1", "erlang://n1@", "erlang://a@b,c"])
def test_address_without_a_node_name_reports_the_expected_format(address: str) -> None:
    with pytest.raises(EngineError, match="erlang://NAME@HOST"):
        open_adapter(address, lambda _word: None)


@pytest.mark.parametrize("port", ["0", "x", "99999", "7" * 5_000])
def test_invalid_epmd_port_is_rejected(port: str, tmp_path: Path) -> None:
    file = tmp_path / "cookie"
    file.write_text(COOKIE)
    with pytest.raises(EngineError, match=r"epmd=.*65535"):
        open_adapter(f"erlang://{NAME}?epmd={port}&cookie-file={file}", lambda _word: None)


def test_cookie_in_an_address_is_rejected_and_not_echoed() -> None:
    with pytest.raises(EngineError, match="--cookie-file FILE") as raised:
        open_adapter(f"erlang://{NAME}?cookie=hunter2", lambda _word: None)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("text", ["", "\n", "a" * 300, "\x01\x02"])
def test_invalid_or_missing_cookie_file_is_rejected(text: str, tmp_path: Path) -> None:
    file = tmp_path / "cookie"
    file.write_text(text)
    with pytest.raises(EngineError, match=r"255.*ASCII"):
        open_adapter(f"erlang://{NAME}?cookie-file={file}", lambda _word: None)
    with pytest.raises(EngineError, match=r"No such file.*--cookie-file FILE"):
        open_adapter(f"erlang://{NAME}?cookie-file={tmp_path / 'none'}", lambda _word: None)


@pytest.mark.slow
async def test_cookie_is_read_from_the_default_location(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    with pytest.raises(EngineError, match=r"~/\.erlang\.cookie"):
        open_adapter(f"erlang://{NAME}", lambda _word: None)
    (tmp_path / ".erlang.cookie").write_text(COOKIE)
    async with Fake(NAME, plain(NAME)).up() as fake:
        monkeypatch.setenv("ERL_EPMD_PORT", str(fake.epmd))
        source = ExternalClusterSource(f"erlang://{NAME}")
        assert await source.poll_once()
        assert source.failure is None
        await source.close()


@pytest.mark.parametrize(
    ("kept", "meant"), [("ab\n", "ab"), (" a b ", " a b "), ("ab\r\n", "ab"), ("ab\n \n", "ab")]
)
def test_cookie_file_is_parsed_as_erlang_parses_it(kept: str, meant: str, tmp_path: Path) -> None:
    file = tmp_path / "cookie"
    file.write_bytes(kept.encode())
    assert erlang_handshake.load_cookie(str(file)) == meant
