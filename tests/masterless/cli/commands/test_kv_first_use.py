"""Tests of `kv list`, `kv put`, and the commands that `kv` prints for pasting."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from argparse import Namespace
from collections.abc import Callable, Iterator
from typing import NamedTuple

import pytest
from msgspec.structs import replace

import masterless
from cluster.config import DEMO, RingConfig
from cluster.facts.envelope import Fact
from cluster.facts.observer import ProcessObserved
from cluster.observe.sources.own_clusters import ClusterListing
from cluster.runtime.http_api.http_client import TLS
from cluster.util.shell_words import shell_command
from cluster.values.members import Address, NodeId
from masterless import Simulation
from masterless.cli.commands.operate import _confirm_forget
from masterless.cli.errors import CommandError
from tests.tui.story import QUIET, scene_at

AT = "127.0.0.1:1"


class Outcome(NamedTuple):
    status: object
    out: str
    err: str

    @property
    def printed_command(self) -> list[str]:
        """The arguments of the command on the last line of standard error."""
        prog, *words = shlex.split(self.err.splitlines()[-1])
        assert prog == "masterless"
        return words


Run = Callable[..., Outcome]


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Simulation:
    simulation = Simulation(3, seed=1, config=replace(DEMO, ring=RingConfig(partitions=8)))
    for module in ("kv", "kv_list"):
        monkeypatch.setattr(
            f"masterless.cli.commands.{module}.connect",
            lambda *_, **__: simulation.client("n1", retry_for=0),
        )
    return simulation


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Run:
    monkeypatch.delenv("MASTERLESS_PROG", raising=False)

    def run_words(*words: str, in_terminal: bool = False) -> Outcome:
        with monkeypatch.context() as patch:
            patch.setattr(sys.stderr, "isatty", lambda: in_terminal)
            patch.setenv("TERM", "xterm")
            patch.setenv(TLS, "")
            try:
                status = masterless.main(list(words))
            except SystemExit as error:
                status = error.code
        return Outcome(status, *capsys.readouterr())

    return run_words


@pytest.fixture
def own_cluster() -> Iterator[None]:
    """List an `up` cluster whose node n2 has the process ID 4242."""
    listing = ClusterListing("up")
    process = ProcessObserved(NodeId("n2"), "running", 4242, Address(AT))
    listing.on_fact(Fact(NodeId("lab"), 1, 1, 0, 0, process, (), "inferred"))
    yield
    listing.close()


@pytest.mark.parametrize(
    "arguments", [("cart", "it's $HOME"), ("--type", "text/x", "--", "-cart", "-1")], ids=["a", "b"]
)
def test_put_that_makes_siblings_prints_the_command_that_replaces_them(
    cluster: Simulation, run: Run, arguments: tuple[str, ...]
) -> None:
    *_, key, value = arguments
    cluster.client().put(key, "old")
    put = run("kv", "put", "--no-replace", "--at", f"https://{AT}", *arguments, in_terminal=True)
    assert len(cluster.client().get(key).values) == 2
    assert {f"https://{AT}", *arguments} <= set(put.printed_command)

    replaced = run(*put.printed_command, in_terminal=True)
    assert (replaced.status, "kv put" in replaced.err) == (0, False)
    assert cluster.client().get(key).values == (value.encode(),)


def test_put_replaces_by_default_and_get_fails_for_siblings(cluster: Simulation, run: Run) -> None:
    for colour in ("red", "blue"):
        assert run("kv", "put", "colour", colour, "--at", AT).status == 0
    assert run("kv", "get", "colour", "--at", AT)[:2] == (0, "blue")

    assert run("kv", "put", "colour", "green", "--no-replace", "--at", AT).status == 0
    assert set(cluster.client().get("colour").values) == {b"blue", b"green"}
    assert run("kv", "get", "colour", "--at", AT).status == 5
    assert run("kv", "get", "colour", "--json", "--at", AT).status == 5


@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize("verb", ["get", "list"])
def test_advice_for_a_missing_address_keeps_the_double_hyphen(run: Run, verb: str) -> None:
    run("kv", "put", "--at", AT, "--", "-k", "v")
    advice = run("kv", verb, "--", "-k").err.rpartition("run: masterless ")[2]
    assert run(*shlex.split(advice.replace("HOST:PORT", AT))).status == 0


def test_advice_to_confirm_forget_keeps_the_double_hyphen() -> None:
    args = Namespace(prog="masterless", nodes=["-n1"], at=AT, json=True, yes=False)
    with pytest.raises(CommandError) as raised:
        _confirm_forget(args, [])
    assert str(raised.value).endswith(f"masterless forget --at {AT} --yes -- -n1")


def test_terminal_gets_bidirectional_overrides_escaped(
    cluster: Simulation, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    value = "a\N{RIGHT-TO-LEFT OVERRIDE}b\N{RIGHT-TO-LEFT ISOLATE}"
    cluster.client().put("k", value)
    assert run("kv", "get", "k", "--at", AT).out == value
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert run("kv", "get", "k", "--at", AT).out == "a\\u202eb\\u2067\n"
    assert run("kv", "get", "k", value, "--at", AT).err.isascii()


@pytest.mark.slow
def test_replace_warns_if_it_cannot_read_the_key(cluster: Simulation, run: Run) -> None:
    words = ("kv", "put", "cart", "x", "-w", "1", "--json", "--at", AT)
    assert run(*words).err == ""
    cluster.split("n1")
    cluster.run(5)
    put = run(*words)
    assert (put.status, bool(put.err)) == (0, True)


@pytest.mark.slow
def test_replace_and_context_exclude_each_other(run: Run) -> None:
    assert run("kv", "put", "a", "1", "--replace", "--context", "x", "--at", AT).status == 2


@pytest.mark.usefixtures("cluster")
def test_outcome_is_in_words_only_in_a_terminal(run: Run) -> None:
    for words, outcome in (
        (("put", "a", "1", "-w", "3"), "saved on"),
        (("get", "a", "-r", "3"), "read from"),
        (("delete", "a", "-w", "3"), "deletion saved on"),
    ):
        notes = run("kv", *words, "--at", AT, in_terminal=True).err
        assert notes.splitlines()[0] == f"quorum: {outcome} n1, n2, n3"
    label, proof = run("kv", "put", "b", "1", "--at", AT).err.splitlines()[0].split(" ", 1)
    assert (label, json.loads(proof)["outcome"]) == ("quorum:", "ok")


def test_value_is_unchanged_unless_it_shares_a_file_with_the_notes(
    cluster: Simulation, tmp_path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.client().put("b", "pear")
    for notes_file, lines in (("notes", 1), ("value", 3)):
        (tmp_path / "value").write_text("")
        with (
            (tmp_path / "value").open("a") as out,
            (tmp_path / notes_file).open("a") as err,
            monkeypatch.context() as patch,
        ):
            patch.setattr(sys, "stdout", out)
            patch.setattr(sys, "stderr", err)
            assert masterless.main(["kv", "get", "b", "--at", AT]) == 0
        printed = (tmp_path / "value").read_text().removesuffix("\n" * (lines > 1)).split("\n")
        assert (printed[0], len(printed)) == ("pear", lines)


@pytest.mark.usefixtures("own_cluster")
@pytest.mark.parametrize("in_terminal", [False, True])
def test_write_without_an_address_fails_and_prints_the_whole_command(
    cluster: Simulation, run: Run, in_terminal: bool
) -> None:
    refusal = run("kv", "put", "--", "-a b", "$1", in_terminal=in_terminal)
    assert (refusal.status, cluster.client().keys()) == (2, [])
    assert run(*refusal.printed_command).status == 0
    assert cluster.client().get("-a b").text == "$1"


@pytest.mark.real
def test_shell_reads_a_printed_command_as_the_same_words() -> None:
    words = ["", "it's", "$(false) `x` *", "line\nbreak\\1", "\x1b[31m'", "日本\u3000", "\udcff7"]
    command = shell_command("printf '%s\\0'", words)
    assert command.isprintable()
    printed = subprocess.run(["bash", "-c", command], capture_output=True, check=True).stdout
    assert printed.split(b"\0")[:-1] == list(map(os.fsencode, words))


@pytest.mark.slow
@pytest.mark.usefixtures("own_cluster")
def test_kill_and_down_print_the_signal_to_send(run: Run) -> None:
    for words, command in ((("kill", "n2"), "kill -9 4242"), (("down",), f"kill {os.getpid()}")):
        refusal = run(*words)
        assert (refusal.status, refusal.err.splitlines()[-1]) == (2, command)
    for words in (("kill",), ("kill", "n9"), ("kill", "n2", "--at", "127.0.0.1:9")):
        refusal = run(*words)
        assert (refusal.status, "4242" in refusal.err) == (2, False)


def test_expected_words_suggest_the_right_subcommand(run: Run) -> None:
    assert "did you mean put?" in run("kv", "set", "a", "3").err
    assert "did you mean list?" in run("kv", "keys").err


def test_refused_fault_ends_with_one_period(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    view = scene_at(QUIET).view
    nodes = {name: replace(node, faults_allowed=False) for name, node in view.nodes.items()}
    monkeypatch.setattr(
        "masterless.cli.commands.fault.cluster_view", lambda _: (replace(view, nodes=nodes), QUIET)
    )
    assert run("fault", "split", "n1", "--at", AT).err.endswith(" --allow-faults.\n")


def test_list_prints_each_key_on_one_harmless_line(cluster: Simulation, run: Run) -> None:
    assert run("kv", "list", "--at", AT) == (0, "", "")
    for key in ("a b", "a\n\x1b[2J", b"a\xff", "b"):
        cluster.client().put(key, "x")
    assert run("kv", "list", "a", "--at", AT) == (0, "a\\n\\x1b[2J\na b\na\\xff\n", "")
    assert json.loads(run("kv", "list", "a", "--json", "--at", AT).out) == {
        "complete": True,
        "reason": None,
        "detail": "",
        "unread": {},
        "keys": ["a\n\x1b[2J", "a b"],
        "binary_keys": ["Yf8="],
    }
    assert "8 of 8" in run("kv", "list", "--at", AT, in_terminal=True).err


def test_incomplete_list_is_printed_and_exits_with_1(cluster: Simulation, run: Run) -> None:
    cluster.client().put("a", "x", w=3)
    cluster.kill("n2")
    listing = run("kv", "list", "--at", AT)
    assert (listing.status, listing.out, "n2" in listing.err) == (0, "a\n", True)
    cluster.kill("n3")
    listing = run("kv", "list", "--at", AT)
    assert (listing.status, listing.out, listing.printed_command) == (1, "a\n", ["status", AT])
    assert run("kv", "list", "--here", "--at", AT) == (0, "a\n", "")


@pytest.mark.usefixtures("own_cluster")
def test_list_of_one_node_needs_its_address(run: Run) -> None:
    assert run("kv", "list", "--here").status == 2


def test_replacing_the_siblings_of_a_read_keeps_their_type(cluster: Simulation, run: Run) -> None:
    for value in ("1", "2"):
        cluster.client().put("cart", value, context="", content_type="application/json")
    read = run("kv", "get", "cart", "--at", AT, in_terminal=True)
    assert run(*read.printed_command).status == 0
    assert cluster.client().get("cart").response.header("content-type") == "application/json"


@pytest.mark.usefixtures("cluster")
def test_redirected_advice_escapes_a_binary_key(run: Run) -> None:
    run("kv", "put", "b\udcff", "1", "--at", AT)
    assert "get $'b\\377' " in run("kv", "put", "b\udcff", "2", "--no-replace", "--at", AT).err


def test_a_placeholder_for_a_long_value_is_explained(cluster: Simulation, run: Run) -> None:
    cluster.client().put("cart", "old")
    put = run("kv", "put", "cart", "x" * 3000, "--no-replace", "--at", AT, in_terminal=True)
    assert all("VALUE" in line for line in put.err.splitlines()[-2:])


def test_an_invalid_address_is_shown_without_its_query(run: Run) -> None:
    refusal = run("kv", "get", "cart", "--at", f"http://{AT}/?key=top-secret")
    assert (refusal.status, AT in refusal.err, "top-secret" in refusal.err) == (2, True, False)


@pytest.mark.usefixtures("cluster")
@pytest.mark.parametrize(("prefix", "has_note"), [("10.0.0.1:7500", True), ("cart/", False)])
def test_list_notes_a_prefix_that_looks_like_an_address(run: Run, prefix, has_note) -> None:
    listing = run("kv", "list", prefix, "--at", AT)
    assert (listing.status, "--at" in listing.err) == (0, has_note)


def test_replace_with_a_smaller_quorum_replaces_what_it_can_read(
    cluster: Simulation, run: Run
) -> None:
    cluster.client().put("cart", "old", w=3)
    cluster.split("n1")
    cluster.run(5)
    assert run("kv", "put", "cart", "new", "-w", "1", "--at", AT).status == 0
    assert cluster.client("n1").get("cart", r=1).values == (b"new",)


@pytest.mark.usefixtures("own_cluster")
@pytest.mark.parametrize("command", ["kv put a 1 --at", "status", "ring", "drain"])
def test_name_of_a_node_is_answered_with_its_address(run: Run, command: str) -> None:
    refusal = run(*command.split(), "n2")
    assert (refusal.status, AT in refusal.err) == (2, True)
    assert AT not in run(*command.split(), "n9").err


def test_put_on_a_counter_names_the_option_that_overwrites_it(
    cluster: Simulation, run: Run
) -> None:
    assert run("kv", "update", "a", "--type", "counter", "--add", "1", "--at", AT).status == 0
    for options in ((), ("--no-replace",)):
        refusal = run("kv", "put", "a", "text", *options, "--at", AT)
        assert (refusal.status, "--replace" in refusal.err) == (2, True)
    assert run("kv", "put", "a", "text", "--replace", "--at", AT).status == 0
    assert cluster.client().get("a").values == (b"text",)
