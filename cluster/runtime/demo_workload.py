"""The rooms and keys of the demo's own workload, for which its nodes keep less history."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.config import Config
from cluster.values.rooms import PREFIX, room_topic

QUIZ_KEY_PATTERN: Final = r"quiz/room\d+/q\d+/player.+"


def demo_room_names(count: int) -> list[str]:
    """Return the names of the rooms that the demo's workload opens."""
    return [f"room-{number}" for number in range(1, count + 1)]


def limit_demo_history(config: Config, room_count: int) -> Config:
    """Return the configuration for a demo's node. All other topics and keys keep their limits."""
    rooms = demo_room_names(room_count)
    room_keys = [PREFIX.decode() + room for room in rooms]
    return replace(
        config,
        spread=replace(config.spread, short_history_topics=tuple(map(room_topic, rooms))),
        data=replace(config.data, unarchived_keys="|".join([QUIZ_KEY_PATTERN, *room_keys])),
    )
