"""Assembles the files of the site: the live page, its runtime, the recorded lessons and the manual."""

from __future__ import annotations

import asyncio
import json
import pickle
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from hashlib import sha256
from html import escape
from pathlib import Path
from string import Template
from threading import Event
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments.compare.cart_simulation import simulate_carts
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import AdvanceTime, Replay
from cluster.sim.interactive.links import simulator_fingerprint
from cluster.sim.interactive.session import WatchSession
from masterless.cli.commands.learn import SEED, check_lessons, record_lessons_as_html
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_USAGE, CommandError
from masterless.site.cluster_app import FRONT_PAGE
from masterless.site.experiment_player import COMPARISON_FILE
from masterless.site.manual import THEME_FIXES, build_manual, with_site_links
from masterless.site.output import NO_JEKYLL
from masterless.site.page_app import page_diagram
from masterless.site.pictures.diagram import diagram_to_svg
from masterless.site.runtime import pack_runtime
from masterless.site.vendor import (
    FilesByPath,
    fetch_package,
    licence_notices,
    read_pinned_packages,
    require_program_path,
    scratch_directory,
)
from talk.deck.model import DeckError
from talk.learn.lesson import Lesson, open_lessons
from talk.pictures.animations import AnimationPlayer, BroadcastTraces
from tui.dashboard.compare_player import SEED as COMPARISON_SEED
from tui.scene import Scene

PAGE: Final = Path(__file__).with_name("page")
PREVIEW: Final = PAGE / "preview.png"
"""The image for previews of shared links. The page never loads it, so it isn't among the assets."""
LAYOUT: Final = (
    "index.html",
    "lessons.html",
    "licenses.txt",
    PREVIEW.name,
    "manual/index.html",
    "assets/HASH",
)
"""A path for each entry at the top of the site. The full list is known only after the build."""
VENDORED: Final = {
    "pyodide": ("pyodide.mjs", "pyodide.asm.mjs"),
    "@xterm/xterm": ("lib/xterm.js", "css/xterm.css"),
    "@xterm/addon-fit": ("lib/addon-fit.js",),
    "dejavu-fonts-ttf": ("ttf/DejaVuSansMono.ttf", "ttf/DejaVuSansMono-Bold.ttf"),
}
"""The files of each npm package that the site serves unchanged."""


def load_site_lessons(directory: Path | None) -> tuple[Lesson, ...]:
    """Return the bundled lessons, followed by those in a teacher's directory, which must pass their check."""
    try:
        own = open_lessons(directory) if directory is not None else ()
    except DeckError as error:
        raise CommandError(str(error), EXIT_USAGE) from None
    if own and asyncio.run(check_lessons(own, real_processes=False)) != EXIT_OK:
        raise CommandError("a lesson failed its check, so nothing was written.", EXIT_FAILURE)
    bundled = open_lessons()
    return (*bundled, *(replace(each, number=len(bundled) + each.number) for each in own))


def build_site(
    lessons: Sequence[Lesson], on_progress: Callable[[str], None], url: str = ""
) -> FilesByPath:
    """Return all files of the site. `on_progress` receives a line for each step. `url` is the site's
    public address with a final slash, or an empty string if it is unknown.
    """
    node = require_program_path("node", "Install Node.js 18 or newer.")
    on_progress("Building the manual and the talk's hand-out")
    stop = Event()
    # Ctrl-C interrupts only the main thread. The other thread merely waits for processes.
    with ThreadPoolExecutor() as pool:
        try:
            manual = pool.submit(build_manual_files, stop)
            files = live_page_files(node, lessons, on_progress, url) | manual.result()
        finally:
            stop.set()
    recorded = asyncio.run(record_lessons_as_html(lessons, real_processes=False))
    return files | {"lessons.html": with_site_links(recorded, "").encode(), NO_JEKYLL: b""}


def build_manual_files(cancel_event: Event) -> FilesByPath:
    with scratch_directory() as directory:
        build_manual(directory, cancel_event)
        paths = (path for path in sorted(directory.rglob("*")) if path.is_file())
        return {f"manual/{p.relative_to(directory).as_posix()}": p.read_bytes() for p in paths}


def live_page_files(
    nodejs_path: str, lessons: Sequence[Lesson], on_progress: Callable[[str], None], url: str = ""
) -> FilesByPath:
    """Return `index.html` and its assets. The name of their directory is a hash of its content, so a
    browser never combines the cached files of two builds.
    """
    packages = {pin: fetch_package(pin, on_progress) for pin in read_pinned_packages()}
    by_name = {pin.name: files for pin, files in packages.items()}
    wheels = {
        n: d for pin, files in packages.items() if pin.tool == "pip" for n, d in files.items()
    }
    on_progress("Simulating the animations of the lessons, and the comparison of the designs")
    simulated = {"lessons.pickle": _pack_lessons(lessons), COMPARISON_FILE.name: pack_comparison()}
    on_progress("Compiling the Python modules for the browser")
    runtime = pack_runtime(nodejs_path, by_name["pyodide"], wheels | simulated)
    settings = {
        "fingerprint": simulator_fingerprint(),
        "sizes": {name: len(data) for name, data in runtime.items()},
        "lock": json.loads(by_name["pyodide"]["pyodide-lock.json"]) | {"packages": {}},
    }
    assets = {f"{name}.bin": data for name, data in runtime.items()}
    own = (path for path in sorted(PAGE.iterdir()) if path not in (*THEME_FIXES, PREVIEW))
    assets |= {path.name: path.read_bytes() for path in own}
    assets |= {Path(p).name: by_name[name][p] for name, paths in VENDORED.items() for p in paths}
    # Not every web server knows the media type of .mjs files.
    assets = {name.replace(".mjs", ".js"): data for name, data in assets.items()}
    folder = f"assets/{sha256(b''.join(assets.values())).hexdigest()[:10]}"
    page = Template(assets.pop("index.html").decode())
    return {f"{folder}/{name}": data for name, data in assets.items()} | {
        "index.html": page.substitute(
            assets=folder,
            settings=escape(json.dumps(settings)),
            diagram=_render_loading_picture(),
            preview=escape(url + PREVIEW.name),
        ).encode(),
        PREVIEW.name: PREVIEW.read_bytes(),
        "licenses.txt": licence_notices(packages).encode(),
    }


def _pack_lessons(lessons: Sequence[Lesson]) -> bytes:
    """Serialize the parsed lessons, because a lesson can include other files. The overlay animation
    is included, because a browser would need too long to simulate it.
    """

    async def simulate_animation() -> BroadcastTraces:
        player = AnimationPlayer(SEED)
        for lesson in lessons:
            player.start_simulations(lesson.deck)
        return (await player.wait_for_simulations())[0]

    film = asyncio.run(simulate_animation())
    return pickle.dumps((tuple(map(_without_local_path, lessons)), film), protocol=5)


def pack_comparison() -> bytes:
    """Simulate the last experiment, because a phone would need too long for it."""
    return msgspec.msgpack.encode(simulate_carts(COMPARISON_SEED))


def _without_local_path(lesson: Lesson) -> Lesson:
    """Remove the paths of this machine. The new path identifies the lesson in saved progress."""
    path = Path(lesson.deck.path).resolve()
    slides = tuple(replace(slide, path="") for slide in lesson.deck.slides)
    deck = replace(lesson.deck, slides=slides, warnings=(), files=())
    return replace(lesson, deck=replace(deck, path=f"/{path.parent.name}/{path.name}"))


def _render_loading_picture() -> str:
    """Draw the cluster at the moment at which the live page starts."""
    link, view = FRONT_PAGE, ClusterView()
    session = WatchSession()
    replay = Replay(link.setup, link.actions, link.shown_from)
    view = fold(view, session.handle_command(replay).facts)
    while session.simulation.world.now < link.shown_from:
        view = fold(
            view, session.handle_command(AdvanceTime(link.shown_from, 3_600 * SECOND)).facts
        )
    scene = Scene(view, link.shown_from)
    return diagram_to_svg(page_diagram(scene)._replace(arrows=()))
