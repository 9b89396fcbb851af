"""Reads how many atoms, processes and ports a node uses, and reports those near their limit.

The limits are fixed when the node starts. A full atom table crashes the node, and the other limits
make `spawn` or the opening of sockets and files fail.

A node at its limit can reject new connections, and then logs `system_limit`. It usually needs a
restart, because atoms are never freed, and a remote call needs a free process.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.readers.stopped_applications import proplist_items
from masterless.adapters.erlang.replies import NodeStates, as_integer, as_list
from masterless.adapters.erlang.rpc.calls import CallResult, system_info_call
from masterless.adapters.erlang.runtime_state import Resource, ResourceUse

NEAR_LIMIT_PERCENT: Final = 90
ATOM_RESERVE: Final = 5_000
"""Number of free atoms below which the inspector reads only connections, limits and locks. Other
calls can make the node load modules, whose atoms could fill the table.
"""
_COUNTED: Final[tuple[tuple[Resource, str], ...]] = (
    ("atoms", "atom"),
    ("processes", "process"),
    ("ports", "port"),
)
USAGE_CALLS: Final = tuple(
    system_info_call(f"{prefix}_{item}") for _, prefix in _COUNTED for item in ("count", "limit")
)
FILE_LIMIT_CALL: Final = system_info_call("check_io")


class _ResourceLimit(NamedTuple):
    noun: str
    consequence: str
    steps: tuple[str, ...]


_LIMITS: Final[dict[Resource, _ResourceLimit]] = {
    "atoms": _ResourceLimit(
        "atoms",
        "the node crashes at the limit",
        (
            "stop the code that creates atoms",
            "alternatively, raise +t",
            "in either case, restart the node",
        ),
    ),
    "processes": _ResourceLimit(
        "processes",
        "no process can start at the limit",
        ("stop leaked processes", "alternatively, restart the node with a higher +P"),
    ),
    "ports": _ResourceLimit(
        "ports",
        "no socket can be opened at the limit",
        ("close leaked sockets", "alternatively, restart the node with a higher +Q"),
    ),
    "files": _ResourceLimit(
        "file descriptors",
        "no socket or file can be opened at the limit",
        (
            "close leaked sockets",
            "alternatively, restart the node with a higher limit of open files",
        ),
    ),
}


def parse_file_limit(response: CallResult) -> int:
    """Parse the node's open file limit from the response to `FILE_LIMIT_CALL`.

    Return 0 if the response doesn't contain the limit.
    """
    settings = (entry for poll_set in as_list(response) for entry in proplist_items(poll_set))
    return max((as_integer(value) for key, value in settings if key == "max_fds"), default=0)


def parse_usage(responses: Sequence[CallResult], file_limit: int = 0) -> tuple[ResourceUse, ...]:
    """Parse the responses to `USAGE_CALLS`. Return an empty tuple if any response is missing.

    Each socket needs both an Erlang port and a file descriptor, so the lower of the port limit and
    `file_limit` applies.
    """
    numbers = [as_integer(response, -1) for response in responses]
    if min(numbers) < 0:
        return ()
    atoms, processes, ports = (
        ResourceUse(resource, *numbers[2 * index : 2 * index + 2])
        for index, (resource, _) in enumerate(_COUNTED)
    )
    if 0 < file_limit < ports.limit:
        ports = ResourceUse("files", ports.used, file_limit)
    return atoms, processes, ports


def is_low_on_atoms(usage: Sequence[ResourceUse]) -> bool:
    """Return whether fewer than `ATOM_RESERVE` atoms are free."""
    return any(use.resource == "atoms" and use.limit - use.used < ATOM_RESERVE for use in usage)


def find_resources_near_limit(states: NodeStates) -> Iterator[Finding]:
    """Yield a finding for each nearly exhausted resource on each node.

    The findings are sorted by the percentage in use, highest first.
    """
    near = [
        (100 * use.used // use.limit, name, use)
        for name, state in sorted(states.items())
        for use in state.usage
        if use.limit and 100 * use.used >= NEAR_LIMIT_PERCENT * use.limit
    ]
    for percent, name, use in sorted(near, key=lambda entry: -entry[0]):
        limit = _LIMITS[use.resource]
        count = f"{use.used:,} of {use.limit:,} are in use"
        yield Finding(
            "space-short",
            f"{name} has used {percent}% of its {limit.noun}",
            f"{count}, and {limit.consequence}",
            (name,),
            short_cause=count,
            subcode=f"{use.resource}-near-limit",
        ).with_steps(limit.steps)


DIAGNOSES: Final = (
    Diagnosis(
        "space-short",
        ("atoms-near-limit", "processes-near-limit", "ports-near-limit", "files-near-limit"),
        "affected",
        "A node has nearly exhausted this resource.",
    ),
)
