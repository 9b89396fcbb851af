"""Helpers for tests that reach real nodes on other loopback addresses or over TLS."""

from __future__ import annotations

import shutil
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from masterless.adapters.erlang.adapter import ErlangAdapter, open_engine
from tests.masterless.adapters.erlang.beams import HOST, Beam, Beams

_ERL: Final = shutil.which("erl")
HAS_TLS: Final = _ERL is not None and any(Path(_ERL).resolve().parents[1].glob("lib/ssl-*"))


async def start_node(cluster: Beams, name: str, *options: str) -> Beam:
    """Start a node that listens on the loopback address in its name."""
    address = ip_address(name.partition("@")[2])
    fields = address.packed if address.version == 4 else (0,) * 7 + (1,)
    return await cluster.node(name, *options, interface=f"{{{','.join(map(str, fields))}}}")


@asynccontextmanager
async def opened(address: str) -> AsyncGenerator[ErlangAdapter]:
    """Open the adapter for an address, and close it afterwards."""
    scheme, _, rest = address.partition("://")
    adapter = open_engine(scheme, rest, None)
    try:
        yield adapter
    finally:
        await adapter.close()


def issue(folder: Path, name: str, issuer: str = "") -> tuple[Path, Path]:
    """Write a certificate for 127.0.0.1 and its key. Without an issuer, it is a self-signed CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    cert_file, key_file = folder / f"{name}.pem", folder / f"{name}.key"
    key_file.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
    )
    signer = serialization.load_pem_private_key(
        (folder / f"{issuer or name}.key").read_bytes(), None
    )
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]))
        .issuer_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, issuer or name)]))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(datetime(2020, 1, 1, tzinfo=UTC))
        .not_valid_after(datetime(2049, 1, 1, tzinfo=UTC))
        .add_extension(x509.BasicConstraints(ca=not issuer, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address(HOST))]), False)
        .sign(signer, hashes.SHA256())
    )
    cert_file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    return cert_file, key_file
