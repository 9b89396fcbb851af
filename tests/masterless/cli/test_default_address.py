"""Tests of the commands that find the user's own cluster if they are given no address."""

from __future__ import annotations

import asyncio
import json
import os
import re
import shlex
import stat
import subprocess
import sys
from collections.abc import Generator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

import masterless
from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.sources.followed_demo import POLL_S, FollowedDemo
from cluster.observe.sources.own_clusters import (
    ClusterListing,
    OwnNode,
    running_clusters,
    with_launcher,
)
from cluster.observe.view.model import ClusterView, NodeView
from cluster.runtime.tasks import cancel_and_wait
from tests.support.loopback import free_address
from tests.tui.fullscreen.support import ROOT

READERS = ("inspect", "status", "members", "ring", "incidents")


def report(listing: ClusterListing, name: str, state: str, address: str, pid: int = 1) -> None:
    listing.on_fact(Fact("lab", 1, 1, 1, 1, ProcessObserved(name, state, pid, address)))


def list_directory() -> Path:
    return Path(os.environ["XDG_STATE_HOME"]) / "masterless" / "clusters"


@pytest.fixture
def listing() -> Generator[ClusterListing]:
    with closing(ClusterListing("demo")) as listing:
        yield listing


@pytest.fixture
def no_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("socket.socket.connect", lambda *_: pytest.fail("opened a connection"))


def test_the_list_has_only_running_nodes_and_is_private(listing: ClusterListing) -> None:
    for number in (10, 2, 1, 3):
        report(listing, f"n{number}", "running", f"127.0.0.1:{number}", pid=number)
    report(listing, "n1", "gone", "127.0.0.1:1")
    report(listing, "n3", "paused", "127.0.0.1:3")
    (cluster,) = running_clusters()
    assert cluster.nodes == (OwnNode("n2", "127.0.0.1:2", 2), OwnNode("n10", "127.0.0.1:10", 10))
    assert listing.first_address == "127.0.0.1:2"
    (file,) = list_directory().iterdir()
    assert [stat.S_IMODE(path.stat().st_mode) for path in (file.parent, file)] == [0o700, 0o600]
    listing.close()
    assert not file.exists()


@pytest.mark.usefixtures("no_requests")
@pytest.mark.parametrize("command", [*READERS, "kv get a", "rooms", "flow"])
def test_a_stale_file_is_deleted_and_its_address_is_not_used(
    listing: ClusterListing, capsys: pytest.CaptureFixture[str], command: str
) -> None:
    report(listing, "n1", "running", free_address())
    (file,) = list_directory().iterdir()
    content = file.read_bytes()
    listing.close()
    file.write_bytes(content)
    assert masterless.main(command.split()) == 2
    output = capsys.readouterr()
    assert (output.out, "masterless demo" in output.err) == ("", True)
    assert not file.exists()


@pytest.mark.parametrize("content", [b"\xff\x00", b"[]", b'{"command": "demo"}'])
def test_damaged_entries_are_ignored(listing: ClusterListing, content: bytes) -> None:
    report(listing, "n1", "running", "127.0.0.1:1")
    (file,) = list_directory().iterdir()
    file.write_bytes(content)
    (list_directory() / "folder.json").mkdir()
    os.mkfifo(list_directory() / "pipe.json")
    assert running_clusters() == []


def test_a_cluster_runs_unlisted_if_the_file_cannot_be_written(listing: ClusterListing) -> None:
    Path(os.environ["XDG_STATE_HOME"]).write_text("not a directory")
    report(listing, "n1", "running", "127.0.0.1:1")
    assert (listing.first_address, running_clusters()) == ("127.0.0.1:1", [])


@pytest.mark.usefixtures("no_requests")
def test_status_says_why_it_has_found_no_cluster(
    listing: ClusterListing, capsys: pytest.CaptureFixture[str]
) -> None:
    def error() -> str:
        assert masterless.main(["status"]) == 2
        return " ".join(capsys.readouterr().err.split())

    assert "no running `demo` or `up` was found" in error()
    listing.show_interlude("talk")
    assert "is showing the talk" in error()
    listing.close()
    list_directory().rmdir()
    list_directory().touch()
    assert "can't be read" in error()


async def test_a_followed_demo_is_watched_only_at_its_own_current_addresses(
    listing: ClusterListing,
) -> None:
    watched: list[list[str]] = []
    changes: list[str | None] = []

    async def watch(addresses, _sink) -> None:
        watched.append(addresses)
        try:
            await asyncio.Event().wait()
        finally:
            watched.remove(addresses)

    async def settle() -> None:
        await asyncio.sleep(5 * POLL_S)

    report(listing, "n1", "running", "127.0.0.1:1")
    (demo,) = running_clusters()
    source = FollowedDemo(demo, watch, lambda entry: changes.append(entry and entry.showing))
    following = asyncio.create_task(source.run(print))
    with closing(ClusterListing("demo")) as other:  # It even has the same process ID.
        report(other, "n1", "running", "127.0.0.1:9")
        report(listing, "n2", "running", "127.0.0.1:2")
        await settle()
        assert (watched, changes) == ([["127.0.0.1:1"]], [])
        listing.show_interlude("talk")
        await settle()
        assert (watched, changes) == ([], ["talk"])
        report(listing, "n1", "running", "127.0.0.1:3")
        await settle()
        assert (watched, changes) == ([["127.0.0.1:3"]], ["talk", ""])
        listing.close()
        await settle()
        assert (watched, changes) == ([], ["talk", "", None])
    await cancel_and_wait(following)


async def test_a_followed_demo_ends_only_if_its_entry_stays_unreadable(
    listing: ClusterListing, monkeypatch: pytest.MonkeyPatch
) -> None:
    listing.show_interlude("talk")
    (demo,) = running_clusters()
    polls = [[], [demo], [], [demo], [], []]
    monkeypatch.setattr(
        "cluster.observe.sources.followed_demo.running_clusters", lambda: polls.pop(0)
    )
    change = asyncio.get_running_loop().create_future()
    following = asyncio.create_task(FollowedDemo(demo, pytest.fail, change.set_result).run(print))
    assert (await change, polls) == (None, [])
    await cancel_and_wait(following)


def test_only_a_listed_process_makes_a_cluster_the_users_own(listing: ClusterListing) -> None:
    report(listing, "n1", "running", "127.0.0.1:1", pid=7)
    for pid, launcher in ((7, "plain-demo"), (8, "")):
        view = ClusterView(nodes={"n1": NodeView("n1", pid=pid, window="127.0.0.1:1")})
        assert with_launcher(view).launcher == launcher


def test_only_an_up_that_lists_a_restart_command_gets_one() -> None:
    view = ClusterView(nodes={"n1": NodeView("n1", pid=1, window="127.0.0.1:1")})
    with closing(ClusterListing("up", restart_command="kill -USR1 7")) as listing:
        report(listing, "n1", "running", "127.0.0.1:1")
        report(listing, "n2", "running", "127.0.0.1:2")
        report(listing, "n2", "gone", "127.0.0.1:2")
        assert with_launcher(view).restart_commands == {"n1": "kill -USR1 7", "n2": "kill -USR1 7"}
        (file,) = list_directory().iterdir()
        older = json.loads(file.read_bytes())
        del older["restart_commands"]
        file.write_text(json.dumps(older))
        assert (with_launcher(view).launcher, with_launcher(view).restart_commands) == ("up", {})


@pytest.mark.usefixtures("no_requests")
@pytest.mark.parametrize(
    "line",
    [
        "status --without n1",
        "status --wait 1",
        "status --strict",
        "inspect --allow-faults",
        "ring --via socks5://127.0.0.1:1",
        "members --map 127.0.0.1:1=127.0.0.1:2",
    ],
)
def test_some_options_still_need_an_address(
    listing: ClusterListing, capsys: pytest.CaptureFixture[str], line: str
) -> None:
    report(listing, "n1", "running", free_address())
    assert masterless.main(line.split()) == 2
    assert line.split()[1] in capsys.readouterr().err


@pytest.mark.usefixtures("no_requests")
@pytest.mark.parametrize("line", ["drain", "forget n1", "fault heal", "kv put a b", "transfers"])
def test_commands_that_change_a_cluster_need_an_address(listing: ClusterListing, line: str) -> None:
    report(listing, "n1", "running", free_address())
    with pytest.raises(SystemExit) as raised:
        masterless.main(line.split())
    assert raised.value.code == 2


@pytest.mark.usefixtures("no_requests")
@pytest.mark.parametrize(
    ("line", "lacks_only_an_address"),
    [
        ("kv put a b", True),
        ("kv put -- -a b", True),
        ("room friday close", True),
        ("flow stop quiz", True),
        ("kv put a", False),
        ("kv put a b --at nowhere", False),
        ("room 7500", False),
        ("drain", False),
    ],
)
def test_a_write_names_the_missing_option_even_without_a_cluster(
    capsys: pytest.CaptureFixture[str], line: str, lacks_only_an_address: bool
) -> None:
    with pytest.raises(SystemExit) as raised:
        masterless.main(line.split())
    assert raised.value.code == 2
    assert ("--at HOST:PORT" in capsys.readouterr().err) == lacks_only_an_address


@pytest.mark.parametrize("prog", ["./demo.sh", "masterless"])
def test_the_examples_of_the_help_need_no_argument(prog: str) -> None:
    help_text = masterless.parser(["--help"], prog).format_help()
    examples = re.findall(rf"(?m)^  {prog} (.+?)  ", help_text)
    assert {"demo", "talk", "inspect"} <= set(examples)
    for example in examples:
        assert " " not in example
        masterless.parser([example], prog).parse_args([example])
    assert (f"{prog} test" in " ".join(help_text.split())) == (prog == "./demo.sh")


@contextmanager
def run_up() -> Generator[tuple[subprocess.Popen[str], str]]:
    """Run a cluster of one node, and yield its `up` process and its HTTP address."""
    command = [
        sys.executable,
        ROOT / "masterless/__main__.py",
        "up",
        "1",
        "--json",
        "--exit-on-eof",
    ]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as up:
        assert up.stdout is not None
        yield up, json.loads(up.stdout.readline())["window"]


@pytest.mark.slow
@pytest.mark.real
def test_commands_use_the_only_cluster_without_reading_the_token(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    with run_up() as (_, address):
        monkeypatch.setenv("MASTERLESS_TOKEN_FILE", str(tmp_path / "missing"))
        for command in READERS[1:]:
            assert masterless.main([command, "--json"]) == 0
            output = capsys.readouterr()
            assert json.loads(output.out)
            assert address in output.err
        assert masterless.main(["status", address]) == 2  # This form does read the token file.
    assert list(list_directory().iterdir()) == []


@pytest.mark.slow
@pytest.mark.real
def test_kv_get_finds_the_cluster_without_importing_the_dashboard() -> None:
    command = [
        sys.executable,
        "-X",
        "importtime",
        ROOT / "masterless/__main__.py",
        "kv",
        "get",
        "a",
    ]
    with run_up() as (_, address):
        ran = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert address in ran.stderr
    imported = set(re.findall(r"(?m)^import time:.*\| +(\S+)$", ran.stderr))
    assert "cluster.observe.sources.own_clusters" in imported
    assert not imported & {
        "cluster.observe.view.model",
        "cluster.observe.fold",
        "tui.dashboard",
        "textual",
    }


@pytest.mark.slow
@pytest.mark.real
def test_several_clusters_are_listed_and_a_reused_port_is_not_followed(
    listing: ClusterListing, capsys: pytest.CaptureFixture[str]
) -> None:
    with run_up() as (killed, first), run_up() as (_, second):
        assert masterless.main(["ring"]) == 2
        _, *choices = capsys.readouterr().err.splitlines()
        commands = [shlex.split(choice, comments=True) for choice in choices]
        assert sorted(commands) == sorted(["masterless", "ring", each] for each in (first, second))

        assert masterless.main(["kv", "get", "a b"]) == 2
        assert f"masterless kv get 'a b' --at {first} " in capsys.readouterr().err

        killed.kill()
        killed.wait()
        assert masterless.main(["ring"]) == 0
        assert second in capsys.readouterr().err

        next(list_directory().iterdir()).unlink()
        report(listing, "n1", "running", second, pid=killed.pid)
        assert masterless.main(["ring"]) == 2
        assert second not in capsys.readouterr().err
