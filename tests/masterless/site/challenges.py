"""Solves each challenge as its last hint says, with the page's buttons on a phone."""

from __future__ import annotations

import asyncio
import json
from typing import Any, NamedTuple

from tests.masterless.site.hosting import NOTICE, PATIENCE_S, TEXT, VERDICT, wait_for
from tests.masterless.site.phone import IS_UNCOVERED, assert_accessible, choose, enabled_button, tap
from tests.support.chromium import Page


class Student(NamedTuple):
    """A visitor who looks at the verdict for some time before each touch, while the cluster runs on."""

    page: Page
    pause_s: float

    async def tap(self, name: str, label: str = "", *, unless: str = "false") -> None:
        await self._read_verdict()
        await tap(self.page, name, label, unless=unless)

    async def choose(self, name: str, label: str = "") -> None:
        await self._read_verdict()
        await choose(self.page, name, label)

    async def wait_for(self, expression: str) -> Any:
        return await wait_for(self.page, expression)

    async def _read_verdict(self) -> None:
        await asyncio.sleep(self.pause_s)
        is_solved = "document.body.dataset.challenge !== 'true'"
        assert await self.page.evaluate(f"{is_solved} || {IS_UNCOVERED}('#verdict')")


def _is_master(node: str) -> str:
    return f"/master/.test(document.querySelector('#diagram [data-id={node}]').textContent)"


async def write_through(student: Student, node: str) -> None:
    await student.choose(f"select {node}")
    before = await student.page.evaluate(NOTICE)
    await student.tap("write")
    await student.wait_for(f"{NOTICE} !== {json.dumps(before)} && /^Wrote/.test({NOTICE})")


async def read_until_solved(student: Student) -> None:
    """Repeat a read, because the replicas may still be exchanging their values."""
    async with asyncio.timeout(PATIENCE_S):
        while "Solved" not in await student.page.evaluate(TEXT):
            await student.tap("read", unless=f"{TEXT}.includes('Solved')")
            await student.wait_for(f"/Read via/.test({NOTICE}) || {TEXT}.includes('Solved')")
            await asyncio.sleep(2)


async def isolate(student: Student, node: str) -> None:
    await student.choose(f"select {node}")
    await student.tap(f"isolate {node}")
    await student.wait_for(enabled_button("isolate", "Reconnect"))


async def move_behind_split(student: Student, first: str, second: str) -> None:
    await student.choose(f"select {first}")
    await student.tap(f"move {first}")
    await student.wait_for(enabled_button("move", "back"))
    await student.choose(f"select {second}")
    await student.tap(f"move {second}")


async def solve_false_death(student: Student) -> None:
    await assert_accessible(student.page)
    await isolate(student, "n3")


async def solve_unconfirmed_write(student: Student) -> None:
    await student.tap("step_mode")
    await student.wait_for(enabled_button("run"))
    await student.tap("write")
    waiting = "document.querySelector('[data-group=messages]')?.textContent"
    while "→ client" not in (before := await student.wait_for(waiting)):
        await student.tap("deliver")
        await student.wait_for(f"{waiting} !== {json.dumps(before)}")
    await student.choose("item", "→ client")
    await student.tap("drop")
    await student.wait_for(f"!{enabled_button('item', '→ client')}")
    await student.tap("run")
    await student.wait_for(f"{TEXT}.includes('✓') && !{enabled_button('run')}")
    await read_until_solved(student)


async def solve_lost_write(student: Student) -> None:
    await write_through(student, "n4")
    await move_behind_split(student, "n1", "n2")
    await student.wait_for(_is_master("n3"))
    await write_through(student, "n3")
    await student.tap("undo", "Heal")


async def solve_stale_quorum(student: Student) -> None:
    await write_through(student, "n4")
    await move_behind_split(student, "n1", "n3")
    await student.wait_for(f"/n1\\W+(and )?n3/.test({VERDICT})")
    await write_through(student, "n4")
    await student.choose("select n3")
    await read_until_solved(student)


async def solve_three_siblings(student: Student) -> None:
    await student.tap("menu quorums")
    await student.tap("quorum w=1")
    await student.wait_for(enabled_button("menu quorums", "W=1"))
    for node in ("n3", "n1"):
        await isolate(student, node)
    for node in ("n3", "n4", "n1"):
        await write_through(student, node)
    await student.tap("undo", "Heal")
    await student.wait_for("document.querySelector('#verdict.good') !== null")
    await read_until_solved(student)


SOLUTIONS = {
    11: solve_false_death,
    12: solve_unconfirmed_write,
    13: solve_lost_write,
    14: solve_stale_quorum,
    15: solve_three_siblings,
}
