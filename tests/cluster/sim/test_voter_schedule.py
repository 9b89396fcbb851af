"""Tests that a `majority` cluster survives the operator errors of the `voters` fault schedule, and
that removing any one of its safeguards violates an invariant.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from cluster.config import SECOND
from cluster.node.masters.election import Election, Quorum
from cluster.node.masters.replication import MasterWrites
from cluster.protocol.membership.disks import DiskCommitCounts
from cluster.protocol.membership.founders import FoundingVoters
from cluster.protocol.messages import Refusal
from cluster.protocol.store.operations import Operation
from cluster.sim.options import options_from_seed
from cluster.sim.schedules import generate_faults
from cluster.sim.trial import TrialResult
from cluster.sim.voter_schedule import SCENARIOS
from tests.cluster.sim.trials import run_trial

LASTING_US = 8 * SECOND
TRIES_MAX = 10


def run_seed(seed: int) -> TrialResult:
    return run_trial(options_from_seed(seed, "voters", LASTING_US))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 34, *range(2, 11)])
def test_no_invariant_is_violated(seed: int) -> None:
    result = run_seed(seed)
    assert result.broken is None
    assert result.operations["ok"] > 0
    assert result.checked["linearizable"] > 0
    assert result.checked["terms"] > 0


def test_schedule_has_every_voter_fault_and_destroys_only_one_disk() -> None:
    kinds: set[str] = set()
    for seed in range(20):
        episodes = generate_faults(options_from_seed(seed, "voters", 60 * SECOND))
        kinds |= {episode.kind for episode in episodes}
        assert len({e.subject for e in episodes if e.kind in ("wipe", "restore", "rollback")}) <= 1
    assert kinds >= {"late start", "restore", "rollback", "misconfigure"}


def let_any_majority_found(patch: pytest.MonkeyPatch) -> None:
    find_quorum = Election._satisfied_quorum_rule

    def find_any_majority(self: Election) -> Quorum | None:
        self.first_founders = frozenset()
        return find_quorum(self) if len(self._granted_votes()) >= self.needed else None

    patch.setattr(Election, "_satisfied_quorum_rule", find_any_majority)


def ignore_restored_flag(patch: pytest.MonkeyPatch) -> None:
    boot = Election.boot

    def boot_as_intact(self: Election) -> None:
        self._members.disks.restored = False
        boot(self)

    patch.setattr(Election, "boot", boot_as_intact)


def read_only_a_majority(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Election, "relies_on_unverified_voter", False)


def ignore_commit_counts(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(DiskCommitCounts, "record_commits", lambda *_: None)


def ignore_founders(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(FoundingVoters, "verify_saved_voters", lambda *_: True)
    patch.setattr(FoundingVoters, "differs_from_peer", lambda *_: False)
    patch.setattr(FoundingVoters, "verify_peer_checksum", lambda *_: True)


def decline_at_once(patch: pytest.MonkeyPatch) -> None:
    def respond(self: MasterWrites, op: Operation, response: Refusal) -> None:
        op.held_response = response
        self.finish_declined(op)

    patch.setattr(MasterWrites, "_decline", respond)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scenario", "plant", "codes"),
    [
        (0, let_any_majority_found, {"term-shared", "not-linearizable"}),
        (1, ignore_restored_flag, {"not-linearizable"}),
        (2, read_only_a_majority, {"not-linearizable"}),
        (3, ignore_commit_counts, {"not-linearizable"}),
        (4, ignore_founders, {"founders-differ", "not-linearizable"}),
        (5, decline_at_once, {"not-linearizable"}),
    ],
)
def test_missing_safeguard_is_found(
    scenario: int, plant: Callable[[pytest.MonkeyPatch], None], codes: set[str]
) -> None:
    for seed in range(scenario, TRIES_MAX * len(SCENARIOS), len(SCENARIOS)):
        with pytest.MonkeyPatch.context() as patch:
            plant(patch)
            broken = run_seed(seed).broken
        if broken is not None:
            assert broken.code in codes, f"seed {seed}: {broken.message}"
            assert run_seed(seed).broken is None
            return
    pytest.fail(f"none of {TRIES_MAX} seeds found the missing safeguard")
