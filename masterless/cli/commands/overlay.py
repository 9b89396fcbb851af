"""The `overlay` command, which animates a gossip broadcast."""

from __future__ import annotations

import argparse
from typing import Final

from cluster.util.errors import ExitStatus
from masterless.cli.errors import EXIT_FAILURE, EXIT_USAGE, CommandError
from masterless.cli.options import add_appearance_options, appearance_from_args
from masterless.cli.output import warn
from masterless.cli.parser import Commands, run_async

OVERLAY_SEED: Final = 1
OVERLAY_EPILOG: Final = """\
The animation shows four broadcasts: flooding over every link, along a spanning
tree, while 30% of the peers fail, and after the tree is repaired. Press Space
to pause, 1 to 4 to select a broadcast, r to restart it, and q to quit.
For measurements, run the command 'pair full-mesh'.
"""


def add_overlay_command(commands: Commands) -> None:
    command = commands.add(
        "overlay", run_overlay_command, "Animate a gossip broadcast through 1,000 simulated peers"
    )
    command.add_argument(
        "--seed",
        type=int,
        default=OVERLAY_SEED,
        metavar="SEED",
        help=f"Random seed of the simulation (default: {OVERLAY_SEED})",
    )
    command.epilog = OVERLAY_EPILOG
    command.formatter_class = argparse.RawDescriptionHelpFormatter
    add_appearance_options(command)


def run_overlay_command(args: argparse.Namespace) -> ExitStatus:
    return run_async(_play_overlay_animation(args))


async def _play_overlay_animation(args: argparse.Namespace) -> ExitStatus:
    import os

    from talk.pictures.animations import AnimationError, simulate_overlay_broadcasts
    from tui.draw.themes import initial_appearance
    from tui.terminal import is_ansi_terminal

    if not is_ansi_terminal():
        raise CommandError("the overlay command requires an interactive terminal", EXIT_USAGE)
    warn("Simulating 1,000 peers; this takes a few seconds...")
    try:
        film = await simulate_overlay_broadcasts(args.seed)
    except AnimationError as error:
        raise CommandError(str(error), EXIT_FAILURE) from error
    from talk.slideshow.broadcast_player import BroadcastPlayerApp
    from tui.fullscreen.runner import run_full_screen

    appearance = initial_appearance(appearance_from_args(args), os.environ)
    return await run_full_screen(BroadcastPlayerApp(film, appearance))
