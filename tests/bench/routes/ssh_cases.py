"""Test cases that use a real `sshd`. tests/system/real/test_routes.py runs them in isolated namespaces."""

from __future__ import annotations

import os
import pty
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from time import monotonic

import pytest

from tests.bench.drills.rig import ROOT, Rig, until
from tests.bench.drills.rounds import create_cluster
from tests.bench.routes.bastion import HOME, Laptop, Sshd, codes, laptop_processes
from tests.bench.routes.systems import RedisMasters
from tests.bench.routes.watching import watching
from tests.support.terminal_screen import Screen

REDIS = "redis://n1:6379"
"""A Redis URL whose host name resolves only on the SSH bastion host."""
HEALTHY = (0, [])
ROUTE_FAILED = (3, ["route-failed/"])
FINE = ('"fine":true',)


@pytest.fixture(scope="module")
def laptop() -> Iterator[Laptop]:
    rig = Rig(3, 64)
    create_cluster(RedisMasters(rig, None))
    yield Laptop(rig)
    rig.reset()


@pytest.fixture(scope="module")
def sshd(laptop: Laptop) -> Iterator[Sshd]:
    server = Sshd(laptop.rig)
    yield server
    server.stop()


@pytest.fixture(autouse=True)
def no_process_survives(sshd: Sshd) -> Iterator[None]:
    yield
    until(lambda: not laptop_processes("ssh"), "every ssh to exit", 10)


def test_stored_route_and_python_api_read_every_node(laptop: Laptop) -> None:
    configuration = HOME / ".config/masterless/config.toml"
    configuration.parent.mkdir(parents=True)
    configuration.write_text(f'[clusters.prod]\naddress = "{REDIS}"\nvia = "ssh://inner"\n')
    document = laptop.status("prod")
    assert (codes(document), len(document["nodes"])) == (HEALTHY, 3)
    assert laptop.run("record", "prod", str(HOME / "a.rec"), "--for", "2")[0] == 0
    program = f"import masterless as m; print(len(m.inspect({REDIS!r}, via='ssh://bastion').view.nodes))"  # fmt: skip
    assert laptop.rig.run(laptop.command(sys.executable, "-c", program)) == "3\n"


def test_failed_login_and_prohibited_forwarding_blame_the_route(laptop: Laptop, sshd: Sshd) -> None:
    document = laptop.status(REDIS, "--via", "ssh://unknown@bastion")
    assert codes(document) == ROUTE_FAILED
    assert "Permission denied" in document["verdict"]
    sshd.start("AllowTcpForwarding no")
    assert codes(laptop.status(REDIS, "--via", "ssh://bastion")) == ROUTE_FAILED
    sshd.start()
    assert codes(laptop.status("redis://n1:1", "--via", "ssh://bastion")) == (3, ["connection-refused/"])  # fmt: skip


@pytest.mark.parametrize("outage", ["server-killed", "packets-dropped"])
def test_broken_route_blames_no_node_and_recovers(laptop: Laptop, sshd: Sshd, outage: str) -> None:
    steps = (sshd.stop, sshd.start) if outage == "server-killed" else (laptop.cut_link, laptop.restore_link)  # fmt: skip
    with watching(laptop.start("status", REDIS, "--via", "ssh://bastion", "--watch", "--json")) as output:  # fmt: skip
        output.wait_for(*FINE)
        steps[0]()
        lines = output.wait_for("route-failed")
        steps[1]()
        returned_at = monotonic()
        lines += output.wait_for(*FINE)
        print(f"{outage}: recovered after {monotonic() - returned_at:.1f} s")
    assert not [line for line in lines if "member-away" in line or "queries-refused" in line]


def test_kill_leaves_no_process_and_no_port_is_open(laptop: Laptop) -> None:
    with watching(laptop.start("status", REDIS, "--via", "ssh://inner", "--watch", "--json")) as output:  # fmt: skip
        output.wait_for(*FINE)
        # Expect three processes: the watchdog that stops ssh, ssh itself, and ssh for the jump
        # host.
        assert len(laptop_processes("ssh")) == 3
        assert laptop.rig.run(laptop.command("ss", "-Hltn")) == ""
        # Without the link, the ssh process for the jump host can't shut down cleanly.
        laptop.cut_link()
    try:
        until(lambda: not laptop_processes("ssh"), "every ssh to exit", 10)
    finally:
        laptop.restore_link()


def test_forwards_of_the_configuration_are_not_opened(laptop: Laptop, sshd: Sshd) -> None:
    configuration = HOME / ".ssh/config"
    original = configuration.read_text()
    configuration.write_text(f"LocalForward 0.0.0.0:5432 n1:6379\n{original}")
    try:
        with watching(laptop.start("status", REDIS, "--via", "ssh://inner", "--watch", "--json")) as output:  # fmt: skip
            output.wait_for(*FINE)
            assert laptop.rig.run(laptop.command("ss", "-Hltn")) == ""
            sshd.stop()
            output.wait_for("route-failed")
            sshd.start()
            output.wait_for(*FINE)
        assert codes(laptop.status("redis://n1:1", "--via", "ssh://bastion")) == (3, ["connection-refused/"])  # fmt: skip
    finally:
        configuration.write_text(original)


@pytest.mark.parametrize("key", [b"q", b"\x03"], ids=["q", "ctrl-c"])
def test_host_key_prompt_precedes_the_dashboard(laptop: Laptop, key: bytes) -> None:
    known_hosts = HOME / ".ssh/known_hosts"
    trusted, screen = known_hosts.read_text(), Screen()
    known_hosts.write_text("")
    terminal, device = pty.openpty()

    def shows(text: str) -> bool:
        with suppress(OSError):
            while select.select([terminal], [], [], 0)[0]:
                screen.write(os.read(terminal, 2**16))
        return text in screen.text()

    words = (
        sys.executable,
        ROOT / "masterless/__main__.py",
        "inspect",
        REDIS,
        "--via",
        "ssh://bastion",
    )
    command = laptop.command("setsid", "--ctty", *words)
    environment = laptop.environment | {"TERM": "xterm-256color"}
    with subprocess.Popen(command, stdin=device, stdout=device, stderr=device, env=environment) as process:  # fmt: skip
        try:
            until(lambda: shows("continue connecting"), "the prompt", 60)
            assert not screen.is_alternate
            if key == b"q":
                os.write(terminal, b"yes\n")
                until(lambda: shows("3 nodes"), "the dashboard", 60)
            os.write(terminal, key)
            until(lambda: shows("") and process.poll() is not None, "the exit", 30)
            assert process.returncode in ((0,) if key == b"q" else (130, -signal.SIGINT))
            assert not [words for words in laptop_processes("ssh") if words[0].endswith("ssh")]
        finally:
            process.kill()
            known_hosts.write_text(trusted)
            os.close(terminal)
            os.close(device)


def test_forwarded_ports_and_a_killed_node(laptop: Laptop) -> None:
    forwards = [f"-L{7000 + n}:n{n}:6379" for n in (1, 2, 3)]
    maps = [f"--map=10.0.0.{10 + n}:6379={7000 + n}" for n in (1, 2, 3)]
    with watching(subprocess.Popen(laptop.command("ssh", "-N", "-D1080", *forwards, "bastion"))):
        until(lambda: ":7003" in laptop.rig.run(laptop.command("ss", "-Hltn")), "the forwards")
        assert "--map 10.0.0.12:6379=" in laptop.status("redis://127.0.0.1:7001")["verdict"]
        assert codes(laptop.status("redis://10.0.0.11", *maps)) == HEALTHY
        closed = laptop.status("redis://10.0.0.11", *maps[:2], "--map=10.0.0.13:6379=7004")
        assert "either the node is down or the port is closed" in closed["verdict"]
        assert codes(laptop.status(REDIS, "--via", "socks5://127.0.0.1:1080")) == HEALTHY
        laptop.rig.kill(3)
        assert "forwarded port" in laptop.status("redis://127.0.0.1:7003")["verdict"]
        until(lambda: "fail " in laptop.rig.run(["redis-cli", "-h", "n1", "cluster", "nodes"]), "the failure")  # fmt: skip
        direct = codes(laptop.status(REDIS, direct=True))
        assert direct[0] == 1
        for route in ("ssh://bastion", "socks5://127.0.0.1:1080"):
            assert codes(laptop.status(REDIS, "--via", route)) == direct
