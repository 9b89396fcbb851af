"""Measures 1,000 rooms on real nodes while they are opened, while nodes are killed, and during a rolling restart.

    python -m tests.bench.rooms [--rooms 1000] [--nodes 5] [--clients 24] [--kills 2] [--seed 1]

Recovery is measured from the client's side. The benchmark calls every room of a node at the moment
that it kills the node, and records each room's response time. It detects lost answers by reading
the rooms afterwards.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
from statistics import median, quantiles

from cluster.lab.cluster import Lab
from cluster.values.members import NodeId
from tests.bench.figures import figure
from tests.system.real.rooms.players import Players, Room
from tests.system.real.stage import Stage, stage


async def settled(on: Stage) -> None:
    await on.until(on.all_alive, "all nodes agree", 60)
    await on.until(lambda: on.hints() == 0 and on.filling() == 0, "all replicas are complete", 90)


async def play_for(players: Players, seconds: float) -> None:
    """Let the quiz clients run for a fixed time, and print the rate of acknowledged quiz
    answers.
    """
    loop = asyncio.get_running_loop()
    answered, began = players.answered, loop.time()
    await asyncio.sleep(seconds)
    rate = (players.answered - answered) / (loop.time() - began)
    figure("answers acknowledged", [rate], "answers/s")


async def killed(on: Stage, lab: Lab, players: Players, victim: NodeId) -> bool:
    await asyncio.gather(*(players.say(room, {"scores": {}}) for room in players.rooms))
    mine: list[Room] = [room for room in players.rooms if room.node == victim]
    await lab.apply("kill", victim)
    took = await players.serving_after(mine)
    print(f"{victim}: {len(mine)} rooms, p50 {median(took):.2f} s, worst {max(took):.2f} s")
    ok = figure(f"kill -9: a room of {victim} serves again", took, "s", budget=4.0)
    await lab.apply("start", victim)
    await settled(on)
    return ok


async def rolled(on: Stage, lab: Lab, players: Players) -> bool:
    answered, failed = players.answered, players.failed
    players.latencies.clear()
    for name in lab.nodes.names():
        await lab.apply("leave", name)
        await lab.apply("start", name)
        await settled(on)
    good, bad = players.answered - answered, players.failed - failed
    share = 100 * good / max(1, good + bad)
    print(f"rolling restart: {good} succeeded, {bad} failed, {share:.3f} %; {players.why}")
    cuts = quantiles(players.latencies, n=1000)
    figure("rolling restart: p50 of a call", [cuts[499] * 1e3], "ms")
    figure("rolling restart: p99 of a call", [cuts[989] * 1e3], "ms")
    return figure("rolling restart: failed calls", [100 - share], "%", budget=0.1)


async def main() -> int:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--rooms", type=int, default=1_000)
    options.add_argument("--nodes", type=int, default=5)
    options.add_argument("--clients", type=int, default=24)
    options.add_argument("--kills", type=int, default=2)
    options.add_argument("--seed", type=int, default=1)
    asked = options.parse_args()
    async with stage(asked.nodes, answers_per_s=5) as on:
        await settled(on)
        players = Players(on.lab.addresses, on.lab.cluster, asked.seed)
        took = await players.open(asked.rooms)
        ok = [figure("names registered", [asked.rooms / took], "names/s")]
        players.play(asked.clients)
        await play_for(players, 5)
        victims = on.lab.nodes.names()[1 : 1 + asked.kills]
        ok += [await killed(on, on.lab, players, name) for name in victims]
        ok.append(await rolled(on, on.lab, players))
        await players.stop()
        lost = await players.lost()
        print(*lost[:20], sep="\n")
        ok.append(figure("acknowledged answers lost", [len(lost)], "answers", budget=0))
        await players.close()
    return 0 if all(ok) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
