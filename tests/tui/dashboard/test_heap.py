"""Tests for the release of free heap memory."""

import platform
import subprocess
import sys

import pytest

FRAGMENT_AND_RELEASE = """
from tui.dashboard.heap import release_free_memory

def resident_pages():
    with open("/proc/self/statm") as file:
        return int(file.read().split()[1])

buffers = [bytes([1]) * 60_000 for _ in range(1_000)]
buffers = buffers[::10]
before = resident_pages()
release_free_memory()
print(resident_pages() / before)
"""


@pytest.mark.slow
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs glibc")
def test_free_pages_between_live_buffers_are_released():
    ratio = subprocess.check_output([sys.executable, "-c", FRAGMENT_AND_RELEASE], text=True)
    assert float(ratio) < 0.6
