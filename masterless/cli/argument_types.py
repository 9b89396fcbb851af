"""Converters that validate the text of command-line arguments."""

from __future__ import annotations

import argparse
import os
import re
import sys
from pathlib import Path
from typing import Final

from cluster.observe.polling.registry import (
    ENGINES,
    contains_secret,
    describe_secret_in_address,
    example_addresses,
)
from cluster.util.input_limits import STANDARD_INPUT_BYTES_MAX, InputLimitError, read_stream
from cluster.util.output_files import OutputKind, check_replaceable, export_kind
from masterless.cli.errors import EXIT_USAGE, CommandError, UnknownClusterError, exit_on_error
from masterless.cli.parser import suggest_closest

ROOM_NAME: Final = r"^[A-Za-z0-9_~-][A-Za-z0-9_.~-]{0,63}\Z"
"""Copy of `cluster.values.rooms.ROOM_NAME_PATTERN`, which is too slow to import for `--help`."""
HOST = r"|\[[0-9A-Fa-f:.]+\]|[0-9A-Fa-f]*:[0-9A-Fa-f:.]*|[\w-]{1,63}(\.[\w-]{1,63})*"


ERLANG: Final = re.compile(r"[\w.+~-]+@[\w.-]+(,[\w.+~-]+@[\w.-]+)*(\?\S*)?\Z", re.ASCII)
"""Pattern for a list of Erlang node names. It excludes colons, so a match cannot contain a
password.
"""


class ConfiguredAddress(str):
    """The address of a cluster in config.toml, with the route that every command must take."""

    name: str
    via: str | None
    maps: tuple[str, ...]


def address(text: str) -> str:
    """Parse and normalise a cluster address.

    A node's address is HOST:PORT, optionally with an http:// or https:// prefix, or only PORT for
    this machine. Any other scheme selects an external system (see `cluster.observe.polling.registry`). A bare
    name refers to a cluster in config.toml.
    """
    return _resolve_address(text, offers_external=True)


def parse_node_address(text: str) -> str:
    """Parse the address for a command that rejects external systems. Its errors don't offer them."""
    return _resolve_address(text, offers_external=False)


RING_KEY_ADVICE: Final = "To show the owners of a key, put --key before it."


def parse_ring_address(text: str) -> str:
    """Parse the address of `ring`, where users also expect to name a key."""
    advice = "" if "://" in text else RING_KEY_ADVICE
    return _resolve_address(text, offers_external=True, advice=advice)


ADDRESS_TYPES: Final = (address, parse_node_address, parse_ring_address)


def _resolve_address(text: str, *, offers_external: bool, advice: str = "") -> str:
    """Parse an address or a cluster's name. An error ends with the address of the user's node that
    has this name, and otherwise with `advice`.

    `text` is visible in the process list, so it must not contain a secret. That rule doesn't apply to
    the address of a cluster in config.toml.
    """
    if contains_secret(text):
        raise argparse.ArgumentTypeError(describe_secret_in_address(text))
    try:
        return _configured_address(text) or _parse_address(text, offers_external=offers_external)
    except (argparse.ArgumentTypeError, UnknownClusterError) as error:
        if advice := _describe_node_addresses(text) or advice:
            separator = " " if str(error).endswith("?") else ". "
            error.args = (f"{error}{separator}{advice}",)
        raise


def _describe_node_addresses(name: str) -> str:
    """Return the HTTP address of each of the user's nodes with this name, or an empty string."""
    from cluster.observe.sources.own_clusters import running_clusters

    return " ".join(
        f"For {name} of your `{cluster.command}` (process {cluster.pid}), use {node.http_address}."
        for cluster in running_clusters()
        for node in cluster.nodes
        if node.name == name
    )


def _configured_address(name: str) -> ConfiguredAddress | None:
    if not re.fullmatch(r"[\w-]*[^\W\d][\w-]*", name):
        return None
    from masterless.cli.settings import configured_clusters, lookup_cluster_address, settings_path

    configured = lookup_cluster_address(name)
    if not configured:
        return None
    try:
        stored = ConfiguredAddress(_parse_address(configured, offers_external=True))
    except argparse.ArgumentTypeError as error:
        raise CommandError(f"{settings_path()}, cluster {name}: {error}", EXIT_USAGE) from None
    cluster = configured_clusters()[name]
    stored.name, stored.via, stored.maps = name, cluster.via, cluster.maps
    return stored


def address_to_type(parsed: str) -> str:
    """Return the argument with which another command reaches a node in the same way."""
    from cluster.runtime.http_api.http_client import is_tls_enabled

    if isinstance(parsed, ConfiguredAddress):
        return parsed.name
    return f"https://{parsed}" if is_tls_enabled() else parsed


def _parse_address(text: str, *, offers_external: bool) -> str:
    scheme, separator, rest = text.partition("://")
    scheme = scheme.lower()
    if separator and scheme in ENGINES:
        return f"{scheme}://{rest}"
    if separator and scheme in ("http", "https"):
        text = rest
    host, _, port = text.removesuffix("/").rpartition(":")
    valid_host = len(host) <= 253 and re.fullmatch(HOST, host)
    if not valid_host or not (port.isascii() and port.isdigit() and 0 < int(port) < 65_536):
        given_scheme = scheme if separator else ""
        message = _describe_invalid_address(text, given_scheme, offers_external=offers_external)
        raise argparse.ArgumentTypeError(message)
    if scheme == "https":
        from cluster.runtime.http_api.http_client import enable_tls

        enable_tls()
    if ":" in host and not host.startswith("["):
        host = f"[{host}]"
    return f"{host or '127.0.0.1'}:{port}"


def _describe_invalid_address(text: str, scheme: str, *, offers_external: bool) -> str:
    """Return the error message. It omits a login and a query, which might contain a secret."""
    forms = "Use HOST:PORT for a node's HTTP API"
    login = "this command takes no user name"
    if offers_external:
        if not scheme and ERLANG.match(text):
            return f"to connect to an Erlang node, use erlang://{text}"
        if re.fullmatch(r"[a-z]+", scheme) and (suggestion := suggest_closest(scheme, ENGINES)):
            return f"invalid address: unknown scheme {scheme}://; {suggestion}"
        forms += f", or one of {', '.join(example_addresses())}"
        login = (
            "a user name is valid only after the scheme of an external system, as in "
            "couchdb://USER@HOST:PORT"
        )
    if "@" in text:
        return f"invalid address: {login}. {forms}"
    shown = re.sub(r"\?.+", "?...", text, flags=re.DOTALL)
    return f"invalid address {shown!r}. {forms}"


def parse_room_name(text: str) -> str:
    if not re.match(ROOM_NAME, text):
        advice = (
            "use 1 to 64 letters, digits or the characters - _ . ~, and do not start with a dot"
        )
        raise argparse.ArgumentTypeError(f"invalid room name {text!r}: {advice}")
    return text


def parse_header_value(text: str) -> str:
    """Validate a value for an HTTP header, such as a causal context or a content type."""
    if not (text.isascii() and text.isprintable()):
        raise argparse.ArgumentTypeError("the value must contain only printable ASCII characters")
    return text


def parse_whole_number(
    text: str, minimum: int, maximum: int, value_name: str, error_hint: str
) -> int:
    """Parse a number from `minimum` to `maximum`. `value_name` and `error_hint` describe it in the error message."""
    if not (text.isascii() and text.isdigit() and minimum <= int(text) <= maximum):
        raise argparse.ArgumentTypeError(f"invalid {value_name} {text!r}: must be {error_hint}")
    return int(text)


def parse_node_count(text: str) -> int:
    return parse_whole_number(text, 1, 30, "number of nodes", "a whole number from 1 to 30")


def parse_replica_count(text: str) -> int:
    """Parse a number of replicas. The limit is `REPLICAS_MAX` of `cluster.runtime.options`."""
    return parse_whole_number(text, 1, 9, "number of replicas", "a whole number from 1 to 9")


def parse_partition_count(text: str) -> int:
    """Parse a number of partitions. The limit is `PARTITIONS_MAX` of `cluster.runtime.options`."""
    name, hint = "number of partitions", "a power of two from 1 to 4096"
    count = parse_whole_number(text, 1, 4_096, name, hint)
    if count.bit_count() != 1:
        raise argparse.ArgumentTypeError(f"invalid {name} {text!r}: must be {hint}")
    return count


def port(text: str) -> int:
    """Parse a TCP port number. Port 0 selects a free port."""
    return parse_whole_number(text, 0, 65_535, "port", "between 0 and 65535")


def parse_seconds(text: str) -> float:
    """Parse a positive duration in seconds, with an optional `s` suffix."""
    try:
        value = float(text.removesuffix("s"))
    except ValueError:
        value = 0.0
    if not 0 < value < 1e6:
        raise argparse.ArgumentTypeError(
            f"invalid duration {text!r}: must be a positive number of seconds, less than 1000000"
        )
    return value


def parse_fraction(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = -1.0
    if not 0 <= value <= 1:
        raise argparse.ArgumentTypeError(f"invalid fraction {text!r}: must be between 0 and 1")
    return value


def parse_non_negative_int(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 12):
        raise argparse.ArgumentTypeError(f"invalid number {text!r}: must be a non-negative integer")
    return int(text)


def parse_milliseconds(text: str) -> int:
    """Parse an integer number of milliseconds between 0 and 60,000."""
    return parse_whole_number(text, 0, 60_000, "duration", "between 0 and 60000 milliseconds")


def read_standard_input() -> bytes:
    """Read all of standard input, for an argument that was given as `-`."""
    if sys.stdin.name == os.devnull:  # `masterless.main` substitutes this for a closed stream.
        raise CommandError("cannot read the value because standard input is closed", EXIT_USAGE)
    with exit_on_error(EXIT_USAGE, InputLimitError):
        return read_stream(sys.stdin.buffer, "standard input", STANDARD_INPUT_BYTES_MAX)


def parse_output_file(text: str) -> str:
    """Check that an output file can be written, without creating it."""
    folder = os.path.dirname(text) or "."
    if os.path.isdir(text):
        raise argparse.ArgumentTypeError(f"{text!r} is a directory, not a file")
    if not os.path.isdir(folder):
        raise argparse.ArgumentTypeError(
            f"cannot write {text!r}: directory {folder!r} does not exist"
        )
    if not os.access(text if os.path.exists(text) else folder, os.W_OK):
        raise argparse.ArgumentTypeError(f"cannot write {text!r}: permission denied")
    return text


def parse_output_of_kind(text: str, kind: OutputKind) -> str:
    """Check that an output file can be written without destroying another file."""
    parse_output_file(text)
    try:
        check_replaceable(Path(text), kind)
    except OSError as error:
        raise argparse.ArgumentTypeError(f"cannot write {text!r}: {error.strerror}") from None
    return text


def parse_export_file(text: str) -> str:
    return parse_output_of_kind(text, export_kind(Path(text)))


def parse_output_directory(text: str) -> str:
    """Check that an output directory is writable or can be created, without creating it."""
    nearest = os.path.abspath(text)
    while not os.path.lexists(nearest):
        nearest = os.path.dirname(nearest)
    if not os.path.isdir(nearest):
        raise argparse.ArgumentTypeError(f"cannot create {text!r}: {nearest!r} is not a directory")
    if not os.access(nearest, os.W_OK | os.X_OK):
        raise argparse.ArgumentTypeError(f"cannot write to {text!r}: permission denied")
    return text
