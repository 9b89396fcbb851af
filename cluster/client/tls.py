"""Builds the TLS context of every outgoing connection, to masterless nodes and to external systems."""

from __future__ import annotations

import os
import ssl

from cluster.input_limits import PEM_FILE_BYTES_MAX, check_regular_file


def client_context(ca_file: str = "", cert_file: str = "", key_file: str = "") -> ssl.SSLContext:
    """Return a context that verifies the server's certificate chain and host name. Raises `OSError`.

    Without `ca_file`, the context trusts the system's CAs, or those in `$SSL_CERT_FILE`.
    """
    default_ca_file = "" if ca_file else os.environ.get("SSL_CERT_FILE", "")
    if not os.path.exists(default_ca_file) or default_ca_file == os.devnull:
        default_ca_file = ""  # OpenSSL finds no CAs there, and continues.
    for file in (ca_file, default_ca_file, cert_file, key_file):
        if file:
            check_regular_file(file, PEM_FILE_BYTES_MAX)
    context = ssl.create_default_context(cafile=ca_file or None)
    # Python 3.13 and later set this flag. It rejects a CA without the key usage extension, which
    # `openssl req -x509` omits by default, and which curl, redis-cli and etcdctl don't require.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if cert_file:
        context.load_cert_chain(cert_file, key_file or None)
    return context
