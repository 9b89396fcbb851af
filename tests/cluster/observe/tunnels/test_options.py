"""Tests of parsing the tunnel options `--via` and `--map`, and of matching host names to pods."""

from __future__ import annotations

import json

import pytest

from cluster.observe.tunnels.findings import suggest_tunnel_options
from cluster.observe.tunnels.options import (
    HostPort,
    PodSelection,
    SocksProxy,
    SshServer,
    parse_route,
    parse_tunnel_url,
)
from cluster.observe.tunnels.pods import find_pod, parse_pods, replace_url_hosts_with_pods


def pod(name: str, ip: str) -> dict[str, object]:
    return {"metadata": {"name": name}, "status": {"phase": "Running", "podIPs": [{"ip": ip}]}}


PODS = parse_pods(
    json.dumps({"items": [pod("db-0", "10.1.0.4"), pod("db-1", "10.1.0.5")]}).encode()
)


@pytest.mark.parametrize(
    ("text", "route"),
    [
        ("ssh://bastion", SshServer(HostPort("bastion"), None)),
        ("ssh://me@corp.example@[::1]:2222/", SshServer(HostPort("::1", 2222), "me@corp.example")),
        ("socks5://127.0.0.1:1080", SocksProxy(HostPort("127.0.0.1", 1080))),
        ("k8s://prod?selector=app=shop", PodSelection(None, "prod", "app=shop")),
        ("k8s://arn:aws:eks:cluster/a/prod?selector=x.io/t in (a,b)", PodSelection("arn:aws:eks:cluster/a", "prod", "x.io/t in (a,b)")),
    ],
)  # fmt: skip
def test_route_is_parsed(text: str, route: object) -> None:
    assert parse_tunnel_url(text) == route


@pytest.mark.parametrize(
    "text",
    [
        "", "bastion", "ssh://", "ssh://-v", "ssh://-v@host", "ssh://a b", "ssh://a;b", "ssh://host\n",
        "ssh://me:secret@host", "ssh://host:0", "ssh://host:65536", "socks5://host",
        "socks5://me:secret@host:1", "k8s://prod", "k8s://prod?selector=", "k8s://-A?selector=a",
        "k8s://--help/prod?selector=a", "k8s://prod?selector=--help", "k8s://prod?selector=a%00",
    ],
)  # fmt: skip
def test_invalid_route_is_rejected_without_repeating_it(text: str) -> None:
    with pytest.raises(ValueError, match="invalid route") as raised:
        parse_tunnel_url(text)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("maps", [["a"], ["a="], ["=b"], ["1=2"], ["a:0=b"], ["a=b", "A=c"]])
def test_invalid_mapping_is_rejected(maps: list[str]) -> None:
    with pytest.raises(ValueError, match="mapp"):
        parse_route(None, maps)


@pytest.mark.parametrize(
    ("host", "name"),
    [
        ("10.1.0.5", "db-1"), ("db-1", "db-1"), ("db-1.db", "db-1"), ("db-1.db.prod", "db-1"),
        ("db-1.db.prod.svc.cluster.local.", "db-1"), ("10-1-0-4.prod.pod.cluster.local", "db-0"),
        ("db-1.db.test.svc.cluster.local", None), ("db-1.example.com", None), ("db", None), ("", None),
    ],
)  # fmt: skip
def test_host_is_matched_to_a_pod_of_the_namespace(host: str, name: str | None) -> None:
    found = find_pod(PODS, host, "prod")
    assert (found and found.name) == name


def test_pod_name_that_looks_like_an_option_is_rejected() -> None:
    with pytest.raises(ValueError, match="name"):
        parse_pods(json.dumps({"items": [pod("--help", "10.1.0.4")]}).encode())


@pytest.mark.parametrize(
    ("url", "listed"),
    [
        ("redis://", "redis://db-0,db-1"),
        ("redis://u:p@:7000", "redis://u:p@db-0:7000,db-1:7000"),
        ("redis://10.1.0.5", "redis://10.1.0.4,10.1.0.5"),
        ("etcds://db-1.db.prod.svc:1?cacert=a", "etcds://db-0.db.prod.svc:1,db-1.db.prod.svc:1?cacert=a"),
        ("erlang://shop", "erlang://shop@db-0,shop@db-1"),
        ("erlang://shop@service:9100", "erlang://shop@db-0:9100,shop@db-1:9100"),
    ],
)  # fmt: skip
def test_url_lists_every_pod(url: str, listed: str) -> None:
    assert (
        replace_url_hosts_with_pods(
            url, PODS, "prod", allows_credentials=not url.startswith("erlang")
        )
        == listed
    )


def test_advice_fits_the_announced_address() -> None:
    assert "--map 10.0.0.5:6379=127.0.0.1:" in suggest_tunnel_options(["10.0.0.5:6379"])
    assert "k8s://prod?" in suggest_tunnel_options(["db-1.db.prod.svc.cluster.local"])
