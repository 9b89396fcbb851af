"""Checks the manual's workload for LiveViews on real Phoenix: `python -m tests.masterless.mix.live_view`.

pytest doesn't run this check, because it needs Hex. Without Hex, set `PHOENIX_SOURCES` to a directory
with a checkout of Phoenix, of LiveView and of each of their dependencies.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from tests.masterless.mix.projects import NO_BUSY_WAITING

CHAT = Path(__file__).with_name("chat")
WORKLOAD = Path(__file__).parents[3] / "docs/examples/live_view.exs"
COMMAND = [sys.executable, str(Path(__file__).parents[3] / "masterless/__main__.py"), "mix"]


def deploy(folder: Path, old: Path, text: str, replacement: str) -> dict[str, Any]:
    """Deploy a version in which a text is replaced, and return the result."""
    new = shutil.copytree(old, folder / "new", dirs_exist_ok=True)
    source = new / "lib/shop.ex"
    assert text in source.read_text()
    source.write_text(source.read_text().replace(text, replacement))
    options = "--nodes 2 --check --strict --json --workload workload.exs --shared-path .."
    ran = subprocess.run(
        [*COMMAND, "--from", str(old), *options.split(), "--env", f"DATABASE={folder}"],
        cwd=new,
        env={**os.environ, **NO_BUSY_WAITING, "TMPDIR": str(folder)},
        stdout=subprocess.PIPE,
    )
    result = json.loads(ran.stdout)
    print(result["error"] or "Passed.", flush=True)
    return result


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        old = shutil.copytree(CHAT, Path(name, "old"))
        shutil.copy(WORKLOAD, old / "workload.exs")
        if "PHOENIX_SOURCES" not in os.environ:
            subprocess.run(["mix", "deps.get"], cwd=old, check=True)
        broken = deploy(Path(name), old, "{:posted, id}", "{:posted, id, :text}")
        assert "ShopWeb.ChatLive.handle_info" in broken["deploy"]["problems"][0]["text"]
        sound = deploy(Path(name), old, "<p>{@latest}</p>", "<b>{@latest}</b>")
        assert sound["passed"]
        assert sound["rollback"]["outcome"] == "passed"


if __name__ == "__main__":
    main()
