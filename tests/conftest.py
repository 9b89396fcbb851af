"""Settings for all tests: SIGINT handling, scheduling, and the size of a run.

`./demo.sh test` runs only the first seeds of each test and a few examples of each property. With
`--slow`, it runs all of them. Both modes are deterministic. CI's rules for skips and reruns are in
`tests/policy/outcomes.py`.
"""

from __future__ import annotations

import atexit
import gc
import os
import signal
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from itertools import count

import pytest
from hypothesis import given, settings, strategies
from hypothesis.internal.conjecture import providers
from xdist.remote import Producer
from xdist.scheduler import LoadGroupScheduling

pytest_plugins = ["tests.policy.outcomes", "tests.policy.shuffling"]

TEST_NUMBERS = count()
SEEDS_QUICK = 2
"""Number of values of a `seed` parameter that run by default. Later values are marked `sweep`."""
SHARED_SCENARIOS = (
    (
        *(
            f"tests/cluster/observe/{name}"
            for name in ("details", "health", "state", "stories", "wording", "test_")
        ),
        "tests/tui/chrome/test_chrome.py",
    ),
    ("tests/masterless/adapters/redis/",),
    ("tests/masterless/adapters/etcd/",),
)
"""Groups of test files that reuse the same cached test data. Each group runs in one process."""
LARGE_SERVERS = (
    "tests/masterless/adapters/cassandra/test_real.py",
    "tests/masterless/adapters/couchdb/test_real.py",
    "tests/masterless/adapters/erlang/rabbitmq/test_real.py",
)
"""Files whose servers need much CPU time. They run in one process, so only one runs at a time."""
SLOW_GROUPS = (
    LARGE_SERVERS,
    ("tests/masterless/cli/test_installed.py",),
    ("tests/policy/test_stage_coverage.py",),
    ("tests/masterless/site/test_browser.py",),
    ("tests/talk/slideshow/test_measures.py",),
)
"""Groups of files of slow tests that run in one process each, because they share the CPU, a wheel, a
collection of all tests, a site or long simulations."""

settings.register_profile("quick", max_examples=25, deadline=None, derandomize=True)
settings.register_profile("thorough", max_examples=200, deadline=None, derandomize=True)

# With the default thresholds, garbage collection takes a fifth of the CPU time, because each full
# collection visits all collected tests and all cached scenarios.
gc.set_threshold(100_000, 20, 20)

# A shell starts background jobs with SIGINT ignored, and child processes inherit that setting.
# Restore the handler, so that tests can interrupt the programs that they start.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# Shared fixtures, and modules that copy the environment on import, run before any test has its own
# state directory. They must not see or change the user's list of running clusters either.
SHARED_STATE_DIRECTORY = tempfile.TemporaryDirectory(prefix="test-state-")
atexit.register(SHARED_STATE_DIRECTORY.cleanup)
os.environ["XDG_STATE_HOME"] = SHARED_STATE_DIRECTORY.name


@pytest.fixture(autouse=True)
def private_state_directory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Give each test its own state directory, which holds bookmarks and lists running clusters."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(
            "XDG_STATE_HOME", str(tmp_path_factory.getbasetemp() / f"state-{next(TEST_NUMBERS)}")
        )
        yield


@pytest.fixture(autouse=True)
def report_leaks_at_once(request: pytest.FixtureRequest) -> Iterator[None]:
    """Collect garbage after a test with real processes. Otherwise, the warning about an unclosed
    pipe or socket would fail an unrelated later test.
    """
    yield
    if request.node.get_closest_marker("real"):
        gc.collect(1)


def pytest_configure(config: pytest.Config) -> None:
    if not config.getoption("--hypothesis-profile"):
        settings.load_profile("quick" if config.option.markexpr == "not slow" else "thorough")
    # Hypothesis parses every imported module for constants to use as examples, and has no setting
    # to disable that. The scan is slow, and it makes the examples depend on a worker's earlier tests.
    pytest.MonkeyPatch().setattr(providers, "is_local_module_file", lambda _path: False)


def pytest_collection_finish() -> None:
    """Exclude the imported modules and the collected tests from later garbage collections."""
    # In its first run, Hypothesis checks that its random generator has a referrer. Newer versions of
    # Python don't find that referrer once it is frozen.
    given(strategies.none())(lambda _value: None)()
    gc.freeze()


def pytest_sessionfinish() -> None:
    """Run the garbage collector once to report unclosed resources. Then freeze the surviving
    objects, so that later collections don't slow the exit by scanning cached test data.
    """
    gc.collect()
    gc.freeze()


class OneProcessPerFile(LoadGroupScheduling):
    """A pytest-xdist scheduler that runs all tests of a file in one process, so that they share
    fixtures.
    """

    def _split_scope(self, nodeid: str) -> str:
        if paths := next(filter(nodeid.startswith, SHARED_SCENARIOS), None):
            return paths[0]
        return nodeid.partition("::")[0]


class OneProcessPerGroup(LoadGroupScheduling):
    """A pytest-xdist scheduler that assigns tests to workers individually, but runs each of the
    `SLOW_GROUPS` in one process. The groups start first, because xdist sorts them by size.
    """

    def _split_scope(self, nodeid: str) -> str:
        if paths := next(filter(nodeid.startswith, SLOW_GROUPS), None):
            return paths[0]
        return nodeid


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> LoadGroupScheduling:
    # A file with many seeds or with real processes would leave the other workers idle.
    expression = config.option.markexpr
    if expression == "not slow" or expression.endswith("not real and not sweep"):
        return OneProcessPerFile(config, log)
    return OneProcessPerGroup(config, log)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    mark_later_seeds(items)
    for item in items:
        if item.get_closest_marker("sweep"):
            item.add_marker(pytest.mark.slow)


def mark_later_seeds(items: list[pytest.Item]) -> None:
    """Mark the cases of a test as `sweep` unless they have one of the test's first seeds."""
    first_seeds: defaultdict[str, list[object]] = defaultdict(list)
    for item in items:
        call = getattr(item, "callspec", None)
        if call is None or "seed" not in call.params:
            continue
        seeds = first_seeds[item.nodeid.partition("[")[0]]
        if call.params["seed"] in seeds:
            continue
        if len(seeds) < SEEDS_QUICK:
            seeds.append(call.params["seed"])
        else:
            item.add_marker(pytest.mark.sweep)
