"""The settings and the faults of a `majority` history."""

from __future__ import annotations

from functools import partial
from random import Random

from msgspec.structs import replace

from cluster.config import MS, SECOND, Config
from cluster.protocol.effects import DiskWrite, HaltKind
from cluster.protocol.messages import Heartbeat
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.faults import node_names
from cluster.sim.hosts import Host
from cluster.sim.invariants.durability import UniqueDotInvariant
from cluster.sim.invariants.majority import MAJORITY_INVARIANTS
from cluster.sim.options import SimOptions, options_from_seed
from cluster.values.members import NodeId
from tests.system.search.faults import Fault, Faults, Injection, Target
from tests.system.search.key_history import KeyHistory, ListCheck
from tests.system.search.majority.alarm_rules import AlarmRules
from tests.system.search.majority.clients import FewKeyClients
from tests.system.search.majority.disks import DiskChecks, durable_vote_state, vote_states_in
from tests.system.search.majority.master_rules import MasterRules
from tests.system.search.majority.voter_rules import VoterRules
from tests.system.search.nemesis import Nemesis, Plan
from tests.system.search.status import is_other_cluster_reported
from tests.system.search.steps import Step
from tests.system.search.world import SearchWorld

ELECTION_TIMEOUT_US = 150 * MS
"""A short timeout makes elections cheap, compared with the gossip between them."""
DURATION_US = 25 * ELECTION_TIMEOUT_US
UNDETECTED_COPY_SHARE = 0.2


class MajorityFaults(Faults):
    def __init__(self, world: SearchWorld, victims: list[str]) -> None:
        super().__init__(world, victims)
        world.on_durable.append(self._remove_restored_flag)

    def _remove_restored_flag(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        if any(state.intact for state in vote_states_in(writes)):
            self._restored.pop(host.name, None)

    def _start_node(self, name: str) -> None:
        if name in self._restored:  # The manual keeps the flag until the node is a voter again.
            self._restored[name] = self._world.host(name).disk.commits
        super()._start_node(name)

    def weights(self) -> dict[Fault, float]:
        return {
            self.hold_link: 2,
            self.hold_reply: 1,
            self.hold_output: 4,
            self.hold_input: 1,
            self.cut_link: 1.5,
            self.split: 1.5,
            self.crash: 3,
            self.suspend: 1.5,
            self.stop_node: 0.3,
            self.stop_all: 0.5,
            self.add_node: 0.4,
            self.mistype_founders: 0.3,
            self.skew: 0.1,
            self.stall_disk: 2,
            self.fill_disk: 1.5,
            self.fail_disk: 0.7,
            self.replace_disk: 1,
            self.restore_disk: 0.7,
            self.corrupt_record: 1,
        }

    def restore_disk(self, target: Target) -> Injection:
        """Take a backup now. During the fault, restore it and start the node with `--restored`."""
        age_us = target.rng.randrange(target.duration_us)
        episode = self._episode("restore", self._victim(target), amount=age_us)
        return self._inject_after_step(episode)

    def mistype_founders(self, target: Target) -> Injection:
        """Restart a node with one wrong name in `--founders`."""
        name, config = self._victim(target), self._world.config
        founders = list(config.architecture.founders)
        founders.remove(target.rng.choice([other for other in founders if other != name]))
        architecture = replace(config.architecture, founders=(*founders, "n9"))
        return self._restart_with(name, replace(config, architecture=architecture))


class MajorityHistory(KeyHistory):
    """A history of three or five voters, of which a minority can lose data."""

    clients: FewKeyClients

    def __init__(self, plan: Plan, ignored: frozenset[str]) -> None:
        rng = Random(f"{plan.seed}/settings")
        size = 5 if rng.random() < 0.12 else 3
        options = options_from_seed(plan.seed, "calm", DURATION_US, size, use_majority=True)
        options = replace(options, partitions=rng.choice((1, 1, 2)))
        super().__init__(plan, ignored, options, _draw_config(options, rng))
        self.voters = node_names(size)
        self.needed = size // 2 + 1
        self._has_faults_while_founding = rng.random() < 0.2
        self._victims = rng.sample(self.voters, self.needed - 1)
        self.faults = MajorityFaults(self.world, self._victims)
        nodes = self.faults.expected
        self.clients = FewKeyClients(self.world, nodes, ELECTION_TIMEOUT_US)
        self._draw_disks(rng)
        self.add_invariants((*MAJORITY_INVARIANTS, UniqueDotInvariant))
        self.disks = DiskChecks(self)
        self.masters = MasterRules(self)
        self.promises = VoterRules(self)
        self._alarms = AlarmRules(self)
        self.world.on_send[Heartbeat].append(self._list_keys_of_full_master)
        probes = {self.clients.request: 0.4, self.list_keys: 0.03}
        weights = self.faults.weights()
        self.nemesis = Nemesis(self.world, plan, nodes, weights, probes, ELECTION_TIMEOUT_US)

    def _draw_disks(self, rng: Random) -> None:
        """Make some disks small or slow for the whole history."""
        are_small, are_slow = rng.random() < 0.3, rng.random() < 0.4
        usual_capacity = rng.randint(1, max(1, len(self.clients.keys) - 1))
        unusual = rng.choice(self.voters)
        for name in self.voters:
            disk = self.world.host(name).disk
            if are_small:  # One disk fills before or after the others.
                capacities = (0, usual_capacity - 1, usual_capacity + 1)
                disk.capacity = rng.choice(capacities) if name == unusual else usual_capacity
            if are_slow and rng.random() < 0.5:
                slowest_us = ELECTION_TIMEOUT_US // rng.choice((3, 10))
                disk.sync_us = (ELECTION_TIMEOUT_US // 30, slowest_us)

    def _list_keys_of_full_master(self, step: Step, _to: NodeId, heartbeat: Heartbeat) -> None:
        """List the keys if a master serves without its recovered data on disk (rule 6)."""
        if not heartbeat.serves or not step.host.disk.has_rejected:
            return
        for key, stamp in self.masters.stamps_through(heartbeat.term, 0).items():
            if not self.disks.has_stored(step.name, key, stamp):
                self.world.after(0, partial(self.list_keys, step.name, Random(self.world.now)))
                return

    def is_ready(self, cluster: SimulatedCluster) -> bool:
        return self._has_faults_while_founding or cluster.has_one_master()

    def check_recovery(self, cluster: SimulatedCluster) -> None:
        super().check_recovery(cluster)
        rng = Random(f"{self.plan.seed}/copy")
        if len(self.voters) == 3 and rng.random() < UNDETECTED_COPY_SHARE:
            self._alarms.check_undetected_copy(cluster, rng)

    def may_exit(self, name: str, kind: HaltKind) -> bool:
        return kind == "founders-differ" and self.world.host(name).config is not None

    def awaits_operator(self) -> bool:
        """Return whether too few voters are intact, because one has lost data while another had never
        copied it. docs/operations/rescue.md has the repairs, under "No master can be elected".
        Founders that crash before they have all met can also form two empty clusters, which they
        report until the operator joins them.
        """
        nodes = [host.node for host in self.world.hosts.values() if host.node is not None]
        if any(node.members.other_clusters.status_rows() for node in nodes):
            return not self.masters.has_acknowledged and is_other_cluster_reported(self.world)
        states = [durable_vote_state(self.world.hosts[name].disk) for name in self.voters]
        if sum(state.intact and not state.lost for state in states) >= self.needed:
            return False
        if self.masters.has_any_served and not any(state.enrolled for state in states):
            return True  # No voter knows which founders have had the data.
        return any(
            loss.cause == "rot" and not self.disks.was_intact_at(name, loss.at)
            for loss in self.faults.losses
            for name in self.voters
            if name not in self._victims
        )

    def begin_list(self) -> ListCheck:
        return self.disks.begin_list()


def _draw_config(options: SimOptions, rng: Random) -> Config:
    config = options.config()
    architecture = replace(
        config.architecture,
        survey_bytes=rng.choice((262_144, 262_144, 1)),
        election_after_us=ELECTION_TIMEOUT_US,
        herald_period_us=ELECTION_TIMEOUT_US // 3,
        survey_timeout_us=ELECTION_TIMEOUT_US * 5 // 7,
    )
    return replace(
        config,
        architecture=architecture,
        membership=replace(config.membership, gossip_period_us=300 * MS),
        repair=replace(config.repair, rebuild_period_us=2 * SECOND),
    )
