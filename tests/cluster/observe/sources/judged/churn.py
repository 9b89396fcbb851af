"""Generates polls of a cluster whose members constantly join, leave, fail and recover."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Final

from cluster.facts.envelope import Fact
from cluster.facts.node import ProbeMissed, SuspicionConfirmed, SuspicionRaised
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.snapshot import EngineInfo, SystemTraits

ALIVE: Final = MemberState.ALIVE
START: Final = 1_767_269_640_000_000
EVERY_US: Final = 250_000
SERF: Final = EngineInfo(
    "Serf", EVERY_US, (), ("round trips",), traits=SystemTraits(needs_addresses=True)
)


def looks(
    members: int, asked: int, count: int, *, seed: int = 1, rate: float = 0.05, lag: int = 2
) -> Iterator[Poll]:
    """Generate poll results. In each poll, a member changes state with probability `rate`. Its
    peers see the change up to `lag` polls later.
    """
    random = Random(seed)
    names = [NodeId(f"n{number}") for number in range(1, members + 1)]
    truth = dict.fromkeys(names, ALIVE)
    held = {name: dict(truth) for name in names[:asked]}
    news: list[tuple[int, NodeId, NodeId, MemberState]] = []
    for turn in range(count):
        for name in names if turn else ():
            if random.random() < rate and (asked > 1 or name not in held):
                gone = random.choice((MemberState.DEAD, MemberState.LEFT))
                truth[name] = gone if truth[name] is ALIVE else ALIVE
                news += [(turn + random.randint(0, lag), o, name, truth[name]) for o in held]
        for due, observer, name, state in news:
            if due <= turn and observer != name:
                held[observer][name] = state
        news = [each for each in news if each[0] > turn]
        rows = {name: _row(name, held[name]) for name in held if truth[name] is ALIVE}
        silent = {n: f"no serf agent answers at {n}" for n in held if n not in rows}
        yield Poll(START + turn * EVERY_US, EVERY_US, rows, silent, SERF)


def _row(name: NodeId, held: dict[NodeId, MemberState]) -> PolledNode:
    opinions = {other: PolledState(state) for other, state in held.items()}
    return PolledNode(
        name, opinions, Address("10.0.0.1:7373"), "serf", extras=(("goroutines", "7"),)
    )


def told(members: int, asked: int, count: int, *, seed: int = 1, rate: float = 0.05) -> list[Fact]:
    """Convert generated poll results to events. Add random log events, and drop 3% of the polled
    events.
    """
    random = Random(seed)
    differ = PollDiffer(1)
    facts: list[Fact] = []
    for poll in looks(members, asked, count, seed=seed, rate=rate, lag=random.randint(0, 6)):
        for fact in differ.diff(poll):
            if random.random() < 0.03:
                continue
            facts.append(fact)
            if random.random() < 0.1 and fact.node in poll.rows:
                facts.append(_overheard(fact, NodeId(f"n{random.randint(1, members)}"), random))
    return facts


def _overheard(fact: Fact, subject: NodeId, random: Random) -> Fact:
    payload = random.choice((
        SuspicionRaised(subject, 1, 0, fact.node, "silent", fact.at + 500_000),
        SuspicionConfirmed(subject, fact.node, 2, 0),
        ProbeMissed(subject, 0, ()),
    ))  # fmt: skip
    return Fact(fact.node, fact.epoch, fact.seq, fact.at, fact.at, payload, (), "inferred")
