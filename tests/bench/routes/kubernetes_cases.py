"""Test cases that use the real `kubectl` and Kubernetes API server. tests/system/real/test_routes.py runs
them in isolated namespaces.
"""

from __future__ import annotations

from collections.abc import Iterator
from time import monotonic

import pytest

from tests.bench.drills.rig import Rig, until
from tests.bench.routes.bastion import Laptop, codes, laptop_processes
from tests.bench.routes.kubernetes import Kubernetes
from tests.bench.routes.systems import Erlang, Masterless, RedisMasters
from tests.bench.routes.watching import watching

FINE = '"fine":true'


@pytest.fixture(scope="module")
def laptop() -> Laptop:
    return Laptop(Rig(4, 64))


@pytest.fixture(scope="module")
def cluster(laptop: Laptop) -> Iterator[Kubernetes]:
    server = Kubernetes(laptop.rig, laptop)
    yield server
    server.stop()


@pytest.fixture(autouse=True)
def no_process_survives(cluster: Kubernetes) -> Iterator[None]:
    yield
    cluster.rig.reset()
    until(lambda: not laptop_processes("kubectl"), "every kubectl to exit", 10)


def via(app: str) -> tuple[str, str]:
    return "--via", f"k8s://prod?selector=app={app}"


def test_unusable_route_has_its_own_code(laptop: Laptop) -> None:
    for route, reason in (
        ("k8s://default?selector=app=a", "forbidden"),
        ("k8s://other/prod?selector=app=a", "other"),
        ("k8s://lab/one/prod?selector=app=a", "no running pod"),
    ):
        document = laptop.status("redis://", "--via", route)
        assert codes(document) == (3, ["route-failed/"])
        assert reason in document["verdict"]


def test_erlang_pods_are_the_expected_members(laptop: Laptop, cluster: Kubernetes) -> None:
    erlang = Erlang(laptop.rig, None)
    erlang.lonely = (3, 4)
    for node in (1, 2, 3):
        erlang.start(node)
    for node in (1, 2):
        cluster.add_pod(f"shop-{node}", node, "shop")
    until(lambda: (laptop.rig.home(1) / "peers").read_text() == "1", "the nodes to connect")
    arguments = ("erlang://shop", *erlang.status_options, *via("shop"))
    document = laptop.status(*arguments)
    assert codes(document) == (0, []), document["verdict"]
    assert [node["name"] for node in document["nodes"]] == [erlang.name(1), erlang.name(2)]
    misspelled = laptop.status("erlang://shpo@n1", *erlang.status_options, direct=True)
    assert "epmd has shop@n1" in misspelled["verdict"]
    cluster.add_pod("shop-3", 3, "shop")
    document = laptop.status(*arguments)
    assert document["exit"] == 1
    assert erlang.name(3) in document["verdict"]


def test_erlang_pod_with_a_new_address_is_followed(laptop: Laptop, cluster: Kubernetes) -> None:
    erlang = Erlang(laptop.rig, None)
    for node in (1, 2):
        erlang.start(node)
        cluster.add_pod(f"cart-{node}", node, "cart")
    until(lambda: (laptop.rig.home(1) / "peers").read_text() == "1", "the nodes to connect")
    arguments = ("erlang://shop", *erlang.status_options, *via("cart"), "--watch", "--json")
    with watching(laptop.start("status", *arguments)) as output:
        output.wait_for(FINE)
        laptop.rig.kill(2)
        cluster.delete_pod("cart-2")
        output.wait_for('"fine":false')
        erlang.start(3)
        cluster.add_pod("cart-2", 3, "cart")
        output.wait_for(FINE, erlang.name(3))
        laptop.rig.kill(3)  # As in a Deployment, the replacement pod will have a different name.
        cluster.delete_pod("cart-2")
        output.wait_for('"fine":false')
        erlang.start(4)
        cluster.add_pod("cart-x", 4, "cart")
        output.wait_for(FINE, erlang.name(4))


def test_redis_pods_are_followed(laptop: Laptop, cluster: Kubernetes) -> None:
    rig, redis = laptop.rig, RedisMasters(laptop.rig, None)
    redis.joined = 3
    redis.create()
    until(redis.is_whole, "the cluster")
    for node in (1, 2, 3):
        cluster.add_pod(f"redis-{node}", node, "redis")
    with watching(laptop.start("status", "redis://", *via("redis"), "--watch", "--json")) as output:
        assert len(output.wait_for(FINE)) == 1
        listeners = rig.run(laptop.command("ss", "-Hltn")).splitlines()
        assert {line.split()[3].rpartition(":")[0] for line in listeners} == {"127.0.0.1"}
        rig.kill(3)
        output.wait_for("member-away")
        until(lambda: "fail " in rig.run(["redis-cli", "-h", "n1", "cluster", "nodes"]), "the failure")  # fmt: skip
        direct = laptop.status(redis.address((1, 2, 3)), direct=True)
        assert codes(laptop.status("redis://", *via("redis"))) == codes(direct)
        cluster.delete_pod("redis-3")
        redis.start(3)
        cluster.add_pod("redis-replacement", 3, "redis")
        output.wait_for(FINE)
        laptop.cut_link()
        lines = output.wait_for("route-failed")
        laptop.restore_link()
        returned_at = monotonic()
        lines += output.wait_for(FINE)
        print(f"kubernetes: recovered after {monotonic() - returned_at:.1f} s")
        assert not [line for line in lines if "member-away" in line]
        cluster.add_pod("redis-stray", 4, "redis")
        output.wait_for('"fine":false', "redis-stray")


def test_masterless_pod_outside_the_cluster_is_reported(
    laptop: Laptop, cluster: Kubernetes
) -> None:
    own = Masterless(laptop.rig, None)
    for node in (1, 2):
        own.start(node)
        cluster.add_pod(f"own-{node}", node, "own")
    until(lambda: laptop.status("7500", *via("own"))["agree"], "two nodes")
    cluster.add_pod("own-3", 3, "own")
    document = laptop.status("7500", *via("own"))
    assert "member-away/pod-not-member" in codes(document)[1]
    assert "own-3" in document["verdict"]
