"""The fixtures that provide the deployment of a case (`tests.system.procedures.cases`)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.system.procedures.deployment import HOSTS, Deployment
from tests.system.procedures.real import RealDeployment
from tests.system.procedures.simulated import SimulatedDeployment
from tests.system.real.hosts import Hosts


@pytest.fixture
def hosts(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Deployment]:
    """A deployment whose nodes haven't started yet."""
    setup, seed = request.param
    if seed is not None:
        yield SimulatedDeployment(setup, seed)
        return
    with Hosts(len(HOSTS)) as namespaces, namespaces.in_hub():
        deployment = RealDeployment(setup, namespaces, tmp_path)
        try:
            yield deployment
        finally:
            deployment.kill(*deployment.running())


@pytest.fixture
def nodes(hosts: Deployment) -> Deployment:
    """A healthy deployment that has acknowledged some writes."""
    hosts.start(*hosts.names)
    hosts.wait(hosts.names[-1])
    hosts.write()
    return hosts
