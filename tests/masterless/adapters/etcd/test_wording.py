"""The wording of the etcd adapter's messages, and of the screens that display them.

After changing a message, rewrite `wording.txt` with

    python -m tests.masterless.adapters.etcd.test_wording
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.observe.sources.polled import EngineError, open_adapter
from cluster.values.members import Address, NodeId
from masterless.adapters.etcd.client import EtcdSession
from tests.masterless.adapters.etcd import scenarios
from tests.masterless.adapters.wording import GoldenMessages
from tests.tui.draw.every_screen import SCREENS, SIZES, paint
from tests.tui.test_explanations import SENTENCES, labels
from tui.scene import Scene
from tui.sheets.explanation import find_glossary_words
from tui.tabs.ring import screen as ring

GOLDEN = GoldenMessages(Path(__file__).with_name("wording.txt"), scenarios, random_ports=True)


@pytest.mark.slow
@pytest.mark.parametrize("section", GOLDEN.sections)
async def test_messages_match_the_golden_file(section: str) -> None:
    assert await GOLDEN.render(section) == GOLDEN.expected(section)
    assert not await GOLDEN.lines_that_repeat_nodes(section)


@pytest.mark.slow
async def test_home_screen() -> None:
    seen = await scenarios.no_inbound_links.last()
    assert "cannot connect to e2" in "".join(seen.home(120))
    seen = await scenarios.forced_new_cluster.last()
    assert "✕ No etcd member responds at" in "".join(seen.home(120))


def test_invalid_addresses() -> None:
    messages = (
        "the address contains a credential",
        "the option cacert= requires TLS; use etcds://",
        "cannot use a TLS file",
        "cannot read the password file /nowhere",
    )
    for address, message in zip(scenarios.INVALID_ADDRESSES, messages, strict=True):
        with pytest.raises(EngineError, match=message):
            open_adapter(address, lambda _: None)


def test_hint_for_a_masterless_node() -> None:
    error = EtcdSession("", "", None)._error_from_response(
        Address("h:1"), 404, b'{"error": "no such path"}'
    )
    assert (
        error.detail
        == "h:1 responded, but not as an etcd member (HTTP 404); for a masterless node, omit etcd://"
    )


@pytest.mark.slow
async def test_there_is_no_ring_and_every_label_is_explained() -> None:
    seen = await scenarios.healthy_for_a_while.last()
    scene = Scene(seen.view, seen.poll.at, source="etcd://10.0.0.1:2379", selected=NodeId("n1"))
    assert "etcd has no ring" in "\n".join(ring.paint(scene, 80, 24).lines())
    for screen in SCREENS:
        for size in SIZES:
            frame = paint(screen, scene, *size)
            words = find_glossary_words(frame, screen)
            for x, y, text in labels(frame, scene):
                known = any(w.y == y and w.x < x + len(text) and x < w.x + w.width for w in words)
                assert known or SENTENCES.match(text), (screen, text)


@pytest.mark.parametrize(("variant", "label"), [("roomy", "no problems"), ("filling", "no alarms")])
async def test_notice_with_a_step_removes_the_green_mark(variant: str, label: str) -> None:
    seen = await scenarios.database_fills.last(variant)
    scene = Scene(seen.view, seen.poll.at, source="etcd://10.0.0.1:2379")
    assert label in "\n".join(paint("overview", scene, 120, 36).lines())


if __name__ == "__main__":
    asyncio.run(GOLDEN.rewrite())
