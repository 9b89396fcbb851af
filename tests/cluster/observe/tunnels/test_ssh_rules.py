"""The rules of the SSH route, tested with a scripted `ssh`, and the rules for running a program."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import termios
import tty
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from cluster.observe.tunnels.diagnostics import SshLogParser
from cluster.observe.tunnels.findings import route_failure
from cluster.observe.tunnels.logins import PromptGuard
from cluster.observe.tunnels.options import HostPort, SshServer, parse_tunnel_url
from cluster.observe.tunnels.programs import (
    UNATTENDED_LOGIN_S,
    Subprocess,
    login_printer_and_timeout,
    run_program,
)
from cluster.observe.tunnels.socks import SocksTunnel
from cluster.observe.tunnels.ssh import SshTunnel
from cluster.observe.tunnels.tunnel import RouteError
from tests.cluster.observe.tunnels.support import (
    ScriptedPrograms,
    finish,
    print_error,
    running,
    until,
)

LOGGED_IN = "debug1: Entering interactive session."
DENIED = "me@bastion: Permission denied (publickey)."
SERVER = SshServer(HostPort("bastion.invalid"), None)


class ScriptedSsh(ScriptedPrograms):
    lines: tuple[str, ...] = (LOGGED_IN,)
    version_status = 0
    configuration = b""

    def on_start(self, command: list[str], program: Subprocess) -> None:
        if "-V" in command:
            finish(program, self.version_status)
            return
        if "-G" in command:
            program.pipe_data_received(1, self.configuration)
            finish(program)
            return
        for line in self.lines:
            print_error(program, line)
        if LOGGED_IN not in self.lines:
            finish(program, 255)


@pytest.fixture
def ssh(monkeypatch) -> ScriptedSsh:
    programs = ScriptedSsh()
    monkeypatch.setattr("cluster.observe.tunnels.ssh.run_program", programs)
    monkeypatch.setattr(SocksTunnel, "_probe", AsyncMock())
    return programs


@pytest.mark.parametrize(
    ("line", "logins"),
    [(DENIED, 1), ("Host key verification failed.", 1), ("Connection timed out", 2)],
)
async def test_rejected_login_is_never_repeated_and_others_back_off(ssh, line, logins):
    ssh.lines = (line,)
    async with running(SshTunnel(SERVER, {})) as tunnel:
        for _ in range(3):
            with pytest.raises(RouteError, match=line[:10]) as raised:
                await tunnel._reconnect()
            tunnel.failure = raised.value
    assert len(ssh.commands) == logins


async def test_exited_ssh_is_replaced_without_a_prompt(ssh):
    async with running(SshTunnel(SERVER, {})) as tunnel:
        await tunnel._establish()
        finish(ssh.running[0], 255)
        await until(lambda: len(ssh.commands) == 4 and tunnel.failure is None)
    assert ssh.interactive[2:] == [True, False]
    assert ["-oBatchMode=yes" in command for command in ssh.commands[2:]] == [False, True]


@pytest.mark.parametrize("error", [None, RouteError("no response")])
async def test_connection_is_kept_if_it_responds_again_and_is_otherwise_ended(ssh, error):
    async with running(SshTunnel(SERVER, {})) as tunnel:
        await tunnel._establish()
        (first,) = ssh.running
        SocksTunnel._probe.side_effect = error
        await tunnel._reconnect()
        await until(lambda: len(ssh.running) == 1)
        assert (ssh.running == [first]) == (error is None)


@pytest.mark.parametrize(
    ("url", "version_status", "ending"),
    [
        ("ssh://me@host.invalid:2222", 0, "-oForkAfterAuthentication=no -l me -p 2222"),
        ("ssh://host.invalid", 255, "-oExitOnForwardFailure=yes"),
    ],
)
async def test_ssh_gets_only_the_given_and_supported_options(ssh, url, version_status, ending):
    ssh.version_status = version_status
    async with running(SshTunnel(parse_tunnel_url(url), {})) as tunnel:
        await tunnel._establish()
    assert " ".join(ssh.commands[-1]).endswith(f"{ending} -- host.invalid")


async def test_user_sees_only_the_messages_before_the_login(ssh):
    ssh.lines, shown = ("debug1: routine", "Touch your key", LOGGED_IN, "later"), []
    async with running(SshTunnel(SERVER, {})) as tunnel:
        await tunnel._log_in(shown.append)
    assert shown == ["Touch your key"]


@pytest.mark.parametrize(
    ("reason", "number", "blocked"),
    [
        ("connect failed: No route to host", errno.EHOSTUNREACH, False),
        ("connect failed: Name or service not known", -1, False),
        ("administratively prohibited: open failed", -1, True),
    ],
)
async def test_failed_connection_waits_for_its_reason_in_the_log(ssh, reason, number, blocked):
    freed = "debug1: channel 2: free: direct-tcpip: listening port -2 for db port 7,"
    async with running(SshTunnel(SERVER, {})) as tunnel:
        await tunnel._establish()
        lines = f"channel 2: open failed: {reason}\n{freed}"
        asyncio.get_running_loop().call_soon(print_error, ssh.running[0], lines)
        error = await tunnel._error_for_failed_connect(HostPort("db", 7), None)
        assert (error.errno, bool(route_failure(tunnel))) == (number, blocked)


def test_failure_of_a_jump_host_is_reported_with_the_informative_message():
    log = SshLogParser(lambda _line: None)
    log.feed("ssh: Could not resolve hostname jump")
    log.feed("Connection closed by UNKNOWN port 65535")
    assert log.failure_reason == "Could not resolve hostname jump"


def test_error_output_is_passed_on_in_whole_printable_lines():
    lines = []
    program = Subprocess(lines.append)
    for descriptor, data in ((2, b"one\x07\r\ntw"), (1, b"output\n"), (2, b"o\n")):
        program.pipe_data_received(descriptor, data)
    assert (lines, program.output) == (["one", "two"], b"output\n")


def test_login_without_a_terminal_has_a_timeout(monkeypatch, tmp_path):
    monkeypatch.setattr("cluster.observe.tunnels.programs.TERMINAL", str(tmp_path / "missing"))
    with login_printer_and_timeout() as (_, timeout_s):
        assert timeout_s == UNATTENDED_LOGIN_S


@pytest.mark.real
@pytest.mark.parametrize(("interactive", "askpass"), [(True, b"prefer"), (False, b"never")])
async def test_program_can_prompt_only_if_interactive_and_ends_with_its_block(
    interactive, askpass, monkeypatch
):
    monkeypatch.setenv("SSH_ASKPASS_REQUIRE", "prefer")
    command = ["sh", "-c", 'echo $$ "$SSH_ASKPASS_REQUIRE"; exec sleep 30']
    async with run_program(command, print, interactive=interactive) as program:
        assert await program.try_wait_while_running(program.has_output)
        pid, setting = program.output.split()
        assert (os.getsid(int(pid)) == os.getsid(0), setting) == (interactive, askpass)
    assert program.status == -9


def test_echo_that_a_prompt_turned_off_is_restored(monkeypatch):
    controller, device = os.openpty()
    with open(controller, "rb"), open(device, "rb"):
        # Opening the device by name could make it the controlling terminal of this process.
        monkeypatch.setattr("cluster.observe.tunnels.programs.TERMINAL", os.dup(device))
        monkeypatch.setattr("cluster.observe.tunnels.programs._has_terminal", lambda: True)
        with login_printer_and_timeout() as (_, timeout_s):
            tty.setcbreak(device)
        assert (timeout_s, termios.tcgetattr(device)[tty.LFLAG] & termios.ECHO) == (
            None,
            termios.ECHO,
        )


@pytest.mark.real
async def test_watchdog_does_not_kill_the_process_id_of_a_program_that_has_exited(
    monkeypatch, tmp_path
):
    result = tmp_path / "result"
    result.touch()
    recorder = 'exec 3<&0; (read -r _ <&3 && echo released || echo kill) >"$3" 2>&1 &'
    monkeypatch.setattr("cluster.observe.tunnels.programs._WATCHDOG", recorder)
    async with asyncio.timeout(10):
        async with run_program(["sh", str(result)], print) as program:
            await program.exited.wait()
        await until(result.read_text)
    assert result.read_text() == "released\n"


def test_explanation_includes_the_lines_before_the_last():
    log = SshLogParser(lambda _line: None)
    log.feed('Load key "id": bad permissions')
    log.feed(DENIED)
    assert log.failure_reason == f'Load key "id": bad permissions. {DENIED[:-1]}'


@pytest.mark.parametrize("configuration", [b"", b"user me\nlocalforward 5433 [db]:5432\n"])
@pytest.mark.parametrize("folder", ["plain", "%h", "long" * 30])
async def test_only_listener_is_a_socket_in_a_private_directory(
    ssh, folder, configuration, monkeypatch, tmp_path
):
    ssh.configuration = configuration
    (tmp_path / folder).mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / folder))
    async with running(SshTunnel(SERVER, {})) as tunnel:
        await tunnel._establish()
        login, proxy = ssh.commands[2], ssh.commands[-1]
        assert ("-oClearAllForwardings=yes" in login) == bool(configuration)
        path = Path(proxy[proxy.index("-D") + 1])
        assert "%" not in str(path)
        assert path.parent.stat().st_mode & 0o777 == 0o700
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(str(path))
            listener.listen()
            (await tunnel._open_proxy_socket()).close()
    assert not path.parent.exists()


@pytest.mark.real
@pytest.mark.parametrize(
    ("prompt", "own_askpass", "sent"),
    [
        ("password", "", b""),
        ("password", "true", b""),
        ("password", "echo", b"sent password\n"),
        ("Enter passphrase for key", "", b"sent\n"),
    ],
)
async def test_guard_ends_a_client_that_would_send_an_empty_password(
    prompt, own_askpass, sent, tmp_path
):
    guard = PromptGuard(tmp_path)
    variables = guard.install(may_ask_user=False) | {"MASTERLESS_ASKPASS": own_askpass}
    client = ["sh", "-c", 'echo sent $(exec "$SSH_ASKPASS" "$0")', prompt]
    async with run_program(client, print, variables=variables) as program:
        await program.exited.wait()
    assert (program.output, guard.unanswered_prompt()) == (sent, None if sent else prompt)
