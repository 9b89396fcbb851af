"""Checks that each fault gives the same reason codes directly and through SSH.

    python -m tests.bench.routes.compare [SYSTEM ...]

Each system is checked while it is healthy, and then while one node is paused, partitioned or
killed. The healthy cluster is also checked over a link with a round-trip time of 80 ms. If only one
node is reachable through port forwarding, `status` must suggest `--via`. Exits with status 1 if any
results differ.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
from collections.abc import Sequence
from time import sleep
from typing import Final

from tests.bench.drills.faults import Fault
from tests.bench.drills.rig import (
    EXIT_NO_CLUSTER,
    MISSING,
    Rig,
    RigError,
    is_supported,
    run_isolated,
    until,
)
from tests.bench.drills.rounds import create_cluster
from tests.bench.drills.system import System
from tests.bench.routes import bastion
from tests.bench.routes.bastion import Laptop, Sshd, codes
from tests.bench.routes.slow_link import SLOW_ROUTE, start_slow_link
from tests.bench.routes.systems import SYSTEMS, Erlang, system_named
from tests.bench.routes.watching import watching

STATES: Final = ("healthy", "slow-link", "one-port", "pause", "split", "kill")
ATTEMPTS: Final = 6


def compare(system: System, laptop: Laptop, state: str) -> bool:
    """Return whether `status` gives the same result through SSH as over a direct connection.

    The comparison is repeated until the direct results before and after the SSH run are equal.
    """
    # Pass the addresses of all Erlang nodes. Erlang has no persistent member list, so `status`
    # could otherwise mistake a failed node for one that has left.
    listed = system.rig.nodes if isinstance(system, Erlang) else system.rig.nodes[:1]
    arguments = (system.address(listed), *system.status_options)
    route = SLOW_ROUTE if state == "slow-link" else "ssh://bastion"
    after = laptop.status(*arguments, direct=True)
    for _ in range(ATTEMPTS):
        before, routed = after, laptop.status(*arguments, "--via", route)
        after = laptop.status(*arguments, direct=True)
        if codes(before) == codes(after):
            results = [(codes(each), each.get("verified")) for each in (after, routed)]
            is_same = results[0] == results[1]
            print(f"{state}: {'same' if is_same else 'DIFFERENT'}: {results[0]}", flush=True)
            if not is_same:
                print(f"  direct: {after['verdict']}\n  routed: {results[1]}: {routed['verdict']}")
            return is_same
    print(f"{state}: VOID: the direct result kept changing", flush=True)
    return False


def suggests_route(system: System, laptop: Laptop, state: str) -> bool:
    """Return whether `status` recommends the `--via` tunnel option when only one node is reachable,
    through forwarded ports.
    """
    host = system.rig.host(1)
    address = re.sub(rf"{host}|(?<=@)n1\b", "127.0.0.1", system.address([1]))
    ports = set(re.findall(r":(\d+) ", system.rig.run(["ss", "-Hltn"], on=1)))
    forwards = [f"-L{port}:{host}:{port}" for port in ports]
    with watching(subprocess.Popen(laptop.command("ssh", "-qN", *forwards, "bastion"))):
        listeners = laptop.command("ss", "-4Hltn")
        until(lambda: len(system.rig.run(listeners).splitlines()) == len(ports), "the forwards")
        document = laptop.status(address, *system.status_options)
    # Serf needs no tunnel. Its agents don't advertise their RPC addresses, so `status` contacts
    # only the agents on its command line.
    is_right = document["exit"] == 0 and ("--via" in document["verdict"] or "serf" in address)
    print(f"{state}: {'right' if is_right else 'WRONG'}: {document['verdict']}", flush=True)
    return is_right


def run(name: str, states: Sequence[str]) -> bool:
    kind = system_named(name)
    rig = Rig(kind.node_count, kind.disk_mb)
    system, laptop = kind(rig, None), Laptop(rig)
    laptop.environment |= system.status_environment
    try:
        Sshd(rig)
        start_slow_link()
        create_cluster(system)
    except (RigError, OSError) as error:
        print(f"Cannot start the servers: {error}", file=sys.stderr)
        sys.exit(EXIT_NO_CLUSTER)
    print(system.version(), flush=True)
    assert laptop.status(system.address(rig.nodes), *system.status_options)["exit"] == 3
    results, victim = [], rig.nodes[2]
    for state in states:
        if state in ("healthy", "slow-link", "one-port"):
            results.append(
                (suggests_route if state == "one-port" else compare)(system, laptop, state)
            )
            continue
        faults = [Fault(state, (victim,))]
        if state == "split":
            rig.block([victim], [node for node in rig.nodes if node != victim])
        else:
            (rig.kill if state == "kill" else rig.pause)(victim)
        sleep(system.detection_s)
        system.await_detection(faults)
        results.append(compare(system, laptop, state))
        if state != states[-1]:
            rig.unblock()
            if state == "pause":
                rig.resume(victim)
            system.repair(faults)
            until(system.is_whole, "the cluster to recover", system.recovery_s)
    return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.routes.compare", description=__doc__)  # fmt: skip
    parser.add_argument("systems", nargs="*", default=SYSTEMS, metavar="SYSTEM", help=f"{', '.join(SYSTEMS)} (default: all)")  # fmt: skip
    parser.add_argument("--states", default=",".join(STATES), help="States (default: %(default)s)")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.inside:
        return 0 if run(args.systems[0], args.states.split(",")) else 1
    if not is_supported() or not bastion.is_installed():
        parser.error(f"{MISSING}, and OpenSSH's client and server")
    command = [sys.executable, "-m", "tests.bench.routes.compare", "--inside", "--states", args.states]  # fmt: skip
    statuses = [run_isolated([*command, name]) for name in args.systems]
    return 1 if any(statuses) else 0


if __name__ == "__main__":
    sys.exit(main())
