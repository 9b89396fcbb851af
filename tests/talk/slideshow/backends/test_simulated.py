"""Tests of the backend that runs a talk on a simulated cluster: scripted actions, errors and
determinism.
"""

from __future__ import annotations

import re

import pytest

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import RoomCounted, WritesAudited
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from talk.deck.model import Act, ClusterSpec
from talk.deck.vocabulary import VERBS
from talk.slideshow.backends.backend import SIMULATED_PREFIX, TalkBackendError
from talk.slideshow.backends.simulated import SimulatedBackend


def quiet(_word: str) -> None:
    """Discard a progress message."""


async def stands(need: ClusterSpec, seed: int = 1) -> SimulatedBackend:
    backend = SimulatedBackend(seed)
    assert await backend.prepare(need, fresh=True, progress=quiet)
    return backend


def act(words: str) -> Act:
    verb, *args = words.split()
    return Act(verb, tuple(args))


ALL_OF_THEM = [
    ("kill n4", "kill"),
    ("start n4", "start"),
    ("stop n4", "stopped n4"),
    ("start n4", "started n4"),
    ("pause n3", "pause"),
    ("resume n3", "n3"),
    ("cut n1 n2", "cut"),
    ("heal", ""),
    ("isolate n5", "n5"),
    ("undo", "undid"),
    ("split n1,n2", ""),
    ("heal", ""),
    ("lose 20%", "set the packet loss to 20%"),
    ("lose nothing", "stopped the packet loss"),
    ("slow n2 2s", "delayed the packets from n2 by 2,000 ms"),
    ("slow n2 nothing", "removed the delay of n2"),
    ("hold n1 n2 ping", "hold the next ping"),
    ("deliver n1 n2 ping", "delivered the ping"),
    ("drop n1 n2 ping", "drop the next ping"),
    ("put 20", " answers acknowledged"),
    ("put cart milk via n1", "milk"),
    ("quorum r=3 w=3", "set the quorums"),
    ("increment likes 5 via n2", "Incremented likes by 5 via n2"),
    ("quorum default", "set the quorums"),
    ("clock n2 +1h", "n2"),
    ("clock n2 nothing", "n2"),
    ("slow-disk n2 100ms", "n2"),
    ("slow-disk n2 nothing", "n2"),
    ("fill-disk n2", "n2"),
    ("free-disk n2", "n2"),
    ("put your-answer B via n2", "your-answer"),
    ("corrupt n2 your-answer", "n2"),
    ("hot cart", "now read cart"),
    ("hot nothing", "usual keys"),
    ("delete cart via n1", "Deleted cart"),
    ("fill room-3 heir", "room-3 has acknowledged 20 answers (kept: heir)"),
    ("count room-3", "counted the answers in room-3"),
    ("crash room-1", "crashed room-1"),
    ("add", "added n6"),
    ("drain n2", "moving the partitions of n2"),
    ("leave n2", "n2"),
    ("wipe n3", "wiped"),
    ("start n3", "started n3"),
]


@pytest.mark.slow
@pytest.mark.long
async def test_every_verb_runs_and_reports_a_result() -> None:
    backend = await stands(ClusterSpec(nodes=5, rooms=2))
    for words, output in ALL_OF_THEM:
        done = await backend.perform(act(words), quiet)
        assert output in done.message, (words, done.message)
        assert done.message
        await backend.pass_time(3 * SECOND)
    assert {words.split()[0] for words, _ in ALL_OF_THEM} >= set(VERBS) - {"play", "audit", "beam"}
    view = fold(ClusterView(), backend.take())
    assert "n6" in view.nodes
    await backend.stop()


@pytest.mark.slow
async def test_answers_are_read_back_after_an_audit() -> None:
    backend = await stands(ClusterSpec(nodes=3))
    await backend.perform(act("put 30"), quiet)
    await backend.perform(act("audit"), quiet)
    view = fold(ClusterView(), backend.take())
    assert view.load is not None
    assert view.load.audits > 0
    assert view.load.unreadable == 0
    await backend.stop()


@pytest.mark.slow
@pytest.mark.long
async def test_pair_runs_in_the_background_and_reports_progress() -> None:
    backend = SimulatedBackend(1)
    output: list[str] = []
    done = await backend.perform(act("play modulo"), output.append)
    assert done.pair_record is not None
    assert done.pair_record.passed
    assert output, "progress is reported"
    assert await backend.perform(act("play modulo"), output.append) == done, "the result is cached"
    with pytest.raises(TalkBackendError, match="'nothing'"):
        await backend.perform(act("play nothing"), quiet)
    await backend.stop()


@pytest.mark.parametrize(
    ("words", "why"),
    [
        ("start n1", "n1 is already running"),
        ("dance", "a simulated cluster does not support dance"),
        ("slow n1 nothing", "n1 has no injected delay"),
        ("slow n9 1s", "There is no node named n9"),
        ("count room-3", "open it first with `fill room-3 heir`"),
        ("kill master", "no node is currently the master"),
    ],
)
async def test_invalid_action_is_rejected(words: str, why: str) -> None:
    backend = await stands(ClusterSpec(nodes=2, answers_per_s=0))
    with pytest.raises(TalkBackendError, match=why):
        await backend.perform(act(words), quiet)
    await backend.stop()


async def test_action_without_a_cluster_is_rejected() -> None:
    backend = SimulatedBackend(1)
    assert backend.take() == []
    await backend.pass_time(SECOND)
    with pytest.raises(TalkBackendError):
        await backend.perform(act("kill n1"), quiet)
    await backend.stop()
    await backend.stop()


@pytest.mark.slow
async def test_facts_depend_only_on_the_seed() -> None:
    observed: list[list[Fact]] = []
    for seed in (4, 4, 5):
        backend = await stands(ClusterSpec(nodes=3), seed)
        await backend.perform(act("kill n2"), quiet)
        await backend.pass_time(2 * SECOND)
        observed.append(backend.take())
        await backend.stop()
    assert observed[0] == observed[1]
    assert observed[0] != observed[2]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["single", "primary", "failover", "majority", "masterless"])
async def test_every_architecture_starts(kind: str) -> None:
    nodes = 1 if kind == "single" else 3
    backend = await stands(ClusterSpec(nodes=nodes, architecture=kind))  # type: ignore[arg-type]
    assert backend.label().startswith(f"{SIMULATED_PREFIX}, {nodes} ")
    await backend.pass_time(2 * SECOND)
    view = fold(ClusterView(), backend.take())
    assert len(view.nodes) == nodes
    assert {node.architecture for node in view.nodes.values()} == {kind}
    await backend.stop()


@pytest.mark.slow
async def test_master_is_resolved_on_first_use_in_a_slide() -> None:
    backend = await stands(ClusterSpec(nodes=5, architecture="majority", answers_per_s=40))
    (first,) = re.findall(r"n\d", (await backend.perform(act("pause master"), quiet)).message)
    await backend.pass_time(4 * SECOND)
    assert first in (await backend.perform(act("resume master"), quiet)).message
    view = fold(ClusterView(), backend.take())
    assert [n.name for n in view.nodes.values() if n.rule.leads] not in ([], [first])
    await backend.prepare(ClusterSpec(nodes=5, architecture="majority"), fresh=True, progress=quiet)
    assert re.search(r"n\d", (await backend.perform(act("kill master"), quiet)).message)
    await backend.stop()


@pytest.mark.parametrize(("keep", "left"), [("memory", 0), ("heir", 20), ("checkpoint", 20)])
async def test_room_state_after_a_crash_is_counted(keep: str, left: int) -> None:
    backend = await stands(ClusterSpec(nodes=1, architecture="single", rooms=1))
    for words in (f"fill room-2 {keep}", "crash room-2", "count room-2"):
        await backend.perform(act(words), quiet)
    counts = [fact.payload for fact in backend.take() if isinstance(fact.payload, RoomCounted)]
    observed = [(c.room, c.keep, c.acknowledged, c.held) for c in counts]
    assert observed == [("room-2", keep, 20, 20), ("room-2", keep, 20, left)]
    with pytest.raises(TalkBackendError, match="room-2"):
        await backend.perform(act("fill room-2 heir"), quiet)
    await backend.stop()


@pytest.mark.slow
async def test_label_and_results_have_this_wording() -> None:
    with pytest.raises(TalkBackendError, match="has no cluster"):
        await SimulatedBackend(1).perform(act("kill n1"), quiet)
    backend = await stands(ClusterSpec(nodes=1, architecture="single", rooms=1))
    assert backend.label() == "simulated, 1 node"
    assert "acknowledged answers back" in (await backend.perform(act("audit"), quiet)).message
    await backend.perform(act("fill room-2 heir"), quiet)
    with pytest.raises(TalkBackendError, match="room-2 is already open"):
        await backend.perform(act("fill room-2 heir"), quiet)
    await backend.stop()


@pytest.mark.slow
async def test_no_other_sample_replaces_the_audit_of_a_slide() -> None:
    backend = await stands(ClusterSpec(nodes=3, rooms=0, answers_per_s=5))

    def audits_within(seconds: int) -> int:
        backend.simulate_for(seconds * SECOND)
        return sum(isinstance(fact.payload, WritesAudited) for fact in backend.take())

    audits_within(2)
    await backend.perform(act("audit"), quiet)
    assert audits_within(11) == 1
    for words in ("pause n3", "resume n3"):
        await backend.perform(act(words), quiet)
    assert audits_within(11)
