"""Client TLS contexts accept a CA without a key usage extension, and still verify the server."""

from __future__ import annotations

import ssl
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from cluster.client.network.tls import client_context


def issue(folder: Path) -> tuple[str, ssl.SSLContext]:
    """Create a CA and a server certificate for `node`. Return the path of the CA's certificate, and
    the server's TLS context.
    """
    folder.mkdir()
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))

    def sign(name: str, owner: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> bytes:
        builder = x509.CertificateBuilder(
            x509.Name.from_rfc4514_string("CN=ca"),
            x509.Name.from_rfc4514_string(f"CN={name}"),
            owner.public_key(),
            x509.random_serial_number(),
        )
        builder = builder.not_valid_before(datetime(2020, 1, 1, tzinfo=UTC))
        builder = builder.not_valid_after(datetime(2100, 1, 1, tzinfo=UTC))
        signed = builder.add_extension(extension, critical=False).sign(ca_key, hashes.SHA256())
        return signed.public_bytes(serialization.Encoding.PEM)

    (folder / "ca.pem").write_bytes(sign("ca", ca_key, x509.BasicConstraints(True, None)))
    (folder / "node.pem").write_bytes(
        sign("node", key, x509.SubjectAlternativeName([x509.DNSName("node")]))
        + key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
    )
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(folder / "node.pem")
    return str(folder / "ca.pem"), server


def handshake(client: ssl.SSLContext, server: ssl.SSLContext, host: str) -> str | None:
    """Perform a TLS handshake in memory, and return the negotiated TLS version."""
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    client_end = client.wrap_bio(to_client, to_server, server_hostname=host)
    server_end = server.wrap_bio(to_server, to_client, server_side=True)
    for end in (client_end, server_end) * 3:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    return client_end.version()


def test_minimal_ca_is_accepted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ca_file, server = issue(tmp_path / "a")
    assert handshake(client_context(ca_file), server, "node")
    monkeypatch.setenv("SSL_CERT_FILE", ca_file)
    assert handshake(client_context(), server, "node")


def test_other_host_name_and_other_ca_are_rejected(tmp_path: Path) -> None:
    ca_file, server = issue(tmp_path / "a")
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(client_context(ca_file), server, "other")
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(client_context(issue(tmp_path / "b")[0]), server, "node")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("files", "culprit"),
    [
        (("junk", "", ""), "junk"),
        (("", "junk", "a/node.pem"), "junk"),
        (("", "a/ca.pem", ""), "a/ca.pem"),
        (("", "a/node.pem", "junk"), "junk"),
        (("", "a/node.pem", "b/node.pem"), "b/node.pem"),
    ],
)
def test_error_names_the_unusable_file(
    tmp_path: Path, files: tuple[str, str, str], culprit: str
) -> None:
    for folder in "ab":
        issue(tmp_path / folder)
    (tmp_path / "junk").write_text("secret\n")
    with pytest.raises(ssl.SSLError) as raised:
        client_context(*(name and str(tmp_path / name) for name in files))
    assert raised.value.filename == str(tmp_path / culprit)
    assert "_ssl.c" not in str(raised.value)


@pytest.mark.slow
def test_renewed_ca_file_replaces_the_trusted_ca(tmp_path: Path) -> None:
    ca_file, old_server = issue(tmp_path / "a")
    new_ca_file, new_server = issue(tmp_path / "b")
    client = client_context(ca_file)
    Path(ca_file).write_text("")
    assert handshake(client, old_server, "node")
    Path(new_ca_file).replace(ca_file)
    assert handshake(client, new_server, "node")
    for server, host in ((old_server, "node"), (new_server, "other")):
        with pytest.raises(ssl.SSLCertVerificationError):
            handshake(client, server, host)


@pytest.mark.slow
def test_renewed_client_certificate_is_used_once_its_key_matches(tmp_path: Path) -> None:
    ca_file, server = issue(tmp_path / "a")
    issue(tmp_path / "b")
    server.verify_mode = ssl.CERT_REQUIRED
    server.load_verify_locations(ca_file)
    cert, key = tmp_path / "cert", tmp_path / "key"
    for file in (cert, key):
        file.symlink_to(tmp_path / "b" / "node.pem")
    client = client_context(ca_file, str(cert), str(key))
    client.check_hostname = False
    for file in (cert, key):
        with pytest.raises(ssl.SSLCertVerificationError):
            handshake(client, server, "other")
        file.unlink()
        file.symlink_to(tmp_path / "a" / "node.pem")
    assert handshake(client, server, "other")


def test_error_for_a_directory_names_the_variable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path))
    with pytest.raises(OSError, match=r"SSL_CERT_FILE.*SSL_CERT_DIR"):
        client_context()
