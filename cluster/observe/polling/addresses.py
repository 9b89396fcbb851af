"""Parses the hosts, options and password file in the address of an external system."""

from __future__ import annotations

import os
import ssl
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from typing import Final, NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit

from cluster.client.network.tls import client_context
from cluster.observe.polling.registry import EngineError, describe_secret_in_address
from cluster.util.input_limits import PASSWORD_FILE_BYTES_MAX, read_file
from cluster.util.text_files import decode_text
from cluster.values.members import Address

TLS_OPTIONS: Final = ("cacert", "cert", "key")
"""The address options that specify TLS files."""
_PATH_IGNORED: Final = ("etcd", "etcds")
"""Schemes for which earlier releases accepted and ignored a path."""


class ConnectOptions(NamedTuple):
    """The nodes, the credentials and the TLS settings that an address specifies."""

    addresses: list[Address]
    user: str
    password: str
    tls: ssl.SSLContext | None
    extra: Mapping[str, str] = {}
    """The values of the options that only this system has."""
    password_file: str = ""


def parse_connect_options(
    scheme: str,
    location: str,
    default_port: int,
    environment_prefix: str,
    *,
    tls: bool,
    extra_options: tuple[str, ...] = (),
) -> ConnectOptions:
    """Parse an address of the form `[USER@]HOST:PORT,...[?OPTIONS]`. Raises ValueError or
    EngineError on failure.

    The options in `extra_options` and `password-file` are always accepted. If `tls` is set, the options in
    `TLS_OPTIONS` are also accepted. The defaults come from the environment variables PREFIX_USER, PREFIX_PASSWORD,
    PREFIX_CACERT, PREFIX_CERT and PREFIX_KEY, where PREFIX is `environment_prefix`.
    """

    def read_env_var(name: str, default: str = "") -> str:
        return os.environ.get(f"{environment_prefix}_{name.upper()}", default)

    base, separator, query = location.partition("?")
    user, _, hosts = base.rpartition("@")
    addresses, options = parse_hosts_and_options(hosts + separator + query, default_port)
    file = options.pop("password-file", "")
    if "://" in user:
        form = f"{scheme}://USER@HOST:PORT,HOST:PORT"
        raise EngineError(f"specify the scheme and the user only once, as in {form}")
    if ":" in user:
        raise EngineError(describe_secret_in_address(f"{scheme}://"))
    if "/" in hosts.rstrip("/") and scheme not in _PATH_IGNORED:
        raise EngineError(f"the address cannot contain a path; use {scheme}://HOST:PORT")
    default_user, _, password = read_env_var("user").partition(":")
    user = unquote(user) or default_user
    password = read_password_file(file) if file else read_env_var("password", password)
    if file and not user:
        raise EngineError(f"--password-file requires a user name; use {scheme}://USER@{hosts}")
    if not tls and (misplaced := sorted(options.keys() & TLS_OPTIONS)):
        raise EngineError(f"the option {misplaced[0]}= requires TLS; use {scheme}s://")
    reject_unknown_options(
        scheme, options, (*extra_options, "password-file", *(TLS_OPTIONS if tls else ()))
    )
    values = {name: options[name] for name in extra_options if name in options}
    if not tls:
        return ConnectOptions(addresses, user, password, None, values, password_file=file)
    ca, cert, key = (options.get(name) or read_env_var(name) for name in TLS_OPTIONS)
    if "key" in options and not cert:
        raise EngineError("the option key= requires a client certificate; add cert=FILE")
    try:
        context = client_context(ca, cert, key if cert else "")
    except OSError as error:  # This includes SSL errors.
        files = ", ".join(file for file in (ca, cert, key if cert else "") if file)
        detail = f"{error.strerror or error} ({error.filename or files or '$SSL_CERT_FILE'})"
        raise EngineError(f"cannot use a TLS file: {detail}") from None
    return ConnectOptions(addresses, user, password, context, values, password_file=file)


def reject_unknown_options(scheme: str, names: Iterable[str], known: Collection[str]) -> None:
    """Raise EngineError if an option is not in `known`. The message omits the option, because it
    could be part of a password.
    """
    if any(name not in known for name in names):
        accepted = ", ".join(f"{name}=" for name in known)
        raise EngineError(f"the address has an unknown option; {scheme}:// accepts only {accepted}")


def parse_hosts_and_options(
    location: str, default_port: int
) -> tuple[list[Address], dict[str, str]]:
    """Parse `HOST:PORT,...?OPTIONS` into addresses and options.

    A port without a host uses the preceding host, so `db:7001,7002` lists two ports on `db`. `default_port`
    is the default port. Raises ValueError if a host or port is invalid.
    """
    host_list, _, query = location.partition("?")
    addresses: list[Address] = []
    for entry in map(str.strip, host_list.rstrip("/").split(",")):
        if addresses and entry.isascii() and entry.isdigit():
            entry = f"{addresses[-1].rpartition(':')[0]}:{entry}"
        parts = urlsplit(f"//{entry}")
        # In a nested URL, such as etcd://http://HOST, the scheme would be parsed as the host.
        if not parts.hostname or "://" in entry or " " in entry or parts.port == 0:
            raise ValueError(entry)
        addresses.append(format_address(parts.hostname, parts.port or default_port))
    return addresses, {key: values[-1] for key, values in parse_qs(query).items()}


def format_address(host: str, port: int | str) -> Address:
    """Return HOST:PORT, with brackets around an IPv6 address."""
    return Address(f"[{host}]:{port}" if ":" in host else f"{host}:{port}")


def read_password_file(file: str) -> str:
    """Read a password from a file. Raises EngineError if the file can't be read or is empty."""
    try:
        password = decode_text(_read_secret(os.path.expanduser(file)), file).strip()
    except OSError as error:
        raise EngineError(f"cannot read the password file {file}: {error.strerror}") from None
    if not password:
        raise EngineError(f"the password file {file} is empty")
    return password


def _read_secret(path: str) -> bytes:
    """Return the content of a file. A cluster is opened again when its pods change, so a regular
    file supplies its current content, and a pipe or a terminal is read only once.
    """
    if os.path.isfile(path) or not os.path.exists(path):
        return read_file(path, PASSWORD_FILE_BYTES_MAX)
    return _read_stream_once(path, os.stat(path).st_ino)


@lru_cache(maxsize=16)
def _read_stream_once(path: str, _inode: int) -> bytes:
    """Read a pipe or a device. The inode distinguishes the pipes that reuse a path in /dev/fd."""
    return read_file(path, PASSWORD_FILE_BYTES_MAX)
