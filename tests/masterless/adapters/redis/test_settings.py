"""Tests of the settings, modules and function libraries that all Redis nodes must have."""

from __future__ import annotations

import pytest

from masterless.adapters.redis.replies import count_denied_commands, parse_module_names
from tests.masterless.adapters.redis.recorded import Recorded

pytestmark = pytest.mark.slow
MASTER = "127.0.0.1:7802"
DIFFERS = [("settings-differ", ("r7802",))]
MISSING = [("extension-missing", ("r7802",))]
each_extension = pytest.mark.parametrize(
    ("field", "present", "absent"),
    [("module", "name=json,ver=1", ""), ("number_of_libraries", "2", "1")],
)


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    return Recorded(monkeypatch, "filled")


def set_everywhere(cluster: Recorded, field: str, value: str) -> None:
    for answers in cluster.answers.values():
        answers.info[field] = value


async def findings(cluster: Recorded) -> list[tuple[str, tuple[str, ...]]]:
    for _ in range(2):
        cluster.at += 4_000_000
        await cluster.look()
    return [(each.subcode, each.nodes) for each in cluster.view.adapter_findings]


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("cluster-node-timeout", DIFFERS),
        ("cluster-require-full-coverage", DIFFERS),
        ("cluster-replica-no-failover", []),
    ],
)
async def test_only_settings_that_must_be_equal_are_compared(cluster, name, expected) -> None:
    for address, answers in cluster.answers.items():
        answers.cluster_settings = {name: "1" if address == MASTER else "2"}
    cluster.answers["127.0.0.1:7806"].cluster_settings = {}
    assert await findings(cluster) == expected


async def test_module_that_one_node_never_had_is_a_notice(cluster) -> None:
    set_everywhere(cluster, "module", "name=json,ver=1")
    del cluster.answers[MASTER].info["module"]
    assert await findings(cluster) == DIFFERS


async def test_built_in_module_of_another_version_is_not_compared(cluster) -> None:
    cluster.answers[MASTER].info |= {"redis_version": "8.0.0", "module": "name=vectorset,ver=1"}
    assert "settings-differ" not in dict(await findings(cluster))


@pytest.mark.parametrize(("version", "is_lost"), [("7.4.0", False), ("8.2.0", True)])
async def test_only_a_downgrade_explains_a_lost_module(cluster, version, is_lost) -> None:
    set_everywhere(cluster, "redis_version", "8.0.0")
    set_everywhere(cluster, "module", "name=vectorset,ver=1")
    await findings(cluster)
    cluster.answers[MASTER].info |= {"redis_version": version, "module": ""}
    assert ("extension-missing" in dict(await findings(cluster))) == is_lost


@each_extension
async def test_lost_extension_has_one_step_for_each_action(cluster, field, present, absent) -> None:
    set_everywhere(cluster, field, present)
    await findings(cluster)
    cluster.answers[MASTER].info[field] = absent
    await findings(cluster)
    (reason,) = (await cluster.look(1)).reasons
    assert len(reason.steps) == 2
    assert reason.next_step == "; ".join(reason.steps)


@each_extension
async def test_lost_extension_is_an_alarm_until_it_returns(cluster, field, present, absent) -> None:
    set_everywhere(cluster, field, present)
    assert await findings(cluster) == []
    cluster.answers[MASTER].info[field] = absent
    assert await findings(cluster) == MISSING
    cluster.answers[MASTER].info[field] = present
    assert await findings(cluster) == []


@each_extension
async def test_extension_that_all_nodes_drop_is_forgotten(cluster, field, present, absent) -> None:
    set_everywhere(cluster, field, present)
    await findings(cluster)
    set_everywhere(cluster, field, absent)
    assert await findings(cluster) == []
    cluster.answers[MASTER].info[field] = present
    assert "extension-missing" not in dict(await findings(cluster))


async def test_another_library_does_not_replace_a_lost_one(cluster) -> None:
    def load(address: str, *names: str) -> None:
        cluster.answers[address].libraries = [*names]
        cluster.answers[address].info["number_of_libraries"] = str(len(names))
        cluster.answers[address].info["cmdstat_function|load"] = f"calls={cluster.at}"

    for address in cluster.answers:
        load(address, "orders")
    assert await findings(cluster) == []
    load(MASTER, "unrelated")
    assert await findings(cluster) == MISSING
    assert "orders" in cluster.view.adapter_findings[0].cause
    load(MASTER, "orders", "unrelated")
    assert await findings(cluster) == []
    load(MASTER, "orders")
    assert await findings(cluster) == []


def test_denied_function_list_is_not_a_denied_client() -> None:
    info = {"errorstat_NOPERM": "count=2", "cmdstat_function|list": "calls=0,rejected_calls=2"}
    assert count_denied_commands(info) == 0


def test_every_module_is_read() -> None:
    text = "# Modules\r\nmodule:name=search,ver=2\r\nmodule:name=bf,ver=1\r\n"
    assert parse_module_names(text) == "bf search"
