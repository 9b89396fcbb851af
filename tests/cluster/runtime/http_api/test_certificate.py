"""Tests of a node's own certificate: its dates, and an encrypted or weak key."""

from __future__ import annotations

import ssl
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from warnings import catch_warnings

import pytest
from cryptography.hazmat.primitives import serialization

from cluster.runtime.clock import now as now_us
from cluster.runtime.http_api.certificate import FAILURES_BEFORE_WARNING, Certificate
from cluster.util.text_files import SecretError
from tests.cluster.runtime.http_api.certificates import Authority, certificate
from tests.compat.support import ROOT

LOAD = """
import sys
from pathlib import Path
from cluster.runtime.http_api.certificate import Certificate
from cluster.util.text_files import SecretError
try:
    Certificate(Path(sys.argv[1]), Path(sys.argv[2]))
except SecretError as error:
    print(error)
"""


def encrypt(key: Path, form=serialization.PrivateFormat.PKCS8) -> None:
    private = serialization.load_pem_private_key(key.read_bytes(), None)
    encryption = serialization.BestAvailableEncryption(b"sesame")
    key.write_bytes(private.private_bytes(serialization.Encoding.PEM, form, encryption))


def load_without_terminal(files: tuple[Path, Path], typed: str) -> tuple[str, str]:
    """Return the error message and standard error. `typed` is the content of standard input."""
    source = files[0].with_name("input")
    source.write_text(typed)
    with source.open() as stdin:
        done = subprocess.run(
            [sys.executable, "-c", LOAD, *files],
            stdin=stdin,
            capture_output=True,
            text=True,
            cwd=ROOT,
            start_new_session=True,
            timeout=120,
            check=True,
        )
    return done.stdout, done.stderr


def test_certificate_that_is_not_valid_yet_causes_one_warning_a_day(tmp_path) -> None:
    loaded = Certificate(*certificate(tmp_path))
    assert "2020-01-01" in loaded.reload_and_check_expiry(datetime(2019, 12, 1, tzinfo=UTC))
    assert not loaded.reload_and_check_expiry(datetime(2019, 12, 1, 23, tzinfo=UTC))
    assert not loaded.reload_and_check_expiry(datetime(2020, 1, 1, tzinfo=UTC))


def test_node_warns_about_every_certificate_in_its_chain(tmp_path) -> None:
    upper = Authority("upper", (-400, 5), parent=Authority("root"))
    lower = Authority("lower", (-400, 3), parent=upper)
    chain = tmp_path / "chain.pem"
    chain.write_bytes(lower.issue() + lower.pem + upper.pem)
    today = datetime.fromtimestamp(now_us() / 1e6, UTC)
    warning = Certificate(chain, chain).reload_and_check_expiry(today)
    assert ("CN=lower" in warning, "CN=upper" in warning) == (True, True)


def test_expiry_is_logged_even_shortly_after_a_warning(tmp_path) -> None:
    ends, minute = datetime(2030, 1, 1, tzinfo=UTC), timedelta(minutes=1)
    loaded = Certificate(*certificate(tmp_path, ends))
    warned = [bool(loaded.reload_and_check_expiry(ends + n * minute)) for n in (-2, -1, 0, 1)]
    assert warned == [True, False, True, False]


def test_weak_key_is_rejected_with_the_reason_of_openssl(tmp_path) -> None:
    pem = tmp_path / "weak.pem"
    pem.write_bytes(Authority("root").issue(is_weak=True))
    with pytest.raises(SecretError, match="EE_KEY_TOO_SMALL"):
        Certificate(pem, pem)


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
@pytest.mark.parametrize("form", ["PKCS8", "TraditionalOpenSSL"])
def test_encrypted_key_without_a_terminal(tmp_path, form) -> None:
    files = certificate(tmp_path)
    encrypt(files[1], getattr(serialization.PrivateFormat, form))
    error, prompts = load_without_terminal(files, "")
    assert ("no pass phrase was entered" in error, prompts) == (True, "")
    assert "pass phrase is wrong" in load_without_terminal(files, "barley\n")[0]
    assert not load_without_terminal(files, "sesame\n")[0]


def test_running_node_reports_that_a_renewed_key_is_encrypted(tmp_path) -> None:
    files = certificate(tmp_path)
    loaded = Certificate(*files)
    encrypt(files[1])
    now = datetime(2030, 1, 1, tzinfo=UTC)
    warnings = [loaded.reload_and_check_expiry(now) for _ in range(FAILURES_BEFORE_WARNING)]
    assert "the key is encrypted" in warnings[-1]


def test_chain_with_the_serial_number_zero_causes_no_warning(tmp_path, monkeypatch) -> None:
    # The library can't create such a certificate, so the test changes the serial number's byte.
    monkeypatch.setattr("cryptography.x509.random_serial_number", lambda: 1)
    root = Authority("root", days=(-400, 2))
    encoded = ssl.PEM_cert_to_DER_cert(root.pem.decode())
    version_and_serial = b"\xa0\x03\x02\x01\x02\x02\x01"
    encoded = encoded.replace(version_and_serial + b"\x01", version_and_serial + b"\x00")
    pem = tmp_path / "chain.pem"
    pem.write_bytes(root.issue() + ssl.DER_cert_to_PEM_cert(encoded).encode())
    with catch_warnings(record=True, action="always") as caught:
        loaded = Certificate(pem, pem)
    assert not caught
    assert "CN=root" in loaded.reload_and_check_expiry(datetime.fromtimestamp(now_us() / 1e6, UTC))
