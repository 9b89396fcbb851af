"""Tests of `kv` and `status` with scripted HTTP responses instead of nodes."""

from __future__ import annotations

import json
import socket
from argparse import ArgumentTypeError
from collections.abc import Generator
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest
from msgspec.structs import replace

import masterless
from cluster.observe.view.model import NodeView
from cluster.runtime.http_api import http_client
from cluster.runtime.http_api.routes_kv import parse_crdt_update
from cluster.values.members import NodeId
from masterless.cli import http_requests
from masterless.cli.argument_types import address
from masterless.cli.commands.kv import build_crdt_update_body
from masterless.cli.output import print_result, warn
from masterless.cli.text.json_text import to_json
from masterless.cli.text.kv import KvResponse, kv_stderr_lines, kv_stdout_bytes
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import build_status
from tests.masterless.cli.scenarios import run_failing
from tests.tui.story import DEAD, KILLED, QUIET, SECOND, removed_story, view_at


@pytest.fixture(scope="module", name="other_server")
def _other_server() -> Generator[str]:
    """Yield the address of a non-masterless HTTP server that returns `{}`, or `[1, 2]` for writes."""

    class Answers(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self._answer(b"{}")

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self._answer(b"[1, 2]")

        do_PUT = do_DELETE = do_POST  # noqa: N815

        def _answer(self, body: bytes) -> None:
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Answers) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


HELLO = KvResponse("get", 200, '{"outcome":"ok"}', "ga1u", b"hello")


@pytest.mark.parametrize(
    "text",
    ["http://127.0.0.1:7400", "HTTP://127.0.0.1:7400/", "127.0.0.1:7400/", "7400"],
)
def test_address_is_accepted_in_the_form_that_up_prints(text: str) -> None:
    assert address(text) == "127.0.0.1:7400"


def test_ipv6_address_is_bracketed() -> None:
    assert address("::1:7400") == address("[::1]:7400") == "[::1]:7400"


@pytest.mark.parametrize("text", ["http://127.0.0.1:7400/x", "http://", "ws://a:1", "https://a"])
def test_invalid_http_address_is_rejected(text: str) -> None:
    with pytest.raises(ArgumentTypeError):
        address(text)


def test_https_address_enables_tls(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv(http_client.TLS, "")
    assert address("https://127.0.0.1:7400") == "127.0.0.1:7400"
    assert http_client.base_url("a:1") == "https://a:1"


def test_value_gets_a_trailing_newline_only_on_a_terminal() -> None:
    assert kv_stdout_bytes(HELLO, for_terminal=True) == b"hello\n"
    assert kv_stdout_bytes(HELLO, for_terminal=False) == b"hello"


def test_control_characters_are_replaced_on_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    """Unescaped control characters would let any writer of a key control the reader's terminal."""
    result = HELLO._replace(body="\x1b]0;mine\x07 \x9b31m tä\tb\n".encode())
    assert kv_stdout_bytes(result, for_terminal=True).decode() == "·]0;mine· ·31m tä\tb\n"
    assert kv_stdout_bytes(result, for_terminal=False) == result.body
    warn("n1 refused: \x1b[2J")
    print_result(["n1", "\x1b[2J"])
    report = capsys.readouterr()
    assert "\x1b" not in report.out + report.err
    assert [note.split()[-1] for note in kv_stderr_lines(HELLO)] == ['{"outcome":"ok"}', "ga1u"]


def test_siblings_are_text_on_a_terminal_and_json_otherwise() -> None:
    shown = [
        {
            "value": text,
            "deleted": text is None,
            "replica": "n1",
            "written_at": 1_700_000_000_000_000,
        }
        for text in ("cmVk", "Ymx1ZQ==", None)
    ]
    both = KvResponse("get", 300, "", "ga1u", json.dumps({"siblings": shown}).encode())
    lines = kv_stdout_bytes(both, for_terminal=True).decode().splitlines()
    assert [line.split("  ")[1:] for line in lines] == [
        ["n1", "red"],
        ["n1", "blue"],
        ["n1", "(deleted)"],
    ]
    assert kv_stdout_bytes(both, for_terminal=False) == both.body + b"\n"
    settles = kv_stderr_lines(both, "./demo.sh", "my key", "a:1")[-1]
    assert settles == "./demo.sh kv put 'my key' VALUE --at a:1 --context ga1u"
    settles = kv_stderr_lines(both, "./demo.sh", "-x", "a:1")[-1]
    assert settles == "./demo.sh kv put --at a:1 --context ga1u -- -x VALUE"


@pytest.mark.parametrize(
    ("verb", "values", "has_note"),
    [
        ("put", 1, False),
        ("put", 2, True),
        ("delete", 0, False),
        ("delete", 1, True),
    ],
)
def test_write_that_leaves_siblings_prints_a_note(verb: str, values: int, has_note: bool) -> None:
    notes = kv_stderr_lines(
        KvResponse(verb, 200, "", "", json.dumps({"siblings": values}).encode())
    )
    assert bool(notes) == has_note


def update(*words: str) -> list[str]:
    return ["kv", "update", "k", "--at", "127.0.0.1:1", *words]


@pytest.mark.parametrize(
    ("words", "body"),
    [
        (["--type", "counter", "--add", "-5"], '{"add": -5}'),
        (["--type", "set", "--add", "5", '"5"', "05", "1.5", "a"], '{"add": [5, "5", "05", "1.5", "a"]}'),
        (["--type", "set", "--remove", "5"], '{"remove": [5]}'),
        (["--type", "lww", "--set", "7"], '{"set": 7}'),
        (["--type", "register", "--set", '"'], r'{"set": "\""}'),
        (["--type", "map", "--field", "f", "--add", "1"], '{"field": "f", "type": "counter", "add": 1}'),
        (["--type", "map", "--field", "f", "--remove"], '{"remove": "f"}'),
    ],
)  # fmt: skip
def test_numeric_arguments_are_encoded_as_the_api_expects(words: list[str], body: str) -> None:
    called = update(*words)
    sent = build_crdt_update_body(masterless.parser(called, "masterless").parse_args(called))
    assert sent.decode() == body
    assert parse_crdt_update(words[1], sent)


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["--type", "counter", "--add", "1.5"], "updating a counter requires --add with one integer"),
        (["--type", "counter", "--add", "1", "2"], "one integer"),
        (["--type", "counter", "--field", "x", "--add", "1"], "apply only to maps"),
        (["--type", "set", "--field-type", "set", "--add", "1"], "apply only to maps"),
        (["--type", "set", "--remove"], "at least one element"),
        (["--type", "register", "--add", "1"], "updating a register requires --set"),
        (["--type", "map", "--remove", "score"], "updating a map requires --field"),
        (["--type", "map", "--add", "1"], "updating a map requires --field"),
        (["--type", "map", "--field", "f", "--set", "a"], "a counter field (see --field-type)"),
    ],
)  # fmt: skip
def test_invalid_update_prints_a_one_line_error(
    words: list[str], says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(update(*words)) == 2
    result = capsys.readouterr()
    assert result.out == ""
    assert says in result.err
    assert len(result.err.splitlines()) == 1


def test_output_uses_the_invoked_program_name(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], other_server: str
) -> None:
    monkeypatch.setenv("MASTERLESS_PROG", "./demo.sh")
    with pytest.raises(SystemExit):
        masterless.main(["--help"])
    result = capsys.readouterr().out
    assert "usage: ./demo.sh" in result
    assert "\n  ./demo.sh " in result, "the examples use the name too"
    assert masterless.main(["status", other_server]) == 3
    assert capsys.readouterr().err.startswith("./demo.sh: ")


@pytest.mark.parametrize(
    "words",
    [
        "inspect AT --plain",
        "members AT",
        "drain AT",
        "drain AT --undo",
        "transfers AT cancel 3",
        "forget n2 --yes --at AT",
        "fault heal --at AT",
        "fault heal --everywhere --at AT",
        "fault cut n2 --at AT",
        "fault split n2 --at AT",
        "flow AT start quiz --on n1 n2",
        "flow AT stop quiz",
        "kv get k --at AT",
        "kv put k v --at AT",
        "kv delete k --at AT",
        "kv update k --type counter --add 1 --at AT",
        "room AT friday",
        "room AT friday open",
        "room AT friday cast {}",
        "room AT friday close",
    ],
)
def test_server_that_is_not_a_node_is_reported(
    words: str, other_server: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_failing(words.replace("AT", other_server).split()) == (3, "no-node")
    result = capsys.readouterr()
    assert result.out == ""
    assert other_server in result.err


@pytest.mark.slow
def test_status_json_reports_why_a_node_is_unreachable(
    other_server: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http_requests, "REQUEST_TIMEOUT_S", 0.5)
    with socket.socket() as closed, socket.create_server(("127.0.0.1", 0)) as mute:
        closed.bind(("127.0.0.1", 0))
        addresses = [f"127.0.0.1:{each.getsockname()[1]}" for each in (closed, mute)]
        for at, word in zip(
            [*addresses, other_server], ["connection-refused", "hangs", "no-node"], strict=True
        ):
            assert masterless.main(["status", at, "--json"]) == 3
            result = capsys.readouterr()
            found = json.loads(result.out)
            assert (found["fine"], found["nodes"]) == (False, [])
            assert [reason["word"] for reason in found["reasons"]] == [word]
            assert found["reasons"][0]["text"] in result.err


@pytest.mark.slow
def test_status_is_healthy_only_if_no_node_is_down() -> None:
    assert build_status(view_at(QUIET), QUIET).fine
    dead = build_status(view_at(DEAD), DEAD)
    assert dead.agree
    assert not dead.fine
    removed = KILLED + 14 * SECOND
    off = build_status(view_at(removed, removed_story), removed)
    assert not off.fine
    assert "n4" in off.verdict


def test_status_names_every_node_that_makes_it_unhealthy() -> None:
    """`status` must name an unreachable node even if no peer has a membership record of it."""
    view = view_at(QUIET)
    n9 = NodeId("n9")
    report = build_status(replace(view, nodes={**view.nodes, n9: NodeView(n9)}), QUIET)
    assert report.agree
    assert not report.fine
    assert [reason.nodes for reason in report.reasons] == [[n9]]
    assert "n9" in report.verdict
    assert build_status(view, QUIET).reasons == []


def test_missing_quorum_is_unhealthy_even_if_nodes_agree() -> None:
    view = view_at(QUIET)
    nodes = {
        name: replace(node, filling_partitions=tuple(range(64)) if name != "n1" else ())
        for name, node in view.nodes.items()
    }
    result = build_status(replace(view, nodes=nodes), QUIET)
    assert result.agree
    assert not result.fine


def test_unreachable_node_has_null_statistics() -> None:
    n4 = next(node for node in build_status(view_at(DEAD), DEAD).nodes if node.name == "n4")
    assert (n4.keys, n4.hints, n4.filling, n4.faults) == (None, None, None, None)
    assert '"keys":null,"hints":null' in to_json(n4)


def test_active_faults_are_shown_and_are_informational() -> None:
    view = view_at(QUIET)
    n2 = NodeId("n2")
    faulty = replace(view.nodes[n2], faults=("cut from n1",))
    result = build_status(replace(view, nodes={**view.nodes, n2: faulty}), QUIET)
    assert result.fine
    assert result.nodes[1].faults == ["cut from n1"]
    assert any(line.endswith(" n2: cut from n1") for line in status_text(result))


def test_share_is_rounded_as_on_the_dashboard() -> None:
    result = build_status(view_at(QUIET), QUIET)
    node = replace(result.nodes[0], share=41 / 192)
    row = status_text(replace(result, nodes=[node]))[2]
    assert "21.4%" in row


def test_clock_skew_is_attributed_to_the_node_or_the_local_machine() -> None:
    view, day = view_at(QUIET), 86_400 * SECOND

    def result(**ahead: int) -> str:
        nodes = {n: replace(row, clock_ahead_us=ahead.get(n, 0)) for n, row in view.nodes.items()}
        report = build_status(replace(view, nodes=nodes), QUIET)
        assert report.fine
        return report.verdict

    assert result(n3=30 * day).endswith(" n3's clock is 30 days ahead.")
    ours = result(**dict.fromkeys(("n1", "n2", "n3", "n4"), 5 * SECOND))
    assert "This computer's clock is 5.0 s behind. n5's clock is 5.0 s behind." in ours
