"""Settings of every test: Ctrl-C means something, and how thorough a run is.

`./demo.sh test` takes the first seeds of each test and few examples of each property; with `--slow` it takes
them all. Both are the same in every run.
"""

from __future__ import annotations

import signal

import pytest
from hypothesis import settings
from xdist.remote import Producer
from xdist.scheduler import LoadGroupScheduling

SEEDS_QUICK = 2
"""Of the values of a parameter called `seed`; what goes beyond is marked slow."""
SHARED_SCENARIOS = (
    ("tests/tui/status/", "tests/tui/screens/chrome/test_chrome.py"),
    ("tests/tui/engines/redis/",),
    ("tests/tui/engines/etcd/",),
)
"""Sets of test files that share cached scenarios. Each set runs in one process."""

settings.register_profile("quick", max_examples=25, deadline=None, derandomize=True)
settings.register_profile("thorough", max_examples=200, deadline=None, derandomize=True)

# A shell has its background jobs ignore Ctrl-C, what they start inherits that, and a program of ours
# rightly keeps what it was told to ignore.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--without-wording", action="store_true", help="Leave out the tests marked `wording`"
    )


def pytest_configure(config: pytest.Config) -> None:
    settings.load_profile("quick" if config.option.markexpr == "not slow" else "thorough")


class OneProcessPerFile(LoadGroupScheduling):
    """Keeps the tests of a file, or of an `xdist_group`, in one process: what they share is made once."""

    def _split_scope(self, nodeid: str) -> str:
        group = super()._split_scope(nodeid)
        if paths := next(filter(nodeid.startswith, SHARED_SCENARIOS), None):
            return paths[0]
        return nodeid.partition("::")[0] if group == nodeid else group


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> LoadGroupScheduling:
    # The slow seeds of one file would keep one process busy long after the other has nothing to do.
    quick = config.option.markexpr == "not slow"
    return (OneProcessPerFile if quick else LoadGroupScheduling)(config, log)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.without_wording:
        config.hook.pytest_deselected(items=[i for i in items if i.get_closest_marker("wording")])
        items[:] = [item for item in items if not item.get_closest_marker("wording")]
    for item in items:
        call = getattr(item, "callspec", None)
        if call is not None and call.indices.get("seed", 0) >= SEEDS_QUICK:
            item.add_marker(pytest.mark.slow)
        if item.get_closest_marker("real") is None:
            # This mark overrides --reruns: a deterministic test that fails once fails the run.
            item.add_marker(pytest.mark.flaky(reruns=0), append=False)
