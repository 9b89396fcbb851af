"""Decodes a list of Kubernetes pods, and matches host names to the pods. This module does no I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Annotated

from msgspec import Meta, Struct, field, json

from cluster.observe.tunnels.options import HostPort, parse_host_port


class _Metadata(Struct, frozen=True):
    name: Annotated[str, Meta(pattern=r"^[a-z0-9][a-z0-9.-]*\Z")]
    uid: str = ""
    deleted_at: str | None = field(name="deletionTimestamp", default=None)


class _Spec(Struct, frozen=True):
    hostname: str = ""
    node_name: str = field(name="nodeName", default="")


class _Ip(Struct, frozen=True):
    ip: str


class _Reason(Struct, frozen=True):
    reason: str = ""


class _ContainerState(Struct, frozen=True):
    waiting: _Reason | None = None


class _Container(Struct, frozen=True):
    state: _ContainerState = _ContainerState()


class _Status(Struct, frozen=True):
    phase: str = "Unknown"
    ips: tuple[_Ip, ...] = field(name="podIPs", default=())
    conditions: tuple[_Reason, ...] = ()
    init_containers: tuple[_Container, ...] = field(name="initContainerStatuses", default=())
    containers: tuple[_Container, ...] = field(name="containerStatuses", default=())


class Pod(Struct, frozen=True):
    """The fields of a pod that the route needs."""

    metadata: _Metadata
    spec: _Spec = _Spec()
    status: _Status = _Status()

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def is_running(self) -> bool:
        return self.status.phase == "Running"

    @property
    def is_terminating(self) -> bool:
        return self.is_running and bool(self.metadata.deleted_at)

    @property
    def is_pending(self) -> bool:
        return self.status.phase == "Pending"

    @property
    def waiting_reason(self) -> str:
        """The reason why the pod hasn't started, such as "ImagePullBackOff", or an empty string."""
        status = self.status
        waits = [each.state.waiting for each in (*status.init_containers, *status.containers)]
        return next(
            (each.reason for each in (*waits, *status.conditions) if each and each.reason), ""
        )

    @property
    def ips(self) -> list[str]:
        return [entry.ip for entry in self.status.ips]

    def has_host(self, host: str, namespace: str) -> bool:
        """Return whether a host is one of the pod's IP addresses or DNS names.

        A DNS name starts with the pod's name, its host name or its IP address with hyphens. The
        name of a service, the namespace, `svc` or `pod`, and the cluster's domain can follow.
        """
        first, *rest = host.lower().rstrip(".").split(".")
        labels = (self.name, self.spec.hostname, *(re.sub("[.:]", "-", ip) for ip in self.ips))
        in_namespace = len(rest) < 2 or re.fullmatch(
            rf"([^.]+\.)?{namespace}(\.(svc|pod)(\..+)?)?", ".".join(rest)
        )
        return host in (self.name, *self.ips) or bool(first and first in labels and in_namespace)

    def host_in_same_format(self, example_host: str, example_pod: Pod) -> str:
        """Return the host of this pod that has the same form as `example_host`, a host of `example_pod`."""
        first, dot, rest = example_host.partition(".")
        if self.ips and example_host in example_pod.ips:
            return self.ips[0]
        if self.ips and first not in (example_pod.name, example_pod.spec.hostname):
            return re.sub("[.:]", "-", self.ips[0]) + dot + rest
        return (self.spec.hostname or self.name) + dot + rest if dot else self.name


class _PodList(Struct):
    items: list[Pod]


def parse_pods(raw: bytes | bytearray) -> list[Pod]:
    """Decode the output of `kubectl get pods --output=json`. Raises ValueError."""
    return json.decode(raw, type=_PodList).items


def find_pod(pods: Iterable[Pod], host: str, namespace: str) -> Pod | None:
    """Return the pod that has this host. A pod that has ended can share the IP address of another."""
    matches = (pod for pod in pods if pod.has_host(host, namespace))
    return max(matches, key=lambda pod: pod.is_running, default=None)


def replace_url_hosts_with_pods(
    url: str, pods: Sequence[Pod], namespace: str, *, allows_credentials: bool, known_host: str = ""
) -> str:
    """Replace the hosts in the URL of an external system with one entry for each pod.

    The first entry is the pattern. Its port, and the name before the `@` of an Erlang node, apply
    to all pods. If its host is a pod, the other hosts get the same form, for the sake of TLS.
    Otherwise, `known_host` gives the form. It is the host by which a node calls itself.
    """
    scheme, _, location = url.partition("://")
    base, separator, query = location.partition("?")
    if allows_credentials:
        login, at, entries = base.rstrip("/").rpartition("@")
        head, prefix, entry = login + at, "", entries.split(",")[0]
    else:
        name, _, entry = base.rstrip("/").split(",")[0].partition("@")
        name, colon, port = name.partition(":")
        head, prefix, entry = "", f"{name}@", entry or colon + port
    pattern = parse_host_port(f"_{entry}" if entry[:1] in ("", ":") else entry)
    if pattern is None:
        return url  # The adapter reports the invalid address.
    hosts = _hosts_of_pods(pods, (pattern.host, known_host), namespace)
    listed = ",".join(f"{prefix}{HostPort(host, pattern.port)}" for host in hosts)
    return f"{scheme}://{head}{listed}{separator}{query}"


def _hosts_of_pods(pods: Sequence[Pod], examples: Iterable[str], namespace: str) -> list[str]:
    """Return a host for each pod, in the form of the first example that identifies a pod."""
    for host in filter(None, examples):
        if example := find_pod(pods, host, namespace):
            return [pod.host_in_same_format(host, example) for pod in pods]
        if any(pod.spec.node_name == host for pod in pods):
            # The certificate of a static pod has its machine's name and address, but not its own name.
            return [pod.ips[0] if pod.ips else pod.name for pod in pods]
    return [pod.name for pod in pods]
