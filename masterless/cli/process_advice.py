"""Advice for `kill`, `stop` and `down`, which users expect to be commands. A signal does their work."""

from __future__ import annotations

from typing import TYPE_CHECKING

from masterless.cli.default_address import describe_cluster
from masterless.cli.parser import UsageError

if TYPE_CHECKING:
    from cluster.observe.sources.own_clusters import OwnCluster


def process_command_error(arguments: list[str], prog: str) -> UsageError | None:
    """Return an error with the signal to send, or None for any other command."""
    if arguments[:1] not in (["kill"], ["stop"], ["down"]):
        return None
    from cluster.observe.sources.own_clusters import running_clusters

    command, *words = arguments
    if command == "down" or (command == "stop" and not words):
        return _down_error(prog, command, running_clusters())
    return _kill_error(prog, command, words, running_clusters())


def _down_error(prog: str, command: str, clusters: list[OwnCluster]) -> UsageError:
    message = (
        f"there is no `{command}` command. Press Ctrl-C in the terminal of `up`, or q in the demo. "
        "That also deletes the cluster's data, unless you started it with --data"
    )
    advice: list[str] = []
    for cluster in clusters:
        if cluster.command == "up":
            advice += [
                f"To stop {describe_cluster(cluster)} from here, run:",
                f"kill {cluster.pid}",
            ]
    return UsageError(prog, message, advice)


def _kill_error(
    prog: str, command: str, words: list[str], clusters: list[OwnCluster]
) -> UsageError:
    in_demo, signal_command = "select a node and press k", "kill -9"
    if command == "stop":
        in_demo, signal_command = "type `:stop NODE`", "kill"
    message = (
        f"there is no `{command}` command. In the demo, {in_demo}. Otherwise, run "
        f"`{signal_command}` with the node's process ID, which `up` prints"
    )
    names = [word for word in words if word != "-9"]
    advice: list[str] = []
    for cluster in clusters:
        pids = {str(node.name): node.pid for node in cluster.nodes}
        # Any other word might be the address of another cluster that uses the same names.
        if names and pids.keys() >= set(names):
            advice.append(f"To {command} {', '.join(names)} of {describe_cluster(cluster)}, run:")
            advice.append(" ".join([signal_command, *(str(pids[name]) for name in names)]))
    return UsageError(prog, message, advice)
