"""Tests that every screen has a drawing function (painter), and that these are imported
in advance.
"""

from __future__ import annotations

import subprocess
import sys
from typing import get_args

import pytest

from cluster.observe.view.screen_names import ScreenName
from tui.tabs.registry import PAINTERS

READS_ALL = """
import asyncio, sys
from tui.dashboard.pacing import SLOW_MODULES, PAINTERS, import_screen_modules
import_screen_modules()
assert all(module in sys.modules for module in (*PAINTERS.values(), *SLOW_MODULES))
from cluster.runtime.http_api.http_client import HttpApiClient
async def create_client():  # The Keys tab creates this client too. The client sends no request.
    await HttpApiClient(("127.0.0.1", 1), token="", tls=False).close()
loaded = set(sys.modules)
asyncio.run(create_client())
assert set(sys.modules) == loaded, set(sys.modules) - loaded
"""


def test_every_screen_has_a_painter() -> None:
    assert set(PAINTERS) == set(get_args(ScreenName))


@pytest.mark.slow
def test_every_painter_is_preloaded() -> None:
    """Run the check in a new process, because the test process has already imported the modules
    that draw the screens.
    """
    done = subprocess.run(
        [sys.executable, "-c", READS_ALL], capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, done.stderr
