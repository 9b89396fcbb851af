"""Agents of our own that say what no good one says: each is a sentence, and the rest goes on."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.msgpack import encode

from cluster.membership.members import Address, NodeId
from cluster.runtime import clock
from tests.tui.engines.serf.test_serf import free_ports
from tui.cli.errors import CommandError
from tui.cli.live_text import record_cluster
from tui.cli.status_text import Status, status
from tui.engines.serf import adapter, client
from tui.engines.serf.adapter import SerfAdapter
from tui.engines.serf.replies import MSGPACK
from tui.fold.fold import fold
from tui.scene import Scene
from tui.screens import node
from tui.sources import polled as foreign
from tui.sources.polled import poll_once
from tui.status.verdict import verdict
from tui.view.format import StatusLine
from tui.view.model import ClusterView

BODIES = ("handshake", "auth", "monitor", "get-coordinate")


class Agent:
    """Says who it is, and whom it knows."""

    def __init__(self, name: str, *members: str, error: str = "") -> None:
        self.name, self.members, self.error = name, members, error
        self.states: dict[str, str] = {}
        """Of members that are not alive."""
        self.ports: dict[str, int] = {}
        """Where members gossip; else all have one port."""
        self.encrypted = False

    async def _met(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        unpacker = MSGPACK.Unpacker(raw=False)
        asked: tuple[str, int] | None = None
        while data := await reader.read(65_536):
            unpacker.feed(data)
            for thing in unpacker:
                if asked is None and thing["Command"] in BODIES:
                    asked = thing["Command"], thing["Seq"]
                    continue
                command, seq = asked or (thing["Command"], thing["Seq"])
                asked = None
                writer.write(encode({"Seq": seq, "Error": self.error}))
                if not self.error:
                    writer.write(self._body(command))
        writer.close()

    def _body(self, command: str) -> bytes:
        if command == "members":
            said = {
                "Status": "alive",
                "Addr": [127, 0, 0, 1],
                "Port": 7946,
                "Tags": {"role": "web"},
            }
            members = [
                {"Name": n, **said}
                | {"Status": self.states.get(n, "alive"), "Port": self.ports.get(n, 7946)}
                for n in self.members
            ]
            return encode({"Members": members})
        if command == "stats":
            serf = {"encrypted": str(self.encrypted).lower()}
            return encode({"agent": {"name": self.name}, "serf": serf})
        return encode({"Ok": False}) if command == "get-coordinate" else b""

    @asynccontextmanager
    async def up(self) -> AsyncGenerator[str]:
        """Its address."""
        server = await asyncio.start_server(self._met, "127.0.0.1", 0)
        try:
            yield f"serf://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        finally:
            server.close()


@pytest.mark.parametrize("name", ["observer", "lab"])
async def test_a_node_that_is_called_what_we_call_ourselves_is_seen(name: str) -> None:
    async with Agent(name, name, "n2").up() as address:
        view, _, trouble = await poll_once(address)
    assert not trouble
    (seen,) = (n for n in view.nodes if n.startswith(f"{name}."))
    assert set(view.nodes[seen].beliefs) == {"n2"}


async def test_an_agent_without_a_name_is_told_to_say_none() -> None:
    async with Agent("", "n2").up() as address:
        view, _, trouble = await poll_once(address)
    assert not view.nodes
    assert trouble.endswith("does not say who it is")


async def test_a_refusal_is_told_without_what_a_terminal_would_obey() -> None:
    async with Agent("n1", error="\x1b]0;pwned\x07\x1b[2JBOO\n").up() as address:
        _, _, trouble = await poll_once(address)
    assert "BOO" in trouble
    assert trouble.isprintable()


@pytest.mark.parametrize("host", ["a..b", ".", "a" * 80])
async def test_what_can_be_no_hosts_name_is_one_sentence(host: str) -> None:
    _, _, trouble = await poll_once(f"serf://{host}:7")
    assert "no host's name" in trouble


async def test_a_recording_that_was_removed_meanwhile_is_not_said_to_be_there(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    kept = tmp_path / "a.rec"
    async with Agent("n1", "n1").up() as address:
        taping = asyncio.create_task(record_cluster(address, kept, 1.0, "masterless"))
        while not kept.exists():  # noqa: ASYNC110 (a file tells nobody that it is there)
            await asyncio.sleep(0.01)
        kept.unlink()
        with pytest.raises(CommandError, match="was removed meanwhile"):
            await taping
    assert "replay" not in capsys.readouterr().out


async def test_a_recording_whose_file_was_replaced_ends_at_once_and_says_so(tmp_path: Path) -> None:
    kept, other = tmp_path / "a.rec", tmp_path / "b.rec"
    other.write_bytes(b"somebody else's")
    async with Agent("n1", "n1").up() as address:
        taping = asyncio.create_task(record_cluster(address, kept, None, "masterless"))
        while not kept.exists():  # noqa: ASYNC110 (a file tells nobody that it is there)
            await asyncio.sleep(0.01)
        other.replace(kept)
        with pytest.raises(CommandError, match="was replaced by another file meanwhile"):
            await taping
    assert kept.read_bytes() == b"somebody else's"


async def test_five_thousand_members_are_read_and_their_agent_is_not_called_silent() -> None:
    members = tuple(f"n{number}" for number in range(1, 5_001))
    async with Agent("n1", *members).up() as address:
        view, now, trouble = await poll_once(address)
    assert not trouble
    assert len(view.nodes) == len(members)
    assert verdict(view, now).text.startswith("n1 holds all 5000 alive")


async def test_a_slow_fold_makes_nobody_old(monkeypatch: pytest.MonkeyPatch) -> None:
    began = clock.now()

    def an_hour(*what: Any) -> ClusterView:
        later = SimpleNamespace(now=lambda: began + 3_600_000_000)
        monkeypatch.setattr(foreign, "clock", later)
        return fold(*what)

    monkeypatch.setattr(foreign, "fold", an_hour)
    async with Agent("n1", "n1", "n2").up() as address:
        view, now, _ = await poll_once(address)
    assert "reports" not in verdict(view, now).text


class Deaf(Agent):
    """Takes a connection and every question, and answers none of them."""

    async def _met(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await reader.read(65_536):
            pass
        writer.close()


async def test_nobody_waits_for_a_member_that_has_never_answered(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(client, "WITHIN_S", 3_600.0)
    async with Deaf("n2").up() as elsewhere, Agent("n1", "n1", "n2").up() as address:
        source = SerfAdapter([Address(address.removeprefix("serf://"))], "", lambda _word: None)
        stranger = Address(elsewhere.removeprefix("serf://"))
        try:
            source.meet(stranger)
            for _ in range(3):
                look = await source.look(250_000)
                assert (list(look.rows), look.silent) == (["n1"], {})
        finally:
            await source.close()


async def test_an_agent_that_wants_a_key_says_so_and_is_not_taken_for_another_program() -> None:
    async with Agent("n1", error="Authentication required").up() as address:
        _, _, trouble = await poll_once(address)
        _, _, other = await poll_once(f"{address}?auth=old")
    assert trouble.endswith(" wants a key: write serf://HOST:PORT?auth=KEY")
    assert other.endswith(" takes another key than this: write serf://HOST:PORT?auth=KEY")


async def test_a_paused_agent_takes_connections_and_does_not_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(client, "WITHIN_S", 0.2)
    async with Deaf("n1").up() as address:
        _, _, trouble = await poll_once(address)
    assert "takes connections and does not answer: its agent is paused or stuck" in trouble
    assert trouble.endswith("try another member's address")


async def test_tags_of_members_that_are_not_asked_are_shown_too() -> None:
    async with Agent("n1", "n1", "n2").up() as address:
        view, now, _ = await poll_once(address)
    (asked, other) = status(view, now).nodes
    assert (asked.reporting, other.reporting) == (True, False)
    assert other.tags == {"role": "web"}
    assert other.address == "127.0.0.1:7946"
    shown = node.paint(Scene(view, now, selected=NodeId("n2")), 120, 36).lines()
    assert any("tag role" in line and "web" in line for line in shown)


async def looked(
    *members: str, missing: int, left: tuple[str, ...] = (), named: tuple[str, ...] = ()
) -> tuple[Status, StatusLine]:
    """The first member answers, and at so many further ports nobody does.

    Those of members that are `named` are as far from where they gossip as the first one's.
    """
    agent = Agent(members[0], *members)
    agent.states = dict.fromkeys(left, "left")
    agent.ports = {name: 1 + place for place, name in enumerate(members)}
    ports = free_ports(missing)
    async with agent.up() as address:
        own = int(address.rpartition(":")[2])
        agent.ports[members[0]] = 30_000
        agent.ports |= {n: 30_000 + port - own for n, port in zip(named, ports, strict=False)}
        places = ",".join([address, *(f"127.0.0.1:{port}" for port in ports)])
        view, now, _ = await poll_once(places)
    return status(view, now), verdict(view, now)


async def test_an_agent_that_was_named_and_has_ended_is_an_alarm_at_once_by_its_members_name() -> (
    None
):
    members = "s1", "s2", "s3", "s4"
    told, said = await looked(*members, missing=2, left=("s3",), named=("s2", "s3"))
    assert [(why.word, why.nodes) for why in told.reasons] == [("member-away", ["s2"])]
    assert said.text.startswith("s2 refuses our connection; the others have not noticed yet.")
    assert "127.0.0.1" not in said.whole
    assert "s3" not in said.whole


async def test_who_is_missing_is_also_known_by_who_is_left() -> None:
    members = "s1", "s2", "s3"
    told, _ = await looked(*members, missing=2, left=("s3",))
    assert [(why.word, why.nodes) for why in told.reasons] == [("member-away", ["s2"])]
    told, _ = await looked(*members, missing=1, left=("s3",))
    assert told.fine, "it may be the one that has left"


async def test_where_it_is_not_clear_whose_agent_is_missing_all_that_it_may_be_are_named() -> None:
    told, said = await looked("s1", "s2", "s3", missing=1)
    assert [why.word for why in told.reasons] == ["member-away"]
    assert "(Connection refused): s2 or s3 may be there." in said.text


async def test_who_was_named_is_missed_though_no_member_is_known_there() -> None:
    (port,) = free_ports(1)
    async with Agent("s1", "s1", "s2").up() as one, Agent("s2", "s1", "s2").up() as two:
        places = ",".join((one, two.removeprefix("serf://"), f"127.0.0.1:{port}"))
        view, now, _ = await poll_once(places)
    said = f"No serf agent answers at 127.0.0.1:{port} (Connection refused): start it, "
    assert verdict(view, now).text.startswith(said)
    assert [why.word for why in status(view, now).reasons] == ["member-away"]


async def test_a_paused_agent_that_was_named_is_an_alarm_when_it_has_missed_two_answers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(client, "WITHIN_S", 0.2)
    async with Deaf("s2").up() as stuck, Agent("s1", "s1", "s2").up() as address:
        view, now, _ = await poll_once(f"{address},{stuck.removeprefix('serf://')}")
    (why,) = status(view, now).reasons
    assert (why.word, why.nodes) == ("member-away", ["s2"])
    assert why.text.startswith("s2 takes connections and does not answer: its agent is paused")


async def test_an_agent_that_nobody_told_to_join_is_named_with_what_to_type(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(adapter, "JOINS_US", 300_000)
    one, two = Agent("s1", "s1", "s2"), Agent("s2", "s1", "s2")
    async with one.up() as first, two.up() as second, Agent("s3", "s3").up() as third:
        places = ",".join((first, *(each.removeprefix("serf://") for each in (second, third))))
        for unaware in ("do not know it", "still hold it dead"):  # it was new, then started again
            view, now, _ = await poll_once(places)
            (why,) = status(view, now).reasons
            assert (why.word, why.nodes) == ("links-missing", ["s3"])
            said = verdict(view, now).text
            join = f"serf join -rpc-addr={third.removeprefix('serf://')} 127.0.0.1:7946"
            assert said == f"s3 runs, but s1 and s2 {unaware}: {join}. 3 nodes answer us."
            one.members = two.members = "s1", "s2", "s3"
            one.states = two.states = {"s3": "failed"}


async def test_an_agent_that_uses_a_key_alone_is_not_told_to_join(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(adapter, "JOINS_US", 300_000)
    one, two, three = Agent("s1", "s1", "s2"), Agent("s2", "s1", "s2"), Agent("s3", "s3")
    three.encrypted = True
    async with one.up() as first, two.up() as second, three.up() as third:
        places = ",".join((first, *(each.removeprefix("serf://") for each in (second, third))))
        view, now, _ = await poll_once(places)
    (why,) = status(view, now).reasons
    assert why.text.endswith("only s3 uses -encrypt; start s3 again without it")


async def test_two_agents_of_one_name_are_an_alarm(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(adapter, "JOINS_US", 300_000)
    one, two, again = (Agent(name, "s1", "s2") for name in ("s1", "s2", "s2"))
    again.ports["s2"] = 7_947
    async with one.up() as first, two.up() as second, again.up() as third:
        places = ",".join((first, *(each.removeprefix("serf://") for each in (second, third))))
        view, now, _ = await poll_once(places)
    (why,) = status(view, now).reasons
    assert why.text.startswith(
        "2 agents are called s2, at 127.0.0.1:7946 and 127.0.0.1:7947: start one again with another"
    )
