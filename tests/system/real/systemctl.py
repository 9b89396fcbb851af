"""A replacement for `systemctl` on test hosts, which don't run systemd.

It supports `enable --now`, `restart`, `stop` and `disable` for one unit in /etc/systemd/system. All
services run as root, and a failed service is not restarted.
"""

from __future__ import annotations

import os
import shlex
import signal
import socket
import subprocess
import sys
from configparser import ConfigParser
from pathlib import Path
from time import sleep


def service(name: str) -> tuple[list[str], dict[str, str]]:
    """Return the command line and the environment variables of a systemd unit."""
    text = Path(f"/etc/systemd/system/{name}.service").read_text("utf-8")
    environment: dict[str, str] = {}
    lines: list[str] = []
    for line in text.replace("\\\n", " ").replace("%H", socket.gethostname()).splitlines():
        if line.startswith("Environment="):
            key, _, value = line.removeprefix("Environment=").partition("=")
            environment[key] = value
        else:
            lines.append(line)
    unit = ConfigParser(interpolation=None)
    unit.read_string("\n".join(lines))
    Path("/var/lib", unit["Service"]["StateDirectory"]).mkdir(exist_ok=True)
    Path("/var/log", unit["Service"]["LogsDirectory"]).mkdir(exist_ok=True)
    return shlex.split(unit["Service"]["ExecStart"]), environment


def start(name: str) -> None:
    command, environment = service(name)
    with Path(f"/var/lib/{name}.log").open("ab") as log:
        node = subprocess.Popen(
            command,
            env={"PATH": os.environ["PATH"], **environment},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    Path(f"/var/lib/{name}.pid").write_text(str(node.pid))


def stop(name: str) -> None:
    process = Path("/proc", Path(f"/var/lib/{name}.pid").read_text())
    if "masterless" not in running(process):
        return
    os.kill(int(process.name), signal.SIGTERM)
    while running(process):
        sleep(0.05)


def running(process: Path) -> str:
    """Return a process's command line, which is empty after it exits, even as a zombie."""
    try:
        return (process / "cmdline").read_text()
    except OSError:
        return ""


match sys.argv[1:]:
    case ["enable", "--now", name]:
        start(name)
    case ["restart", name]:
        stop(name)
        start(name)
    case ["disable", name]:
        Path(f"/etc/systemd/system/{name}.service").unlink()
    case _:
        sys.exit(f"systemctl is not played with {sys.argv[1:]}")
