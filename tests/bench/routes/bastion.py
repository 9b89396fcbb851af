"""A simulated laptop that can't reach the cluster's nodes, and a bastion host with a real `sshd`
that can reach them.

The laptop is a network namespace whose only neighbour is the bastion. The rig's mount namespace gets
its own accounts, home directory and /etc/ssh, so `ssh` never sees the files of the real user.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any, Final

from tests.bench.drills.rig import ROOT, WORK, Command, Rig, until

BASTION: Final = "192.168.9.1"
SSH_PORT: Final = 2222
HOME: Final = WORK / "home"
PROGRAMS: Final = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "masterless-ci"
"""The directory into which .ci/install unpacks the programs that it doesn't install."""
SSHD: Final = shutil.which("sshd", path=f"{PROGRAMS}/sshd/usr/sbin:/usr/sbin")
_SERVER: Final = """\
ListenAddress {address}
HostKey {home}/host_key
AuthorizedKeysFile {home}/.ssh/id_ed25519.pub
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
"""
_CLIENT: Final = f"""\
Host bastion
    HostName {BASTION}
Host inner
    HostName 10.0.0.1
    ProxyJump bastion
Host *
    User tester
    Port {SSH_PORT}
    HostKeyAlias bastion
"""


def is_installed() -> bool:
    return bool(SSHD and shutil.which("ssh") and shutil.which("ssh-keygen"))


class Laptop:
    """The network namespace in which masterless runs. It can reach only the bastion host."""

    def __init__(self, rig: Rig) -> None:
        self.rig = rig
        (HOME / ".ssh").mkdir(parents=True, mode=0o700)
        accounts = (f"{name}:x:{n}:{n}::{HOME}:/bin/false\n" for name, n in (("root", 0), ("tester", 1000)))  # fmt: skip
        (WORK / "passwd").write_text("".join(accounts))
        (WORK / "laptop-hosts").write_text("127.0.0.1 localhost\n")
        script = (
            f"mount --bind {WORK}/passwd /etc/passwd",
            "[ ! -d /etc/ssh ] || mount -t tmpfs ssh /etc/ssh",
            "ip netns add laptop",
            "ip link add name uplink type veth peer name eth0 netns laptop",
            f"ip address add {BASTION}/24 dev uplink",
            "ip link set uplink up",
            "ip -n laptop address add 192.168.9.2/24 dev eth0",
            "ip -n laptop link set eth0 up",
            "ip -n laptop link set lo up",
        )
        rig.run(["sh", "-ec", "\n".join(script)])
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(HOME), "LANG": "C.UTF-8"}
        self.environment["TMPDIR"] = str(WORK)  # A killed command leaves its socket there.

    def command(self, *words: str | Path) -> Command:
        """Wrap a command so that it runs in the client's network namespace, where the nodes' host
        names don't resolve.
        """
        script = f'mount --bind {WORK}/laptop-hosts /etc/hosts && exec "$@"'
        return ["nsenter", "--net=/run/netns/laptop", "unshare", "-m", "sh", "-c", script, "sh", *words]  # fmt: skip

    def start(self, *arguments: str, direct: bool = False) -> subprocess.Popen[str]:
        """Start masterless in the client's network namespace. If `direct` is true, start it on the
        bastion host instead.
        """
        words = (sys.executable, ROOT / "masterless/__main__.py", *arguments)
        return subprocess.Popen(
            words if direct else self.command(*words),
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def run(self, *arguments: str, direct: bool = False) -> tuple[int, str, str]:
        """Run masterless, and return its exit status, standard output and standard error."""
        with self.start(*arguments, direct=direct) as process:
            try:
                output, errors = process.communicate(timeout=120)
            finally:
                process.kill()
        assert "Traceback" not in errors, errors
        return process.returncode, output, errors

    def status(self, *arguments: str, direct: bool = False) -> dict[str, Any]:
        """Run `status --json`, and return its parsed output with the exit status added under the
        key "exit".
        """
        code, output, errors = self.run("status", "--json", *arguments, direct=direct)
        assert output, errors
        return json.loads(output) | {"exit": code}

    def cut_link(self) -> None:
        """Silently drop all packets between the laptop and the bastion."""
        chains = "".join(
            f"chain {hook} {{\ntype filter hook {hook} priority 0\n{side}ifname uplink drop\n}}\n"
            for hook, side in (("input", "i"), ("output", "o"))
        )
        self.rig.run(["nft", "-f", "-"], stdin=f"table ip uplink {{\n{chains}}}\n")

    def restore_link(self) -> None:
        self.rig.run(["nft", "delete", "table", "ip", "uplink"])


class Sshd:
    """The SSH server. The laptop reaches it directly under the host name `bastion`, and under the
    name `inner` with `bastion` as a jump host.
    """

    def __init__(self, rig: Rig) -> None:
        for key in (HOME / "host_key", HOME / ".ssh/id_ed25519"):
            rig.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key])
        (HOME / ".ssh/known_hosts").write_text(f"bastion {(HOME / 'host_key.pub').read_text()}")
        (HOME / ".ssh/config").write_text(_CLIENT)
        self._process: subprocess.Popen[bytes] | None = None
        self.start()

    def start(self, *settings: str) -> None:
        """Start or restart the server, with further lines of configuration."""
        self.stop()
        assert SSHD is not None
        # Since OpenSSH 9.8, sshd needs separate helper programs.
        helpers = Path(SSHD).parents[1] / "lib/openssh"
        paths = [
            f"Sshd{part.title()}Path {helpers}/sshd-{part}"
            for part in ("session", "auth")
            if (helpers / f"sshd-{part}").exists()
        ]
        text = _SERVER.format(address=f"0.0.0.0:{SSH_PORT}", home=HOME) + "\n".join(
            (*paths, *settings)
        )
        (HOME / "sshd_config").write_text(text + "\n")
        # Run sshd as a normal user, because as root it would switch to accounts that don't exist
        # here. The PID namespace kills all sessions when sshd exits.
        account = ("--map-user=1000", "--map-group=1000", "--pid", "--kill-child")
        with (WORK / "sshd.log").open("ab") as log:
            self._process = subprocess.Popen(
                ["unshare", *account, SSHD, "-D", "-e", "-f", HOME / "sshd_config"], stderr=log
            )
        until(lambda: socket.create_connection((BASTION, SSH_PORT), 2).close() or True, "sshd", 30)

    def stop(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None


def laptop_processes(*names: str) -> list[list[str]]:
    """Return the command line of each process in the client's network namespace that mentions one
    of these programs.
    """
    laptop, found = os.stat("/run/netns/laptop").st_ino, []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            words = (process / "cmdline").read_text().split("\0")
            if (process / "ns/net").stat().st_ino == laptop:
                found += [words] if any(Path(word).name in names for word in words) else []
        except OSError:  # The process has exited.
            continue
    return found


def codes(document: dict[str, Any]) -> tuple[int, list[str]]:
    """Return the exit status and the reason codes of a result of `Laptop.status`."""
    return document["exit"], sorted(f"{r['word']}/{r['subcode']}" for r in document["reasons"])
