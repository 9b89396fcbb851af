"""Whatever a curious user tries, the Overview tells one story, which agrees with the simulator."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from cluster.config import SECOND
from cluster.protocol.store.ring import partition_of
from tests.system.truth.runs.curious_user import SPLIT, CuriousUser
from tui.explain.followed import followed_copies
from tui.explain.pictured_story import pictured_story
from tui.scene import Scene
from tui.tabs.registry import paint_screen

SETTLED_US = 25 * SECOND
"""Time after a repair by which the recovery has finished and its result has been shown."""
DETECTED_US = 8 * SECOND
WRITE_DRAWN_US = 18 * SECOND


def incident_errors(user: CuriousUser, text: str) -> Iterator[str]:
    if not user.faults:
        return
    now, title = user.world.now, re.search(r"╭\W+5 Recovery (.*)", text)[1]
    if claim := re.search(r"idle|recovered|[Rr]ecovery (took|is over)|HEALTHY", text):
        yield f"the screen says {claim[0]!r} during a fault"
    if not user.running and "UNAVAILABLE" not in text:
        yield "the cluster isn't UNAVAILABLE without a running node"
    in_events = re.findall(r"(?:\d s|:\d\d)\W+(n\d) was (?:killed|paused)", text)
    for name in (*re.findall(r"(?:found out about|return of|without) (n\d)", text), *in_events):
        if name not in title:
            yield f"a panel is about {name}, but the strip isn't"
    if "since the split" in text and SPLIT not in title:
        yield "Events counts from a split, but the strip doesn't"

    newest, began = list(user.faults.items())[-1]
    if began < user.repaired_at > now - SETTLED_US or not user.running:
        return
    if newest not in title:
        yield f"the strip isn't about {newest}"
    elif began > user.repaired_at and now - began > DETECTED_US and "✓ Dead" not in text:
        yield f"the strip lacks the finished stages of {newest}"
    age = re.search(r"(?<!min) ([\d.]+) s ago", title)
    if age and abs(float(age[1]) - (now - began) / SECOND) > 1:
        yield f"the strip misdates {newest}"


class WriteJudge:
    """Checks that the user's key stays the user's, and that each fault has a picture to watch."""

    def __init__(self, user: CuriousUser) -> None:
        self._user = user
        self._earlier_values: set[bytes] | None = None
        self._met_at = self._offered_at = 0

    def errors(self, scene: Scene, text: str) -> Iterator[str]:
        user, copies = self._user, followed_copies(scene)
        story = pictured_story(scene, copies)
        if story.drawn is not None and not story.drawn.is_read and story.drawn.replicas:
            replicas = story.drawn.replicas
            if SPLIT in user.faults or not user.faults.keys().isdisjoint(replicas):
                self._met_at = scene.now
            for step in story.steps:
                is_plain_write = any(label.startswith("write") for label in step.labels)
                copied = [
                    k.target for k in step.links if k.ending == "arrived" and k.source in replicas
                ]
                if is_plain_write and not set(copied) <= set(replicas):
                    yield "a hint is drawn as a write"
        if user.key and story.sections:
            self._met_at = scene.now  # Only the user writes that key, so the fault's picture stays.
        if re.search(r" w +to write .*again", text):
            self._offered_at = scene.now
        if user.key:
            yield from self._key_errors(copies.key)
        began = max(user.faults.values(), default=0)
        is_undisturbed = max(user.repaired_at, user.wrote_at) < began < scene.now - WRITE_DRAWN_US
        if is_undisturbed and len(user.running) >= 3:
            if self._met_at <= began:
                yield "no write has met the fault"
            if user.key and self._offered_at <= began:
                yield "nothing offers to write the user's key again"

    def _key_errors(self, followed_key: str) -> Iterator[str]:
        user, key = self._user, self._user.key.encode()
        if followed_key != user.key:
            yield f"the cards follow {followed_key}"
        partition = partition_of(key, user.world.config.ring.partitions)
        records = (host.disk.record(partition, key) for host in user.world.hosts.values())
        stored = {each.value for record in records if record for each in record.versions.siblings}
        if self._earlier_values is None:
            self._earlier_values = stored
        if stored - self._earlier_values - user.values:
            yield "the demo has written the user's key"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", [3, 0, 1, 2, 4, 5])
async def test_the_overview_stays_true_for_five_minutes_of_play(seed: int) -> None:
    user = CuriousUser(seed)
    writes, errors = WriteJudge(user), dict[str, str]()
    async with user.app.run_test(size=(120, 36)) as pilot:
        async for _ in user.play(pilot):
            scene = user.app.displayed_scene()
            text = "\n".join(paint_screen("overview", scene, 120, 36).lines())
            for error in (*incident_errors(user, text), *writes.errors(scene, text)):
                errors.setdefault(error, f"{error}, after {user.actions}:\n{text}")
    if errors:
        pytest.fail("\n".join(errors.values()), pytrace=False)
