"""Tests of step mode, in which the user delivers, drops or holds each simulated message.

The text that step mode displays is compared with the packets, node inputs and disk contents that
the simulator actually had.
"""

from __future__ import annotations

import re
from itertools import product
from random import Random
from typing import get_args

import pytest

from cluster.config import SECOND, ArchitectureName
from cluster.node.node import Node
from cluster.protocol.effects import Send
from cluster.protocol.inputs import Input, LinkClosed, PacketReceived
from cluster.protocol.messages import KINDS, Refusal, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.commands import AdvanceTime, Rewind, Setup
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import InteractiveSim, WatchSession
from cluster.sim.simulator import START
from cluster.sim.stepping.steps import StepCommand, StepMessage, StepState, StepVerb, parse_step
from cluster.values.fault_state import FaultRefusedError
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.cluster.sim.stepping.support import action, play, stepping

ARCHITECTURES = get_args(ArchitectureName)
WIRE_NAMES = {
    "forward": ("forward", "relay"), "result": ("forwarded", "relayed"), "read": ("replicaread",),
    "write": ("replicawrite", "accept"), "ack": ("replicawritten", "accepted"), "ping": ("ping",),
    "value": ("replicavalue",), "repair": ("replicawrite",), "hint": ("replicawrite",),
    "ping-ack": ("ack",), "ping-req": ("pingreq",), "nack": ("nack",), "heartbeat": ("herald",),
    "heartbeat-ack": ("heed",),
}  # fmt: skip
NODES = r"(n\d(?: \([^)]*\))?(?:(?:, | and )n\d(?: \([^)]*\))?)*)"


def waiting(state: StepState) -> list[tuple[str, str, str]]:
    return [(message.sender, message.receiver, message.kind) for message in state.messages]


def on_disk(simulation: InteractiveSim) -> dict[str, tuple[str, ...]]:
    partition = partition_of(b"cat", simulation.world.config.ring.partitions)
    hosts = simulation.world.hosts.items()
    records = {
        name: host.disk.durable.records.get(partition, {}).get(b"cat") for name, host in hosts
    }
    return {
        name: tuple(sorted((s.value or b"").decode() for s in record.versions.siblings))
        for name, record in records.items()
        if record is not None
    }


@pytest.mark.slow
def test_time_stands_still_until_a_step() -> None:
    simulation = stepping()
    play(simulation, "put n4 cat new; deliver")
    digest, now = simulation.world.state_digest(), simulation.world.now
    assert not simulation.try_advance(AdvanceTime(now + SECOND, SECOND))
    assert (simulation.world.state_digest(), simulation.world.now) == (digest, now)


@pytest.mark.slow
def test_dropped_tcp_message_takes_its_connection_with_it() -> None:
    simulation = stepping()
    state = play(simulation, "put n4 cat a; deliver; deliver n4 n5 write; put n4 cat b")
    state = play(simulation, "deliver n5 n4 ack; deliver client n4 request")
    assert [m.behind for m in state.messages if m.receiver == "n3"] == ["", "write a"]
    with pytest.raises(FaultRefusedError, match="in order"):
        play(simulation, "deliver n4 n3 write #2")
    state = play(simulation, "drop n4 n3 write")
    assert state.sentence == (
        "You dropped the write from n4 to n3; the n4-n3 connection closed, which n3 and n4 noticed; "
        "1 write was lost with it; n4 sent a write to n1 (a fallback for n3)."
    )
    assert ("n4", "n3", "write") not in waiting(state)
    assert on_disk(simulation)["n3"] == ("old",)
    assert state.roles == {"n4": "coordinator", "n5": "replica", "n3": "replica", "n1": "fallback"}
    assert state.forecast == 'A read with R=1 through n3 would return "old".'


@pytest.mark.slow
def test_held_message_stays_held_until_its_connection_times_out() -> None:
    simulation = stepping()
    play(simulation, "put n4 cat new; deliver; hold n4 n3 write")
    simulation.apply_action(StepCommand("run"))
    simulation.world.run(simulation.world.now + SECOND // 10)
    assert on_disk(simulation)["n5"] == ("new",)
    state = play(simulation, "step")
    assert [m.fate for m in state.messages] == ["held"]
    state = play(simulation, state.fire_timer_command(len(state.timers) - 1).text)
    assert "the n4-n3 connection timed out" in state.sentence
    assert ("n4", "n3", "write") not in waiting(state)


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["drop n4 client reply", "hold n4 client reply; fire client"])
def test_client_without_a_reply_does_not_know_the_outcome(ending: str) -> None:
    simulation = stepping()
    state = play(
        simulation, f"put n4 cat new; deliver; deliver; deliver; deliver; deliver; {ending}"
    )
    (result,) = simulation.requests.take_results()
    assert (result.response, result.write_sent) == (None, True)
    assert state.progress == "ended with an unknown outcome"
    assert set(on_disk(simulation).values()) == {("new",)}


@pytest.mark.slow
def test_read_repair_belongs_to_the_read() -> None:
    simulation = stepping()
    play(simulation, "put n4 cat new; deliver; hold n4 n3 write; deliver; deliver; deliver")
    state = play(simulation, "get n5 cat; deliver; hold n5 * read")
    while not any(message.kind == "repair" for message in state.messages):
        free = [m for m in state.messages if m.fate == "waiting" and not m.behind]
        state = play(simulation, "deliver n5 n3 read" if ("n5", "n3", "read") in waiting(state) else "deliver" if free else "fire")  # fmt: skip
        assert state.steps < 20
    play(simulation, "deliver n5 n3 repair")
    assert on_disk(simulation)["n3"] == ("new",)


@pytest.mark.slow
def test_timer_that_fires_while_a_message_travels_is_reported() -> None:
    state = play(stepping(), "slow n4 100ms; get n4 cat; deliver")
    assert "the slow-read timer on n4 expired meanwhile" in state.sentence
    assert waiting(state) == [("n4", "n5", "read"), ("n4", "n3", "read")]


@pytest.mark.slow
def test_probe_that_loses_every_message_ends_in_a_suspicion() -> None:
    simulation = stepping()
    state = play(simulation, "probe n1 n2; drop n1 n2 ping; fire")
    assert [kind for _, _, kind in waiting(state)] == ["ping-req"] * 3
    assert [state.roles[name] for name in ("n1", "n2", "n3")] == ["prober", "target", "helper"]
    assert play(simulation, "fire n1").sentence.endswith("n1 marked n2 as suspect.")
    state = play(
        simulation, "back; deliver; deliver * n2 ping; deliver n2 * *; deliver * n1 ping-ack"
    )
    assert state.progress == "has ended, and n1 considers n2 alive"


@pytest.mark.slow
@pytest.mark.parametrize(
    "line", ["back", "deliver", "fire", "step", "drop n9 n1 write", "drop n1 n1 *", "probe n1 n1"]
)
def test_rejected_command_changes_nothing(line: str) -> None:
    simulation = InteractiveSim(Setup(1, 3))
    before = play(simulation, "step"), list(simulation.done), simulation.world.state_digest()
    with pytest.raises(FaultRefusedError):
        play(simulation, line)
    assert (simulation.stepper.state(), simulation.done, simulation.world.state_digest()) == before


@pytest.mark.slow
def test_command_that_can_never_match_is_rejected() -> None:
    simulation = stepping()
    for line in ("drop client n1 write", "hold n1 n2 reply", "drop n1 * request", "hold * client ack"):  # fmt: skip
        with pytest.raises(FaultRefusedError, match="the client"):
            play(simulation, line)
    with pytest.raises(FaultRefusedError, match="no node 'n9'"):
        play(simulation, "fire n9")
    for position in ("#0", "#-1", "#10000"):
        with pytest.raises(ValueError, match="position"):
            parse_step(f"drop n1 n2 write {position}")


@pytest.mark.slow
def test_step_mode_waits_until_the_cluster_has_formed() -> None:
    simulation = InteractiveSim(Setup(1, 5))
    state = play(simulation, "step; put n1 cat new")
    while state.messages:
        state = play(simulation, "deliver")
    assert state.progress == "was saved"
    assert [replica.values for replica in state.replicas] == [("new",)] * 3


@pytest.mark.slow
def test_read_of_a_missing_key_explains_why_it_asks_more_than_r_nodes() -> None:
    simulation = stepping()
    assert "beyond R" not in play(simulation, "get n4 cat; deliver").sentence
    state = play(simulation, "back; back; get n4 dog; deliver")
    sentences, labels = [state.sentence], set()
    while state.messages:
        labels.update(message.label for message in state.messages)
        state = play(simulation, "deliver")
        sentences.append(state.sentence)
    assert sum("looked beyond R nodes because it had found no value" in s for s in sentences) == 1
    assert "value (none)" in labels


@pytest.mark.slow
def test_sentence_explains_a_wait_and_the_effect_of_an_earlier_choice() -> None:
    simulation = stepping()
    assert "for the key dog" in play(simulation, "drop n1 n2 write dog").sentence
    state = play(simulation, "pause n4; put n4 cat new")
    assert state.sentence.endswith("waits for n4, which is paused.")
    state = play(simulation, "pause n5; put n3 cat new")
    assert state.progress == "waits for the read of its causal context"
    sentences = [play(simulation, step).sentence for step in ("drop * * ping", "fire client")]
    assert re.search(r"the ping from n\d to n\d was dropped as you chose", " ".join(sentences))


@pytest.mark.parametrize(
    "text", ["step", "fire n1 #2", "probe n1 n2", "drop * client reply cat #3"]
)
def test_text_form_is_stable(text: str) -> None:
    assert parse_step(text).text == text


@pytest.mark.parametrize(
    "text", ["", "drop", "drop n1 n2", "hold n1 n2 letter", "run now", "fire a b"]
)
def test_invalid_text_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"takes|unknown"):
        parse_step(text)


@pytest.mark.slow
def test_gate_that_stops_nothing_keeps_the_run() -> None:
    digests = set()
    for is_open in (False, True):
        simulation = InteractiveSim(Setup(3, 3, "kills", 10 * SECOND, rooms=2))
        simulation.world.run(START + 5_000)
        if is_open:
            simulation.stepper.gate.start_intercepting()
        simulation.apply_action(action(simulation, "put n1 cat new"))
        simulation.world.run(START + 9 * SECOND)
        digests.add(simulation.world.state_digest())
    assert len(digests) == 1


@pytest.mark.slow
def test_rewind_repeats_the_choices() -> None:
    session = WatchSession(Setup(1, 3, rooms=0, answers_per_s=0))
    while session.handle_command(AdvanceTime(START + SECOND, SECOND)).behind:
        pass
    state = play(
        session.simulation, "step; put n1 cat new; deliver; drop n1 * write; back; deliver"
    )
    now, digest = session.simulation.world.now, session.simulation.world.state_digest()
    session.handle_command(Rewind(now))
    while (response := session.handle_command(AdvanceTime(now, SECOND))).behind:
        pass
    assert (response.stepping, session.simulation.world.state_digest()) == (state, digest)


# --- random choices in every architecture ----------------------------------------------------------


class Witness:
    """Records the inputs and the sent packets of all nodes, independently of step mode."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.inputs: list[tuple[str, Input]] = []
        self.sent: list[tuple[str, str, str]] = []
        handle = Node.handle

        def record(node: Node, event: Input, now: int) -> object:
            effects = handle(node, event, now)
            self.inputs.append((node.name, event))
            sends = (effect for effect in effects if isinstance(effect, Send))
            self.sent += [(node.name, send.to, KINDS[type(send.packet.body)]) for send in sends]
            return effects

        monkeypatch.setattr(Node, "handle", record)

    def check(
        self, sentence: str, before: dict[str, tuple[str, ...]], simulation: InteractiveSim
    ) -> int:
        """Check each statement in the description of a step against the recorded packets and the
        disks, and return the number of statements checked.
        """
        after, statements = on_disk(simulation), 0
        changed = {name for name in after if after[name] != before.get(name)}
        storing = re.findall(rf"{NODES} stored (\w+(?: \| \w+)*)", sentence)
        for names, values in storing:
            for name in re.findall(r"n\d", names):
                assert after[name] == tuple(sorted(values.split(" | "))), sentence
                changed.discard(name)
                statements += 1
        assert not changed, sentence
        for match in re.finditer(rf"(?:sent an?|sent its|returned the|(?=forward)) ?(forward|[\w-]+)(?:ed the request)? to {NODES}", sentence):  # fmt: skip
            subjects = re.findall(rf"(?:; |, and ){NODES} (?:stored|sent|marked|forwarded the|returned the|looked)", sentence[: match.end()])  # fmt: skip
            receivers = re.findall(r"n\d", re.sub(r"\([^)]*\)", "", match[2]))
            for sender, receiver in product(re.findall(r"n\d", subjects[-1]), receivers):
                assert any((sender, receiver, k) in self.sent for k in WIRE_NAMES[match[1]]), (
                    sentence
                )
                statements += 1
        if match := re.match(r"You delivered the (forward|[\w-]+)(?:ed request)? from (n\d) to (n\d)", sentence):  # fmt: skip
            name, event = self.inputs[0]
            assert isinstance(event, PacketReceived)
            assert (event.packet.sender, name) == (match[2], match[3]), sentence
            assert KINDS[type(event.packet.body)] in WIRE_NAMES[match[1]], sentence
            statements += 1
        notified = {name for name, event in self.inputs if isinstance(event, LinkClosed)}
        for names in re.findall(rf"which {NODES} noticed", sentence):
            assert set(re.findall(r"n\d", names)) <= notified, sentence
            statements += 1
        results = simulation.requests.take_results()
        written = [r for r in results if isinstance(r.response, WriteResponse) and r.response.outcome == "ok"]  # fmt: skip
        assert sentence.count(" was saved") == len(written), sentence
        unknown = [r for r in results if r.write_sent and r not in written and not isinstance(r.response, Refusal)]  # fmt: skip
        assert sentence.count("unknown outcome") == len(unknown), sentence
        return statements + len(written)


def choose(rng: Random, simulation: InteractiveSim, state: StepState) -> str:
    roll, node = rng.random(), f"n{rng.randint(1, 5)}"
    down = [name for name, host in simulation.world.hosts.items() if host.node is None]
    if roll < (0.2 if down else 0.04):
        return f"start {down[0]}" if down else f"kill {node}"
    roll = rng.random()
    if roll < 0.14 and state.timers and state.timers[0].node != "client":
        return "fire"
    if free := [message for message in state.messages if not message.behind]:
        verbs: list[StepVerb] = ["deliver", "drop", "hold"]
        return rng.choice(free).to_command(rng.choices(verbs, (8, 1, 1))[0]).text
    # A probe advances the simulated time, which a cluster needs in order to elect a new master.
    if (
        (roll < 0.25 or state.progress.startswith("failed"))
        and node != "n1"
        and simulation.world.takes(node)
    ):
        return f"probe {node} n1"
    return rng.choice((f"put {node} cat v{state.steps}", f"get {node} cat"))


def check_forecast(simulation: InteractiveSim, state: StepState) -> None:
    """Perform the read whose result step mode predicts, check that the prediction was correct, and
    undo the read.
    """
    match = re.fullmatch(
        r'A read (with R=1 )?through .*(n\d) would return "(.*)"\.', state.forecast
    )
    if match is not None:
        node, number = NodeId(match[2]), len(simulation.done) + 1
        simulation.apply_action(
            ManualRequest(number, KeyRequest("get", "cat", node=node, r=int(bool(match[1]))))
        )
        requests = [m for m in state_of(simulation).messages if m.kind == "request"]
        replies = play(simulation, requests[-1].to_command("deliver").text).messages
        assert f"got {match[3]}" in [m.label for m in replies if m.sender == node]
        play(simulation, "back; back")


def state_of(simulation: InteractiveSim) -> StepState:
    state = simulation.stepper.state()
    assert state is not None
    return state


def walk(
    architecture: ArchitectureName, seed: int, steps: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    simulation, witness, rng = stepping(architecture, seed, 10), Witness(monkeypatch), Random(seed)
    statements = 0
    for _ in range(steps):
        state, digest = simulation.stepper.state(), simulation.world.state_digest()
        assert state is not None
        before, line = on_disk(simulation), choose(rng, simulation, state)
        witness.inputs, witness.sent = [], []
        stepped = play(simulation, line)
        statements += witness.check(stepped.sentence, before, simulation)
        shown = {r.node: tuple(sorted(r.values)) for r in stepped.replicas if r.values}
        assert not stepped.key or shown == on_disk(simulation)
        if rng.random() < 0.15:
            check_forecast(simulation, stepped)
            assert (play(simulation, "back"), simulation.world.state_digest()) == (state, digest), (
                line
            )
    assert statements >= steps // 4
    simulation.apply_action(StepCommand("run"))
    monkeypatch.undo()
    again = InteractiveSim(simulation.setup)
    for at, done in simulation.done:
        again.world.run(at)
        again.apply_action(done)
    for each in (simulation, again):
        each.world.run(each.world.now + SECOND)
    assert again.world.state_digest() == simulation.world.state_digest(), "undo left a trace"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_explanations_and_undo_match_the_simulator(
    architecture: ArchitectureName, monkeypatch: pytest.MonkeyPatch
) -> None:
    walk(architecture, 1, 100, monkeypatch)


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_delivering_everything_completes_a_write_and_a_read(architecture: ArchitectureName) -> None:
    simulation = stepping(architecture, answers_per_s=40)
    for line, result in (("put n2 cat new", "was saved"), ("get n3 cat", "returned new")):
        state = play(simulation, line)
        while state.messages:
            state = play(simulation, "deliver")
        assert state.progress == result
        masters = [name for name, role in state.roles.items() if role == "master"]
        assert masters == ([] if architecture == "masterless" else ["n1"])


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
def test_delivering_every_message_completes_an_operation_under_load(
    architecture: ArchitectureName, seed: int
) -> None:
    random, simulation = Random(seed), InteractiveSim(Setup(seed, 5, architecture=architecture))
    simulation.world.run(START + random.randrange(4 * SECOND, 8 * SECOND))
    play(simulation, "step")
    for line, result in [("put n{} cat new", "was saved"), ("get n{} cat", "returned new")] * 2:
        state = play(simulation, line.format(random.randint(1, 5)))
        while state.messages and state.steps < 200:
            state = play(simulation, "deliver")
        assert state.progress == result


@pytest.mark.slow
def test_nodes_keep_their_roles_when_the_last_node_is_killed() -> None:
    simulation = stepping()
    before = play(simulation, "put n4 cat new; deliver; kill n1; kill n2; kill n3; kill n5")
    after = play(simulation, "kill n4")
    assert after.roles == before.roles
    assert after.replicas[1:] == before.replicas[1:]


@pytest.mark.slow
def test_delete_writes_a_tombstone_that_a_read_does_not_return() -> None:
    simulation = stepping()
    state = play(simulation, "delete n4 cat; deliver; deliver n4 n5 write; drop n4 n3 write")
    labels = [each.label for each in state.history if isinstance(each, StepMessage)]
    assert {"delete cat", "write tombstone", "hint tombstone for n3"} <= set(labels)
    shown = {replica.node: replica.values for replica in state.replicas}
    assert shown == {"n4": ("tombstone",), "n5": ("tombstone",), "n3": ("old",)}
    play(simulation, "deliver; deliver")
    state = play(simulation, "get n4 cat")
    while state.messages:
        state = play(simulation, "deliver")
    assert state.progress == "returned no value"
