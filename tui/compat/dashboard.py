"""The members that have moved from `MasterlessApp` to its controllers."""

from __future__ import annotations

from functools import cache
from inspect import getattr_static
from types import FunctionType
from typing import Any, Final

from cluster.compat.aliases import deprecated
from tui.dashboard.command_line import CommandLine
from tui.dashboard.pointer import LinkNavigator

MOVED: Final = {
    "state": "selection appearance say=show_notice",
    "feed": "view facts playback live_time clockwork=simulation",
    "keys": "inspector operations followed_key follow_key=track_key submit=submit_operation "
    "mark_operation",
    "pointer": "press_schedule=select_schedule",
    "shortcuts": "select=handle_navigation move_in_time=control_playback explain=open_glossary "
    "inject_fault open_command_line find_key=open_key_search save_recording replay_failure "
    "show_page_addresses=show_browser_urls "
    "copy_chosen=copy_selection save_picture=save_screenshot "
    "copy_selection save_screenshot host",
}
"""The members that each controller has taken over, as `name` or `old=new`."""


class _MovedMember:
    """A descriptor that forwards a member of the app to a controller."""

    def __init__(self, controller: str, name: str) -> None:
        self.controller, self.name = controller, name

    def __get__(self, app: Any, owner: type | None = None) -> Any:
        if app is None:
            return self._call_unbound
        deprecated(f"this member of MasterlessApp is now {self.controller}.{self.name}")
        controller = getattr(app, self.controller)
        # An override that calls `super()` needs the controller's own method, not itself.
        method = getattr(type(controller), self.name, None)
        is_method = isinstance(method, FunctionType)
        return method.__get__(controller) if is_method else getattr(controller, self.name)

    def _call_unbound(self, app: Any, /, *args: Any, **kwargs: Any) -> Any:
        return self.__get__(app)(*args, **kwargs)

    def __set__(self, app: Any, value: object) -> None:
        setattr(getattr(app, self.controller), self.name, value)


class _Controller:
    """A descriptor that stores a controller, and makes it call the overrides of the app's class."""

    def __init__(self, name: str, members: dict[str, str]) -> None:
        self.name, self.members = name, members

    def __set__(self, app: Any, controller: object) -> None:
        vars(app)[self.name] = controller
        for old, new in self.members.items():
            if isinstance(getattr_static(type(app), old), FunctionType):
                setattr(controller, new, getattr(app, old))


@cache
def with_moved_members(app_class: type) -> type:
    for controller, names in MOVED.items():
        members = {name.partition("=")[0]: name.rpartition("=")[2] for name in names.split()}
        setattr(app_class, controller, _Controller(controller, members))
        for old, new in members.items():
            setattr(app_class, old, _MovedMember(controller, new))
    return app_class


def pointer_for_app(self: LinkNavigator, app: Any = None, *, driven: Any = None) -> None:
    app = app or driven
    LinkNavigator.__init__(self, app.state, app.feed, app.keys, app.compare, app.perform_action)


def command_line_for_app(self: CommandLine, app: Any = None, *, driven: Any = None) -> None:
    app = app or driven
    CommandLine.__init__(self, app.state, app.feed, app.keys, app.faults, app)
