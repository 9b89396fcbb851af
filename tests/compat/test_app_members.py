"""Tests that external programs can still use and override the attributes and methods that moved
from the dashboard's app class to its controllers.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from tests.compat.names import old
from tests.tui.headless import COLOUR, see_cluster
from tests.tui.story import QUIET, story
from tui.compat.dashboard import MOVED

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def start(app_class: Any) -> Any:
    async def begin(_take: object) -> tuple[object, None]:
        return old("tui.dashboard:RecordedFacts")(f for f in story() if f.at <= QUIET), None

    return app_class(begin, now=lambda _view: QUIET, environ=COLOUR)


async def test_controllers_call_the_overrides_of_a_subclass() -> None:
    base, calls = old("tui.dashboard:MasterlessApp"), list[str]()

    class Program(base):
        __module__ = "program"

        def select(self, action: str) -> None:
            calls.append(action)
            super().select(action)

        def say(self, notice: str) -> None:
            base.say(self, f"[{notice}]")

        def present(self) -> int:
            return super().present() + 1

    app = start(Program)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("2", "k")
        assert calls == ["ring"]
        assert app.selection.screen == "ring"
        assert app.seen().notice.startswith("[This view is read-only.")
        assert app.seen().now == QUIET + 1


async def test_old_attributes_and_constructors_reach_the_controllers() -> None:
    app = start(old("tui.dashboard:MasterlessApp"))
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        assert app.view is app.feed.view
        app.selection = replace(app.selection, filter="n2")
        assert app.seen().filter == "n2"
        old("tui.commands:CommandLine")(app).obey("ring")
        assert app.seen().filter == "n2"
        assert app.state.selection.screen == "ring"
        assert old("tui.driving.pointer:Pointer")(driven=app).takes("return")
        assert "no link to return from" in app.state.notice


def test_every_moved_member_exists_in_its_controller() -> None:
    app = start(old("tui.dashboard:MasterlessApp"))
    names = [name.partition("=")[0] for names in MOVED.values() for name in names.split()]
    assert [name for name in names if not hasattr(app, name)] == []
