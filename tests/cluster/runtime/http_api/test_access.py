"""Tests of token scopes, token sources and TLS in the HTTP API."""

from __future__ import annotations

import asyncio
import ssl
from datetime import UTC, datetime, timedelta
from http.client import HTTPSConnection
from pathlib import Path

import pytest
from cryptography import x509

from cluster.protocol.messages import ReadResponse, WriteResponse
from cluster.protocol.records.versions import EMPTY
from cluster.runtime.http_api import http_client
from cluster.runtime.http_api.access import AccessTokens
from cluster.runtime.http_api.certificate import FAILURES_BEFORE_WARNING, Certificate
from cluster.runtime.http_api.http import HttpRequest
from cluster.runtime.http_api.token_file import read_token_lines
from cluster.util.text_files import SecretError, SecretFile
from tests.cluster.runtime.failures import raises_kind
from tests.cluster.runtime.http_api.certificates import certificate
from tests.cluster.runtime.http_api.fake_node import N1, FakeNode, exchange, http, parse, window

READ, WRITE, ADMIN = "reads-and-no-more", "writes-and-reads-", "admin-and-writes-"
LIST = f"# who may what\n\nread {READ}\nwrite {WRITE}\nadmin  {ADMIN}\n"


def tokens(path: Path, text: str = LIST) -> AccessTokens:
    path.write_text(text)
    return AccessTokens(path)


@pytest.mark.parametrize(
    ("shown", "outcome"),
    [
        ("", [200, 401, 401, 401, 401]),
        ("Bearer nobody-knows-this-one", [200, 401, 401, 401, 401]),
        (f"Basic {ADMIN}", [200, 401, 401, 401, 401]),
        (f"Bearer {READ}", [200, 404, 403, 403, 403]),
        (f"Bearer {WRITE}", [200, 404, 201, 403, 403]),
        (f"bearer {ADMIN}", [200, 404, 201, 200, 200]),
    ],
)
async def test_token_grants_its_scope_and_all_lower_scopes(
    tmp_path: Path, shown: str, outcome: list[int]
) -> None:
    node = FakeNode()
    written = WriteResponse("ok", (N1,), 1, {"n1.1.1": 1}, 1)
    node.answer = lambda asked: {
        "GetRequest": ReadResponse(EMPTY, (N1,), 1),
        "PutRequest": written,
    }.get(type(asked).__name__)
    headers = {"Authorization": shown} if shown else {}
    requests = (
        http("GET", "/healthz", **headers),
        http("GET", "/kv/a", **headers),
        http("PUT", "/kv/a", **headers),
        http("POST", "/fault", b'{"kind": "heal"}', **headers),
        http("POST", "/command", b'{"command": "leave"}', **headers),
    )
    async with window(node, tokens(tmp_path / "t")) as address:
        assert [parse(await exchange(address, sent))[0] for sent in requests] == outcome


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("", "no-token"),
        ("just-a-token-of-somebody\n", "bad-token-list"),
        ("read short\n", "token-too-short"),
    ],
)
def test_insecure_token_file_is_rejected(tmp_path: Path, text: str, kind: str) -> None:
    with raises_kind(SecretError, kind):
        tokens(tmp_path / "t", text)


def test_commands_read_the_token_from_the_environment_or_a_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert http_client.token_header() == {}
    (tmp_path / "list").write_text(LIST)
    (tmp_path / "mine").write_text(f"{READ}\n")
    for name, token in (("list", ADMIN), ("mine", READ)):
        monkeypatch.setenv("MASTERLESS_TOKEN_FILE", str(tmp_path / name))
        assert http_client.token_header() == {"Authorization": f"Bearer {token}"}
    monkeypatch.setenv("MASTERLESS_TOKEN", WRITE)
    assert http_client.read_env_token() == WRITE
    # A token file that a container platform mounts can end in a newline.
    monkeypatch.setenv("MASTERLESS_TOKEN", f"{WRITE}\r\n")
    assert http_client.read_env_token() == WRITE


@pytest.mark.parametrize("scope", ["admin ", "read\t", ""])
def test_node_and_commands_take_the_rest_of_the_line_and_warn_about_a_space(
    scope: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    capsys: pytest.CaptureFixture[str],
) -> None:
    token = "fedcba9876543210fedc  # laptop"
    node = tokens(tmp_path / "node", f"{LIST}{scope or 'read '}{token}\n")
    (tmp_path / "command").write_text(f"{LIST}\n{scope}{token}\n")
    monkeypatch.setenv("MASTERLESS_TOKEN_FILE", str(tmp_path / "command"))
    for _ in range(2):
        headers = {"authorization": http_client.token_header()["Authorization"]}
        node.require_scope(HttpRequest("GET", "/", "", headers), "read")
    assert http_client.read_env_token() == token
    (logged,), (printed,) = caplog.messages, capsys.readouterr().err.splitlines()
    assert f"{tmp_path / 'node'}, line 6" in logged
    assert f"{tmp_path / 'command'}, line 7" in printed
    assert not [word for word in ("fedc", "laptop") if word in logged + printed]


def test_warning_about_a_label_says_that_the_whole_line_is_sent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "token"
    file.write_text(f"prod {WRITE}\n")
    monkeypatch.setenv("MASTERLESS_TOKEN_FILE", str(file))
    assert http_client.read_env_token() == f"prod {WRITE}"
    assert capsys.readouterr().err.endswith(
        f"{file}, line 1: the first word isn't a scope (read, write or admin), so the whole line "
        "is sent as the token. Remove any label or comment from the line.\n"
    )


@pytest.mark.parametrize("typed", ["“a-token”", "a token\nX-Header: of ours"])
def test_token_that_is_invalid_in_a_header_is_rejected(
    typed: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MASTERLESS_TOKEN", typed)
    with pytest.raises(SecretError, match=r"^MASTERLESS_TOKEN ") as refused:
        http_client.token_header()
    assert typed not in str(refused.value)


async def test_http_api_serves_tls(tmp_path: Path) -> None:
    chain, private = certificate(tmp_path)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(chain, private)

    def ask(address: str) -> int:
        trusting = ssl.create_default_context(cafile=str(chain))
        connection = HTTPSConnection(address, timeout=5, context=trusting)
        connection.request("GET", "/healthz")
        status = connection.getresponse().status
        connection.close()
        return status

    async with window(FakeNode(), tls=server) as address:
        assert await asyncio.to_thread(ask, address) == 200


@pytest.mark.slow
@pytest.mark.parametrize(("old_rsa", "new_rsa"), [(False, False), (False, True), (True, False)])
async def test_renewed_certificate_is_used_without_a_restart(
    tmp_path: Path, old_rsa: bool, new_rsa: bool
) -> None:
    """The server keeps using the old TLS certificate while the new certificate's private key hasn't
    been written yet, or while the new files are invalid.
    """
    first, later = datetime(2030, 1, 1, tzinfo=UTC), datetime(2030, 3, 1, tzinfo=UTC)
    (tmp_path / "new").mkdir()
    files = certificate(tmp_path, first, rsa_key=old_rsa)
    new = certificate(tmp_path / "new", later, rsa_key=new_rsa)
    held = Certificate(*files)

    async def ends(address: str) -> datetime:
        host, _, port = address.rpartition(":")
        shown = await asyncio.to_thread(ssl.get_server_certificate, (host, int(port)))
        return x509.load_pem_x509_certificate(shown.encode()).not_valid_after_utc

    async with window(FakeNode(), tls=held.context) as address:
        assert await ends(address) == first
        outcome = held.reload_and_check_expiry(first - timedelta(days=2))
        assert "2030-01-01" in outcome
        assert held.reload_and_check_expiry(first - timedelta(days=1, hours=2)) == "", "once a day"
        files[0].write_bytes(new[0].read_bytes())
        outcome = "".join(
            held.reload_and_check_expiry(first - timedelta(days=30))
            for _ in range(FAILURES_BEFORE_WARNING)
        )
        assert outcome.count(str(files[1])) == 1
        assert await ends(address) == first
        files[1].write_bytes(new[1].read_bytes())
        assert held.reload_and_check_expiry(first) == ""
        assert await ends(address) == later


@pytest.mark.parametrize(
    ("path", "token", "headers", "counted"),
    [
        ("/kv/a%20b?w=x", WRITE, {}, [("keys", "bad number", b"a b")]),
        ("/kv/k", READ, {}, [("keys", "not allowed", b"k")]),
        ("/kv/k", WRITE, {"Content_Length": "9999999"}, [("keys", "body too long", b"k")]),
        ("/kv/k", "wrong", {"Content_Length": "9999999"}, [("keys", "body too long", b"")]),
        ("/kv/k", "wrong", {"X_Name": "é"}, [("keys", "bad header", b"")]),
        ("/kv/k", WRITE, {"Origin": "http://site.example"}, [("keys", "wrong origin", b"")]),
        ("/rooms/r", "wrong", {}, [("rooms", "no token", b"")]),
        ("/facts", "wrong", {}, []),
        ("/kv/counted-by-the-node", WRITE, {}, []),
    ],
)
async def test_early_refusal_is_counted_with_only_an_authenticated_key(
    tmp_path: Path, path: str, token: str, headers: dict[str, str], counted: list[object]
) -> None:
    node = FakeNode()
    async with window(node, tokens(tmp_path / "tokens")) as address:
        await exchange(address, http("PUT", path, Authorization=f"Bearer {token}", **headers))
    assert [(each.service, each.code, each.key) for each in node.refused] == counted


def test_short_lived_certificate_warns_only_when_its_renewal_is_overdue(tmp_path: Path) -> None:
    ends = datetime(2020, 1, 2, tzinfo=UTC)  # The certificate lasts for one day.
    loaded = Certificate(*certificate(tmp_path, ends))
    assert loaded.reload_and_check_expiry(ends - timedelta(hours=8)) == ""
    assert loaded.reload_and_check_expiry(ends - timedelta(hours=4)) != ""


def test_old_spelling_of_the_admin_scope_is_converted(tmp_path: Path) -> None:
    path = tmp_path / "tokens"
    path.write_text(f"hurt {ADMIN}\n")
    (line,) = read_token_lines(SecretFile(path))
    assert (line.scope, line.token) == ("admin", ADMIN.encode())
