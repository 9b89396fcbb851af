"""Certificates and certificate authorities for tests."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID

from cluster.runtime.clock import now

HOSTNAME = x509.DNSName("localhost")
IP = x509.IPAddress(ip_address("127.0.0.1"))
PEM = serialization.Encoding.PEM


class Authority:
    """A root CA, or an intermediate CA if it has a `parent`."""

    def __init__(self, name: str, days=(-400, 400), parent: Authority | None = None) -> None:
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        is_ca = x509.BasicConstraints(True, None)
        self.pem = (parent or self)._sign(self._name, self._key, [is_ca], days)

    def _sign(self, subject, key, extensions, days) -> bytes:
        starts, ends = (datetime.fromtimestamp(now() / 1e6 + each * 86_400, UTC) for each in days)
        builder = x509.CertificateBuilder(
            self._name, subject, key.public_key(), x509.random_serial_number(), starts, ends
        )
        for extension in extensions:
            builder = builder.add_extension(extension, critical=False)
        return builder.sign(self._key, hashes.SHA256()).public_bytes(PEM)

    def issue(self, name=HOSTNAME, days=(-1, 90), *, usage=None, is_weak: bool = False) -> bytes:
        """Return a certificate and its key. `days` has the start and the end, counted from now."""
        key = ec.generate_private_key(ec.SECP256R1())
        if is_weak:
            key = rsa.generate_private_key(65_537, 1_024)
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "a node")])
        private = key.private_bytes(
            PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        extensions: list[x509.ExtensionType] = [x509.SubjectAlternativeName([name])]
        if usage is not None:
            extensions.append(x509.ExtendedKeyUsage([usage]))
        return self._sign(subject, key, extensions, days) + private


def certificate(
    folder: Path,
    ends: datetime = datetime(2100, 1, 1, tzinfo=UTC),
    *,
    rsa_key: bool = False,
    hosts: Sequence[str] = ("127.0.0.1",),
) -> tuple[Path, Path]:
    """Write a self-signed certificate for the IP addresses `hosts`, and its private key."""
    key = (
        rsa.generate_private_key(65_537, 2_048)
        if rsa_key
        else ec.generate_private_key(ec.SECP256R1())
    )
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "n1")])
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(datetime(2020, 1, 1, tzinfo=UTC))
        .not_valid_after(ends)
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ip_address(host)) for host in hosts]),
            critical=False,
        )
        .sign(key, hashes.SHA256())
    )
    chain, private = folder / "cert.pem", folder / "key.pem"
    chain.write_bytes(made.public_bytes(serialization.Encoding.PEM))
    private.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
    )
    return chain, private
