"""Plays the story of one seed, and judges each of its verdicts."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

from cluster.values.snapshot import RECENT_US
from masterless.cli.text.status_report import Status, build_status
from tests.system.truth.drill.cluster import Vantage
from tests.system.truth.drill.operator import in_copy
from tests.system.truth.drill.promises.clients import room_type_registered, send_requests
from tests.system.truth.drill.promises.cluster import CutCluster
from tests.system.truth.drill.promises.judge import Error, Truth, wrong_claims
from tests.system.truth.drill.promises.stories import STORIES


class JudgedVerdict(NamedTuple):
    story: str
    """The cluster, and everything that happened before the verdict."""
    vantage: Vantage
    status: Status
    truth: Truth
    errors: list[Error]


def play_seed(seed: int) -> list[JudgedVerdict]:
    story = STORIES[seed % len(STORIES)]
    verdicts: list[JudgedVerdict] = []
    with room_type_registered():
        cluster = CutCluster.draw_with(seed, story.sizes, is_masterless=story.is_masterless)
        for _ in story.play(cluster):
            cluster.wait_for_detection()
            verdicts += judge_moment(cluster)
    return verdicts


def judge_moment(cluster: CutCluster) -> list[JudgedVerdict]:
    """Run `status` from each vantage, and then send the requests. They go to a copy of the cluster, so
    that an idle cluster stays idle, and no later verdict learns from their failures.
    """
    statuses = {
        vantage: build_status(cluster.view_from(vantage), cluster.now)
        for vantage in cluster.draw_vantages()
    }
    send = partial(send_requests, cluster.world, cluster.running, has_rooms=cluster.has_rooms)
    truth = Truth(
        in_copy(send),
        recently_failed=[n for n, at in cluster.failed_at.items() if at > cluster.now - RECENT_US],
        has_lost_disk=cluster.has_lost_disk,
    )
    story = "; ".join(cluster.log)
    return [
        JudgedVerdict(story, vantage, status, truth, wrong_claims(status, truth))
        for vantage, status in statuses.items()
    ]
