"""Runs the demo's dashboard, and moves between the demo, the talk and the tutorial.

`demo` and `learn` both start here, so they open the same demo.
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING, Protocol

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import ProfileName
from cluster.lab.lab_facts import LabError
from cluster.lab.options import DemoOptions
from cluster.observe.sources.own_clusters import ClusterListing
from cluster.util.errors import ExitStatus
from cluster.util.program import Activity
from masterless.cli.errors import EXIT_FAILURE, exit_on_error
from masterless.cli.options import serve_errors_as_command_errors
from tui.draw.themes import AppearanceOptions
from tui.terminal import is_ansi_terminal

if TYPE_CHECKING:
    from cluster.lab.fork_server import ForkServer
    from tui.app import OnView
    from tui.dashboard.demo.fault_script import DemoScript
    from tui.dashboard.options import LessonList
    from tui.dashboard.reset import NextCluster
    from tui.web.dashboard_page import DashboardPage


class Teaching(Protocol):
    """The talk and the tutorial, which this package can't import."""

    def lesson_list(self) -> LessonList: ...
    def talk_outline(self) -> LessonList: ...
    def run_talk(self, appearance: AppearanceOptions) -> Activity | ExitStatus: ...
    def run_tutorial(self, appearance: AppearanceOptions) -> Activity | ExitStatus: ...


class DemoLauncher(Struct, frozen=True, kw_only=True):
    options: DemoOptions
    appearance: AppearanceOptions
    teaching: Teaching | None
    """None if the demo offers neither the talk nor the tutorial, as with `--serve`, `--for` or
    `--inject`.
    """
    profile: ProfileName | None = None
    """The profile that the user has chosen instead of the dashboard's default."""
    duration_s: float | None = None
    page: DashboardPage | None = None
    on_view: OnView | None = None
    server: ForkServer | None = None
    script: DemoScript | None = None

    def run(self, first: Activity = Activity.DEMO) -> ExitStatus:
        """Run each activity that the user chooses, and return the exit status of the last one."""
        current: Activity | ExitStatus = first
        with closing(ClusterListing("demo", has_dashboard=is_ansi_terminal())) as listing:
            while isinstance(current, Activity):
                if current is Activity.DEMO or self.teaching is None:
                    current = self._run_demo(listing)
                elif current is Activity.TALK:
                    current = self.teaching.run_talk(self.appearance)
                else:
                    current = self.teaching.run_tutorial(self.appearance)
        return current

    def _run_demo(self, listing: ClusterListing) -> Activity | ExitStatus:
        """Run the demo on each cluster that the user requests with `:reset`."""
        from tui.dashboard.reset import NextCluster

        launcher = self
        result = launcher._run_cluster(listing, after_reset=None)
        while isinstance(result, NextCluster):
            shape, options = result.shape, launcher.options
            replicas = options.replicas if shape.architecture == "masterless" else None
            options = replace(
                options, architecture=shape.architecture, nodes=shape.nodes, replicas=replicas
            )
            launcher = replace(self, options=options, appearance=result.appearance)
            result = launcher._run_cluster(listing, after_reset=result)
        return result

    def _run_cluster(
        self, listing: ClusterListing, *, after_reset: NextCluster | None
    ) -> Activity | NextCluster | ExitStatus:
        from tui.app import run_demo

        teaching = self.teaching
        with exit_on_error(EXIT_FAILURE, LabError), serve_errors_as_command_errors():
            return run_demo(
                self.options.for_dashboard(self.profile),
                self.duration_s,
                self.page,
                self.appearance,
                on_view=self.on_view,
                lesson_list=teaching.lesson_list if teaching else None,
                talk_outline=teaching.talk_outline if teaching else None,
                server=self.server,
                listing=listing,
                script=self.script,
                may_hold=self.profile is None,
                after_reset=after_reset,
            )
