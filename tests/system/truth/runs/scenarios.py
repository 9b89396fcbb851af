"""Clusters with several overlapping faults, which a user enters at the prompt."""

from __future__ import annotations

from random import Random
from typing import Final, NamedTuple, get_args

from cluster.client.demo_key.writer import KEY
from cluster.config import ArchitectureName
from cluster.protocol.store.ring import partition_of
from cluster.sim.simulator import World
from cluster.values.fault_actions import FaultAction, parse_fault

ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = get_args(ArchitectureName)
CAN_DRAIN: Final = ("primary", "masterless")
"""The architectures in which a node accepts a drain."""
_COMMON_KINDS: Final = ("kill", "kill", "kill", "split", "split")
_KINDS: Final = (*_COMMON_KINDS, "isolate", "pause", "wipe", "add", "cut")
_GAPS_S: Final = (0, 0, 1, 4, 4, 10)
"""Seconds between two faults. After 10 seconds, a dead node has left the ring."""
_REPAIRS: Final = {
    "kill": "start {}",
    "wipe": "start {}",
    "pause": "resume {}",
    "cut": "heal",
    "isolate": "heal",
    "split": "heal",
}

Step = str | int
"""A fault command, or a number of seconds to wait."""
HOLDER: Final = "holder"
"""Stands in a command for the first node that has an intact record of the demo's key."""


def parse_step(command: str, world: World) -> FaultAction:
    if HOLDER in command.split():
        key = KEY.encode()
        partition = partition_of(key, world.config.ring.partitions)
        holders = (name for name, host in world.hosts.items() if host.disk.record(partition, key))
        command = command.replace(HOLDER, next(holders))
    return parse_fault(command)


class Scenario(NamedTuple):
    steps: tuple[Step, ...]
    nodes: int = 5
    replicas: int = 3
    architecture: ArchitectureName = "masterless"
    seed: int = 1
    partitions: int = 64
    operations_per_s: float = 4
    rooms: int = 0

    @property
    def title(self) -> str:
        steps = "; ".join(f"wait {s}" if isinstance(s, int) else s for s in self.steps if s)
        return f"{self.nodes} nodes, {self.replicas} replicas, {self.architecture}, {steps}"

    def refuses(self, action: FaultAction) -> bool:
        """Return whether the architecture has no such operation."""
        return action.order in ("drain", "undrain") and self.architecture not in CAN_DRAIN


def draw_scenario(seed: int) -> Scenario:
    """Return a cluster with two or three overlapping faults, some of which are then repaired. Half
    of the clusters are masterless. They have few partitions, which makes a run cheap.
    """
    rng = Random(seed)
    nodes = rng.choice((3, 4, 5, *range(3, 13)))
    names = [f"n{number}" for number in range(1, nodes + 1)]
    victims = rng.sample(names, 3)
    if "n1" not in victims and rng.random() < 0.4:
        victims[0] = "n1"  # This node is the first master.
    steps: list[Step] = []
    repairs: list[str] = []
    for kind, subject in zip(rng.sample(_KINDS, rng.randint(2, 3)), victims, strict=False):
        if steps:
            steps.append(rng.choice(_GAPS_S))
        if kind == "add":
            steps.append(kind)
            continue
        targets = [subject]
        if kind == "split":
            targets = rng.sample(names, rng.randint(1, nodes // 2))
        elif kind == "cut":
            targets = rng.sample(names, 2)
        steps.append(f"{kind} {','.join(targets)}")
        if rng.random() < 0.6:
            repairs.append(_REPAIRS[kind].format(subject))
    steps.append(rng.choice((5, 12)))
    if repairs:
        steps += [*dict.fromkeys(repairs), 6]
    others = [name for name in ARCHITECTURES if name != "masterless"]
    return Scenario(
        steps=tuple(steps),
        nodes=nodes,
        replicas=rng.randint(1, min(5, nodes)),
        architecture=others[seed // 2 % len(others)] if seed % 2 else "masterless",
        seed=seed,
        partitions=16,
    )


def with_packet_loss(seed: int) -> Scenario:
    """Return the scenario of `draw_scenario`, on a network that loses packets from the start."""
    scenario = draw_scenario(seed)
    percent = Random(seed).choice((10, 25, 40, 60))
    return scenario._replace(steps=(f"lose {percent}%", 3, *scenario.steps, "lose nothing", 3))


def draw_wipes(seed: int) -> Scenario:
    """Return a small cluster in which three nodes fail, most of them with their data directories."""
    rng = Random(seed)
    nodes = rng.choice((3, 3, 4))
    steps: list[Step] = []
    repairs: list[str] = []
    for name in rng.sample(["n1", "n2", "n3"], 3):
        kind = rng.choice(("wipe", "wipe", "wipe", "kill", "pause"))
        steps += [f"{kind} {name}", rng.choice((0, 0, 1, 4))]
        repairs.append(_REPAIRS[kind].format(name))
    for repair in rng.sample(repairs, 3):
        steps += [repair, rng.choice((0, 0, 1, 5))]
    return Scenario(
        steps=(*steps, 6),
        nodes=nodes,
        replicas=rng.randint(1, 3),
        architecture=ARCHITECTURES[seed % len(ARCHITECTURES)],
        seed=seed,
        partitions=16,
    )


_PAIRED_COMMANDS: Final[dict[str, tuple[Step, ...]]] = {
    "kill": ("kill {a}", 5, "start {a}", 4),
    "stop": ("stop {a}", 5, "start {a}", 4),
    "wipe": ("wipe {a}", 5, "start {a}", 4),
    "pause": ("pause {a}", 5, "resume {a}", 4),
    "add": ("add", 4),
    "drain": ("drain {spare}", 4),
    "undrain": ("drain {spare}", 4, "undrain {spare}", 4),
    "leave": ("leave {spare}", 5),
    "cut": ("cut {a} {b}", 4, "heal", 4),
    "one-way": ("cut {a} > {b}", 4, "heal", 4),
    "isolate": ("isolate {a}", 6, "undo", 4),
    "split": ("split {a},{b}", 6, "heal", 4),
    "lose": ("lose 20%", 4, "lose nothing", 4),
    "slow": ("slow {a} 200ms", 4, "slow {a} nothing", 4),
}
"""The commands of `draw_commands`. Another entry would change the scenario of every seed."""
COMMANDS: Final[dict[str, tuple[Step, ...]]] = _PAIRED_COMMANDS | {
    "fill-disk": ("fill-disk {a}", 7, "free-disk {a}", 4),
    "slow-disk": ("slow-disk {a} 200ms", 7, "slow-disk {a} nothing", 4),
    "corrupt": (f"corrupt {HOLDER} cart", 9),
    "clock": (f"clock {HOLDER} +1h", 7, f"clock {HOLDER} -1h", 7, f"clock {HOLDER} nothing", 7),
}
"""Every fault command, with the command that ends it. `spare` is never the first master."""


def command_scenario(name: str, seed: int) -> Scenario:
    """Return a scenario with the steps of one entry of `COMMANDS`. The seed selects the architecture."""
    rng = Random(f"{name}{seed}")
    return _with_nodes(COMMANDS[name], rng, ARCHITECTURES[seed % len(ARCHITECTURES)], seed)


def draw_commands(seed: int) -> Scenario:
    """Return a scenario in which one fault command happens during another."""
    rng = Random(seed)
    outer, inner = rng.sample(sorted(_PAIRED_COMMANDS), 2)
    first, wait, *repair = COMMANDS[outer]
    # Only the first command of `inner` runs, because its repair could also end the outer fault.
    second, second_wait = COMMANDS[inner][:2]
    second = str(second).replace("{a}", "{c}").replace("{spare}", "{other_spare}")
    steps = (first, wait, second, second_wait, *repair)
    return _with_nodes(steps, rng, rng.choice(("masterless", *ARCHITECTURES)), seed)


def _with_nodes(
    steps: tuple[Step, ...], rng: Random, architecture: ArchitectureName, seed: int
) -> Scenario:
    nodes = rng.choice((5, 5, 6, 9))
    spare, other_spare = rng.sample([f"n{number}" for number in range(2, nodes + 1)], 2)
    others = [f"n{n}" for n in range(1, nodes + 1) if f"n{n}" not in (spare, other_spare)]
    a, b, c = rng.sample(others, 3)
    names = {"a": a, "b": b, "c": c, "spare": spare, "other_spare": other_spare}
    steps = tuple(step.format(**names) if isinstance(step, str) else step for step in steps)
    return Scenario(steps, nodes=nodes, architecture=architecture, seed=seed, partitions=16)


_KILL_AND_SPLIT: Final = ("kill n3", 4, "split n1,n2", 13)
EXAMPLES: Final = {
    "two-kills": Scenario(("kill n2", "kill n3", 12, "start n2", 5)),
    "kill-and-split": Scenario(_KILL_AND_SPLIT),
    "join-in-split": Scenario(("split n1,n2", 4, "add", 5)),
    "three-nodes": Scenario(("kill n3", 5, "kill n2", 5, "kill n1", 3), nodes=3),
    "packet-loss": Scenario(("lose 40%", 14)),
    "twelve-nodes": Scenario(("kill n10", "split n1,n2,n11,n12", 5), nodes=12),
    "one-replica": Scenario(("kill n4", 20), replicas=1),
    "five-replicas": Scenario(("kill n4", "kill n5", 5), replicas=5),
    "two-workers": Scenario(("kill n2", "kill n3", 10), architecture="primary", partitions=16),
    "two-masters": Scenario(("split n1,n2", 6, "heal", 14), architecture="failover"),
    "no-majority": Scenario((*_KILL_AND_SPLIT, "heal", 6), architecture="majority"),
    "only-master": Scenario(("kill n1", 5), architecture="single"),
    "every-disk": Scenario(
        ("wipe n1", "wipe n2", "wipe n3", "start n1", "start n2", "start n3", 4),
        nodes=3,
        partitions=16,
    ),
    "late-survivor": Scenario(
        ("kill n3", 2, "wipe n1", "wipe n2", "start n1", "start n2", 5, "start n3", 5),
        nodes=3,
        architecture="failover",
        partitions=16,
    ),
    "late-suspicion": draw_scenario(108),
    "transfer-ends-during-requests": draw_scenario(34),
    "briefly-owned": draw_scenario(27),
    "cut-to-the-master": Scenario(("cut n5 n1", 5), architecture="single", partitions=16),
    "leave-beside-pauses": Scenario(
        ("pause n7", 1, "pause n6", 1, "leave n3", 4, 8), nodes=9, seed=616
    ),
    "late-discard": Scenario(
        ("split n3,n2", 4, "slow n2 1500ms", 14, "heal", 1, "slow n2 nothing", 7),
        nodes=4,
        architecture="failover",
        seed=609,
        partitions=16,
    ),
    "two-rejecting-sides": Scenario(
        ("isolate n3", 3, "split n2", 6), nodes=3, architecture="single", partitions=8
    ),
    "two-masters-and-a-third-side": Scenario(
        ("split n1,n2", "isolate n5", 6), architecture="failover", partitions=8
    ),
    "cut-inside-a-side": Scenario(("split n1,n2", "cut n3,n4", 8), partitions=16),
    "wiped-in-split": Scenario(
        ("split n1", "wipe n1", 5, "start n1", 6), architecture="single", partitions=16
    ),
}
