"""Checks the URLs at which etcd members connect to each other."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from cluster.observe.polling.poller import Endpoint
from cluster.values.observer.findings import Finding
from masterless.adapters.etcd.client import EtcdMember
from masterless.adapters.etcd.health.poll_result import PollResult
from masterless.adapters.moved import MovedMember, describe_moves, reached_ip


def check_moved_members(
    poll: PollResult, endpoints: Sequence[Endpoint[EtcdMember]]
) -> Iterator[Finding]:
    """Report members that no peer can connect to, and whose peer URL has another IP address."""
    moved: dict[int, MovedMember] = {}
    for endpoint in endpoints:
        member = endpoint.reply
        if member is None or endpoint.error is not None or member.id not in poll.answers:
            continue
        links = {poll.is_connected(other, member.id) for other in poll.answers.keys() - {member.id}}
        hosts = [urlsplit(url).hostname or "" for url in poll.listed[member.id].peers]
        if links != {False} or not hosts:
            continue
        ip = reached_ip(endpoint, hosts[0])
        if ip is not None and ip not in hosts:
            moved[member.id] = MovedMember(poll.names[member.id], hosts[0], ip)
    if not moved:
        return
    step = "restore the old address, because a peer URL can't be changed without a quorum"
    if poll.leader:
        commands = (f"`{poll.etcdctl} member update {id_:x} --peer-urls=URL`" for id_ in moved)
        step = f"run {' and '.join(sorted(commands))}"
    yield Finding(
        "address-differs",
        describe_moves(sorted(moved.values())),
        nodes=tuple(poll.names_of(moved)),
        alarm=False,
        next_step=f"if the address has changed, {step}",
    )
