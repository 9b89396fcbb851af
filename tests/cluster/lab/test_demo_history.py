"""Tests that only the rooms and keys of the demo's workload have a short history."""

from __future__ import annotations

from random import Random

import pytest

from cluster.config import RECEIPTS_MAX
from cluster.lab.demo import Demo, DemoOptions
from cluster.lab.processes import NodeLaunchOptions
from cluster.lab.quiz_load import QuizAnswerGenerator
from cluster.protocol.records.receipt_history import ReceiptHistory
from cluster.protocol.records.receipts import Receipt, ReceiptArchive
from cluster.protocol.records.versions import Versions
from cluster.runtime.option_checks import build_config
from cluster.runtime.options import NodeOptions


async def test_demo_names_its_rooms_to_its_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    async def start_node(launch: NodeLaunchOptions, *_arguments: object) -> None:
        raise RuntimeError(" ".join(launch.command_line()))

    monkeypatch.setattr("cluster.lab.cluster.start_node", start_node)
    monkeypatch.setattr("cluster.lab.cluster.new_fork_server", lambda: None)
    with pytest.raises(RuntimeError, match="--demo-rooms 2"):
        await Demo(DemoOptions(rooms=2), lambda _fact: None).start()


@pytest.mark.parametrize(("rooms", "topics"), [(None, ()), (2, ("room/room-1", "room/room-2"))])
def test_only_the_demos_feeds_have_a_short_history(
    rooms: int | None, topics: tuple[str, ...]
) -> None:
    config = build_config(NodeOptions("n1", "data", profile="interactive", demo_rooms=rooms))
    assert config.spread.short_history_topics == topics
    assert config.spread.kept_max == config.data.archived_receipts_max == 65_536


def test_only_the_demos_keys_have_no_archived_receipts() -> None:
    config = build_config(NodeOptions("n1", "data", demo_rooms=2))
    archive = ReceiptArchive(unarchived_keys=config.data.unarchived_keys)
    receipts = tuple(Receipt(n, "n1", n, b"%08d" % n, n) for n in range(1, RECEIPTS_MAX + 2))
    versions = Versions({"n1": len(receipts)}, (), receipts[1:])
    demo_keys = (QuizAnswerGenerator(Random(1), 40).next_answer().key.encode(), b"room/room-2")
    user_keys = (b"cart", b"quiz/mine", b"room/room-20")
    for key in demo_keys + user_keys:
        archive.archive_dropped(key, receipts[:-1], receipts[1:], now=100)
        assert bool(archive.receipts(key)) == (key in user_keys)
        assert ReceiptHistory(archive).is_complete(key, versions, since=50) == (key in user_keys)
        assert ReceiptHistory(archive).is_complete(key, versions, since=101)
