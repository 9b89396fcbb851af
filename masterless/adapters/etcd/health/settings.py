"""Finds the settings that differ between etcd members, but must be equal."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding
from cluster.values.observer.findings import Finding
from masterless.adapters.equal_settings import find_differences
from masterless.adapters.etcd.health.poll_result import PollResult

_QUOTA: Final = "--quota-backend-bytes"


def check_settings(poll: PollResult) -> Iterator[CandidateFinding]:
    """Report different quotas. Every member stores all keys, and one full member stops all writes."""
    quotas = {
        poll.names[id_]: {_QUOTA: str(member.quota_bytes)}
        for id_, member in poll.answers.items()
        if member.quota_bytes
    }
    for difference in find_differences(quotas):
        finding = Finding(
            "setup-incomplete",
            "The smallest quota limits the whole cluster",
            difference.describe(),
            difference.deviating_nodes,
            alarm=False,
            short_cause=f"{_QUOTA} differs",
            short_step=f"set the same {_QUOTA} on all members",
            subcode="settings-differ",
        ).with_steps([f"give all members the largest {_QUOTA}", "restart one member at a time"])
        yield CandidateFinding(finding)


DIAGNOSES: Final = (
    Diagnosis(
        "setup-incomplete", ("settings-differ",), "none", "The members have different quotas."
    ),
)
