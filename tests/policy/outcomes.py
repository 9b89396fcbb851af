"""A pytest plugin with CI's rules for outcomes: which tests may be skipped, and which are rerun.

A skipped test fails, unless it is in `ALLOWED_SKIPS`. The stages `oldest` and `newest` may also skip
`real` tests, because other stages run them. If a new test needs a program, add it to `.ci/install`.

Only a `SetupError` is rerun, and only once. Raise it if a server, a browser or a download fails, for
example because a port is taken. A failed assertion or a timeout is never rerun, so poll for a result
instead of assuming that the machine is fast.
"""

from __future__ import annotations

import socket
from collections.abc import Generator

import pytest

from tests.support.setup_errors import SetupError

ALLOWED_SKIPS = (
    # Many containers have no IPv6 address, and CI can't install one.
    "tests/system/real/test_addresses.py::test_cluster_runs_on_ipv6",
    "tests/masterless/adapters/erlang/test_connecting.py::test_node_with_an_ipv6_name_is_read",
    "tests/tui/web/test_served.py::test_printed_ipv6_address_serves_the_page",
    # These need a kernel with Btrfs, and a loop device.
    "tests/cluster/runtime/storage/test_lock_file.py::test_store_reads_on_a_full_btrfs",
    "tests/cluster/runtime/storage/test_lock_file.py::test_start_keeps_the_lock_of_a_running_backup",
)
"""The tests that may be skipped in CI, without their parameters."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--allow-skips",
        choices=("all", "real", "listed"),
        default="all",
        help="Tests that may be skipped without failing: all, those in ALLOWED_SKIPS (listed), or "
        "also those marked `real`, for a run without servers (default: all)",
    )


def pytest_sessionstart(session: pytest.Session) -> None:
    """Disable Nagle's algorithm on the connection over which a pytest-xdist worker counts its reruns.
    Otherwise, every test waits 40 ms for a delayed acknowledgement.
    """
    if connection := getattr(session.config.failures_db, "sock", None):
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Restrict `--reruns` to set-up errors. The mark goes first, so it overrides a test's own."""
    rule = pytest.mark.flaky(reruns=config.option.reruns or 0, only_rerun=[SetupError])
    for item in items:
        item.add_marker(rule, append=False)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.skipped and not _may_skip(item):
        _fail(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """Apply the rule to whole files, which `pytest.importorskip` can skip."""
    report = yield
    if report.skipped and not _may_skip(collector):
        _fail(report)
    return report


def _may_skip(node: pytest.Item | pytest.Collector) -> bool:
    allowed = node.config.option.allow_skips
    if allowed == "all" or node.nodeid.partition("[")[0] in ALLOWED_SKIPS:
        return True
    # CI's other stages run these tests with the servers, and fail if they are skipped there.
    return allowed == "real" and node.get_closest_marker("real") is not None


def _fail(report: pytest.TestReport | pytest.CollectReport) -> None:
    if hasattr(report, "wasxfail"):
        reason = f"Expected to fail: {report.wasxfail}"
        del report.wasxfail  # pytest doesn't count a failure that has this attribute.
    else:
        _, _, reason = report.longrepr
    report.outcome = "failed"
    report.longrepr = (
        f"{reason}\nThis run doesn't allow the skip. Install what the test needs in .ci/install, "
        "and mark the test `real`."
    )
