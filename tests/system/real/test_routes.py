"""Runs the tunnel tests in tests/bench/routes, in network namespaces that can't reach the cluster's
nodes directly.
"""

from __future__ import annotations

import sys

import pytest

from tests.bench.drills.rig import (
    EXIT_NO_CLUSTER,
    MISSING,
    ROOT,
    Command,
    is_supported,
    run_isolated,
)
from tests.bench.routes import bastion, kubernetes
from tests.bench.routes.systems import Erlang, RedisMasters, system_named
from tests.support.setup_errors import SetupError

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.timed]


def require(*installed: bool) -> None:
    if not is_supported():
        pytest.skip(MISSING)
    if not all(installed):
        pytest.skip("a server is missing; .ci/install installs it")


def run(command: Command) -> int:
    status = run_isolated(command)
    if status == EXIT_NO_CLUSTER:
        raise SetupError("the servers in the namespace did not start; see the output")
    return status


def run_cases(file: str) -> int:
    # The TCP relays leave threads and sockets open until exit, so disable the warnings about them.
    command = [sys.executable, "-m", "pytest", "-p", "no:unraisableexception", "--tb=short"]
    return run([*command, ROOT / "tests/bench/routes" / file])


def test_routes_through_a_real_sshd() -> None:
    require(bastion.is_installed(), RedisMasters.is_installed())
    assert run_cases("ssh_cases.py") == 0


def test_route_through_a_real_kubernetes_api_server() -> None:
    require(kubernetes.is_installed(), RedisMasters.is_installed(), Erlang.is_installed())
    assert run_cases("kubernetes_cases.py") == 0


@pytest.mark.parametrize(
    ("system", "states"),
    [pytest.param("etcd", "slow-link,kill", marks=pytest.mark.sweep), ("masterless", "kill")],
)
def test_fault_has_the_same_codes_through_ssh(system: str, states: str) -> None:
    require(bastion.is_installed(), system_named(system).is_installed())
    command = [sys.executable, "-m", "tests.bench.routes.compare", "--inside", f"--states={states}"]
    assert run([*command, system]) == 0
