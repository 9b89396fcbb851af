"""Tests of a node's own certificate: its start date, and an encrypted key."""

from __future__ import annotations

import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from cluster.api.certificate import FAILURES_BEFORE_WARNING, Certificate
from tests.api.certificates import certificate
from tests.compat.support import ROOT

LOAD = """
import sys
from pathlib import Path
from cluster.api.certificate import Certificate
from cluster.text_files import SecretError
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


@pytest.mark.real
@pytest.mark.wording
@pytest.mark.parametrize("form", ["PKCS8", "TraditionalOpenSSL"])
def test_encrypted_key_without_a_terminal(tmp_path, form) -> None:
    files = certificate(tmp_path)
    encrypt(files[1], getattr(serialization.PrivateFormat, form))
    error, prompts = load_without_terminal(files, "")
    assert ("no pass phrase was entered" in error, prompts) == (True, "")
    assert "pass phrase is wrong" in load_without_terminal(files, "barley\n")[0]
    assert not load_without_terminal(files, "sesame\n")[0]


@pytest.mark.wording
def test_running_node_reports_that_a_renewed_key_is_encrypted(tmp_path) -> None:
    files = certificate(tmp_path)
    loaded = Certificate(*files)
    encrypt(files[1])
    now = datetime(2030, 1, 1, tzinfo=UTC)
    warnings = [loaded.reload_and_check_expiry(now) for _ in range(FAILURES_BEFORE_WARNING)]
    assert "the key is encrypted" in warnings[-1]
