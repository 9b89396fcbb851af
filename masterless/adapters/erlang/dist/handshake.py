"""Port mapper (epmd) lookups, cookie loading, and the handshake of distribution protocol version 6.

The cookie is read from `--cookie-file FILE` (`-` is standard input), or else from Erlang's default
locations. It is never taken from the address, because addresses appear in shell histories, in
process lists and on screens.

masterless connects as a hidden node. It omits the PUBLISHED flag, so the peer neither announces it
to other nodes nor connects them to it. The cookie itself is never sent, only a digest of the cookie
and the peer's challenge. The peer must prove in the same way that it knows the cookie.
"""

from __future__ import annotations

import asyncio
import os
import re
import sys
from functools import cache
from getpass import getpass
from hashlib import md5
from hmac import compare_digest
from pathlib import Path
from struct import pack, unpack_from
from typing import ClassVar, Final

from msgspec import Struct

from cluster.client.network.connections import open_streams
from cluster.observe.polling.addresses import format_address
from cluster.observe.polling.errors import PollError, PollErrorKind, describe_os_error
from cluster.util.text_files import decode_text

# --- port mapper (epmd) --------------------------------------------------------------------------

WITHIN_S: Final = 1.5
"""Timeout for the handshake and for each response, in seconds."""
PORT: Final = 4_369
PROTOCOL_VERSION: Final = 6
"""The supported version of the distribution protocol, which OTP 23 and later use."""
ANSWER_MAX: Final = 4_096
PORT_PLEASE2_REQ: Final = 122
PORT2_RESP: Final = 119
ALL_NAMES: Final = b"\x00\x01n"
NODE: Final = re.compile(r"[A-Za-z0-9_.+~-]{1,120}@[A-Za-z0-9_.:\[\]-]{1,120}\Z")
"""Pattern of a valid node name. Listed names that don't match are neither reported nor contacted.
"""


class ErlangError(PollError):
    """An error that occurred while polling an Erlang node. Each subclass defines a default for the
    error category, `kind`.
    """

    default_kind: ClassVar[PollErrorKind] = "other"

    def __init__(
        self, detail: str = "", kind: PollErrorKind | None = None, short: str = ""
    ) -> None:
        super().__init__(kind or self.default_kind, detail)
        self.short = short
        """A short form of `detail` for narrow terminals. Empty if there is none."""


class NodeExitedError(ErlangError):
    """Raised when the node is not running although its host is up."""

    default_kind = "unreachable"


class PersistentError(ErlangError):
    """A connection failure that retrying won't fix, such as a wrong cookie or a node that requires
    TLS. The node logs every such attempt.
    """


class CookieError(PersistentError):
    """Raised when the node uses a different cookie."""

    default_kind = "auth"


class NodeHungError(ErlangError):
    """Raised when the node accepts a connection or a call but doesn't respond in time."""

    default_kind = "timeout"


class NoResponseError(ErlangError):
    """The node didn't respond, and the cause is either the node or the network."""

    default_kind = "unreachable"


class NodeAtCapacityError(ErlangError):
    """Raised when the node closes a new connection immediately. This usually means that the node
    can't start another process to handle the connection.
    """

    default_kind = "closed"


class NameMismatchError(ErlangError):
    """Raised when the node that accepts a connection has a different name than expected."""

    def __init__(self, expected: str, actual: str, advice: str = "") -> None:
        advice = advice or f"use erlang://{actual}"
        super().__init__(f"the node at {expected} is named {actual}; {advice}")
        self.actual = actual


class NameInUseError(ErlangError):
    """Raised when the node already has, or is setting up, a connection that uses this client's node
    name.
    """

    default_kind = "not-ready"


def is_port(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 5 and 0 < int(text) < 65_536


def no_epmd_advice(node: str) -> str:
    """Return advice on how to reach a node that is not registered with a port mapper."""
    name, _, host = node.partition("@")
    host = f"[{host}]" if ":" in host else host
    return f"if the node runs without epmd (-erl_epmd_port), specify it as {name}@{host}:PORT"


def parse_epmd_port(text: str) -> int:
    """Return the port of the Erlang port mapper (epmd).

    The value comes from `text`. If that is empty, it comes from `ERL_EPMD_PORT`, and otherwise the
    default applies. Raises ErlangError if the value is not a valid port.
    """
    value = text or os.environ.get("ERL_EPMD_PORT") or str(PORT)
    if not is_port(value):
        source = "epmd=" if text else "ERL_EPMD_PORT"
        raise ErlangError(f"{source} must be the port of the port mapper (epmd), from 1 to 65535")
    return int(value)


def encode_port_request(name: str) -> bytes:
    raw = name.encode()
    return pack(">HB", len(raw) + 1, PORT_PLEASE2_REQ) + raw


def parse_port_response(raw: bytes, node: str) -> int:
    """Return the node's port from a port mapper response. Raises ErlangError if the response is
    invalid, or the node is unregistered or incompatible.
    """
    name, _, host = node.partition("@")
    if len(raw) < 2 or raw[0] != PORT2_RESP:
        cause = f"the server at {host} is not a port mapper (epmd)"
        raise port_lookup_error(node, cause, "wrong-protocol", f"; {no_epmd_advice(node)}")
    if raw[1]:
        raise NodeExitedError(
            f"{node} is not running: {name} is not registered with the port mapper (epmd) on {host}"
        )
    if len(raw) < 10:
        raise ErlangError(
            f"the port mapper (epmd) on {host} closed the connection before returning the port of "
            f"{node}",
            "closed",
        )
    port, highest, lowest = *unpack_from(">H", raw, 2), *unpack_from(">HH", raw, 6)
    if highest < PROTOCOL_VERSION:
        short = f"{node} uses version {highest} of the Erlang distribution protocol"
        detail = (
            f"{short}, but masterless supports only version {PROTOCOL_VERSION} (OTP 23 and later)"
        )
        raise ErlangError(detail, "wrong-protocol", short)
    if lowest > PROTOCOL_VERSION:
        short = f"{node} requires version {lowest} or later of the Erlang distribution protocol"
        raise ErlangError(
            f"{short}, but masterless supports only version {PROTOCOL_VERSION}",
            "wrong-protocol",
            short,
        )
    return int(port)


def parse_names_response(raw: bytes, host: str) -> frozenset[str]:
    """Parse the node names from a response of the Erlang port mapper (epmd).

    The response starts with the mapper's own port, followed by lines such as "name shop at port
    39001".
    """
    lines = raw[4:].decode(errors="replace").splitlines()
    names = {
        f"{line.split()[1]}@{host}" for line in lines if line.startswith("name ") and " at " in line
    }
    return frozenset(name for name in names if NODE.match(name))


async def fetch_epmd_names(host: str, epmd_port: int) -> bytes:
    """Return the raw list of node names and ports from the port mapper (epmd) on `host`. Return
    empty bytes if it doesn't respond.
    """
    try:
        async with asyncio.timeout(WITHIN_S):
            return await _query_epmd(host, epmd_port, ALL_NAMES)
    except (OSError, UnicodeError):
        return b""


async def _query_epmd(host: str, epmd_port: int, request: bytes) -> bytes:
    """Send a request to a port mapper, and read the response until the connection closes.

    Raises OSError or UnicodeError if the connection can't be opened.
    """
    reader, writer = await open_streams(host, epmd_port)
    raw = b""
    try:
        writer.write(request)
        while len(raw) < ANSWER_MAX and (chunk := await reader.read(ANSWER_MAX)):
            raw += chunk
    except OSError:
        return b""
    finally:
        writer.close()
    return raw


async def query_node_port(node: str, epmd_port: int, host: str = "") -> int:
    """Look up a node's port in the port mapper on `host`, which defaults to the host in the node's
    name. Raises ErlangError if the lookup fails.
    """
    name, host = node.partition("@")[0], host or node.partition("@")[2]
    try:
        raw = await _query_epmd(host, epmd_port, encode_port_request(name))
    except (OSError, UnicodeError) as error:
        error_text = describe_os_error(error)
        refused = isinstance(error, ConnectionRefusedError)
        advice = f"; {no_epmd_advice(node)}, and otherwise start epmd" if refused else ""
        cause = (
            f"no port mapper (epmd) responds at {format_address(host, epmd_port)} ({error_text})"
        )
        raise port_lookup_error(node, cause, connect_failure_kind(error), advice) from None
    return parse_port_response(raw, node)


def connect_failure_kind(error: OSError | UnicodeError) -> PollErrorKind:
    """Classify the error of an attempt to connect."""
    return "refused" if isinstance(error, ConnectionRefusedError) else "unreachable"


def port_lookup_error(node: str, cause: str, kind: PollErrorKind, advice: str = "") -> ErlangError:
    """Return the error for a node whose port can't be looked up."""
    return ErlangError(f"{cause}, so {node} cannot be located{advice}", kind, short=cause)


def epmd_timeout_error(node: str, epmd_port: int) -> ErlangError:
    """Return the error for a port mapper that doesn't respond."""
    address = format_address(node.partition("@")[2], epmd_port)
    cause = f"no port mapper (epmd) responds at {address} (timed out)"
    return port_lookup_error(node, cause, "wrong-protocol", f"; {no_epmd_advice(node)}")


# --- the cookie ------------------------------------------------------------------------------------

SIZE_MAX: Final = 255
COOKIE_ADVICE: Final = "specify the cookie file with --cookie-file FILE (- for standard input)"
STDIN_NAME: Final = "-"
COOKIE: Final = re.compile(rf"([ -~]{{1,{SIZE_MAX}}})(?:[\r\n][\r\n ]*)?\Z")
"""Pattern of a cookie file's content. As in OTP, leading and trailing spaces are part of the
cookie.
"""


def load_cookie(file: str) -> str:
    """Return the Erlang cookie, which is read from `file`.

    The name `-` means standard input, and an empty name means Erlang's default locations. Raises
    ErlangError if there is no valid cookie.
    """
    if file == STDIN_NAME:
        return _read_cookie_from_stdin()
    return _read_cookie_file(Path(file)) if file else _read_default_cookie()


def _read_default_cookie() -> str:
    home = Path(os.path.expanduser("~"))  # `Path.home` raises for a user without a home.
    config = Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config")
    if sys.platform == "darwin":
        config = home / "Library" / "Application Support"
    for path in (home / ".erlang.cookie", config / "erlang" / ".erlang.cookie"):
        if path.is_file():
            return _read_cookie_file(path)
    raise ErlangError(
        f"cannot connect to Erlang nodes because ~/.erlang.cookie does not exist; {COOKIE_ADVICE}"
    )


def _read_cookie_file(path: Path) -> str:
    if "\0" in str(path):
        raise ErlangError(f"the name of the cookie file contains a null byte; {COOKIE_ADVICE}")
    try:
        if path.exists() and not path.is_file():  # Reading a pipe could block forever.
            raise ErlangError(f"the cookie file {path} is not a regular file; {COOKIE_ADVICE}")
        with path.open("rb") as file:
            text = decode_text(file.read(2 * SIZE_MAX), path)
    except OSError as error:
        raise ErlangError(
            f"cannot read the cookie file {path}: {error.strerror or error}; {COOKIE_ADVICE}"
        ) from None
    return _parse_cookie(text, str(path))


@cache  # Standard input can be read only once, but a cluster is opened more than once.
def _read_cookie_from_stdin() -> str:
    if sys.stdin is not None and sys.stdin.isatty():
        return _parse_cookie(getpass("cookie: "), "the input")
    try:
        line = sys.stdin.readline(2 * SIZE_MAX) if sys.stdin is not None else ""
    except UnicodeError:
        line = ""
    return _parse_cookie(line, "standard input")


def _parse_cookie(text: str, source: str) -> str:
    matched = COOKIE.match(text)
    if matched is None:
        raise ErlangError(
            f"{source} does not contain a cookie (a line of 1 to {SIZE_MAX} printable ASCII "
            f"characters); {COOKIE_ADVICE}"
        )
    return matched[1]


# --- the handshake: distribution protocol, version 6 -----------------------------------------------

HANDSHAKE_23: Final = 0x100_0000
FLAGS: Final = (
    0x4  # extended references
    | 0x10  # funs
    | 0x80  # new funs
    | 0x100  # extended pids and ports
    | 0x200  # exports
    | 0x400  # bit strings
    | 0x800  # new floats
    | 0x1_0000  # atoms in UTF-8
    | 0x2_0000  # maps
    | 0x4_0000  # big creations
    | HANDSHAKE_23
    | 0x200_0000  # link protocol of OTP 23 (mandatory since OTP 26)
    | 1 << 34  # large pids, ports and references (mandatory since OTP 26)
    | 1 << 36  # summary bit for the flags that OTP 25 requires (mandatory since OTP 27)
    | 1 << 38  # native records, which OTP 29 sends to every peer
)
"""The capability flags that OTP 23 to 29 require, plus native records. The atom cache, fragments
and remote spawning are not offered.
"""
MESSAGE_MAX: Final = 4_096
DIGEST: Final = 16
NAME_AT: Final = 19


class CallerIdentity(Struct, frozen=True):
    """The identity that this client presents to Erlang nodes: a node name and a creation number."""

    name: str
    creation: int


class Challenge(Struct, frozen=True):
    """The peer's identity and its handshake challenge."""

    flags: int
    challenge: int
    creation: int
    name: str


def encode_name_message(identity: CallerIdentity) -> bytes:
    """Encode the first handshake message, which identifies the inspector."""
    raw = identity.name.encode()
    return b"N" + pack(">QIH", FLAGS, identity.creation, len(raw)) + raw


def is_handshake_accepted(raw: bytes, node: str) -> bool:
    """Parse the status message of the handshake, and return True if the peer accepts the
    connection.

    Return False if this client's node name is already connected to the peer. Raises ErlangError for
    any other status.
    """
    status = raw[1:].decode("latin-1") if raw[:1] == b"s" else ""
    if status in ("ok", "ok_simultaneous"):
        return True
    if status == "alive":
        return False
    if status == "not_allowed":
        short = f"{node} accepts only nodes on its allow list (net_kernel:allow)"
        raise ErlangError(f"{short}, and masterless is not on that list", "auth", short)
    if status == "nok":
        short = f"{node} declined the connection for now"
        raise NameInUseError(f"{short}; masterless will retry", short=short)
    raise ErlangError(f"the server listening for {node} is not an Erlang node", "wrong-protocol")


def parse_challenge(raw: bytes, node: str) -> Challenge:
    """Parse the peer's challenge message. Raises ErlangError if the peer is too old or has an
    unexpected name.
    """
    if raw[:1] != b"N" or len(raw) < NAME_AT:
        raise ErlangError(
            f"{node} uses an unsupported version of the Erlang distribution protocol (OTP 23 or "
            "later is required)",
            "wrong-protocol",
        )
    flags, challenge, creation, length = unpack_from(">QIIH", raw, 1)
    name = raw[NAME_AT : NAME_AT + length].decode(errors="replace")
    if not flags & HANDSHAKE_23:
        short = f"{node} is older than OTP 23"
        raise ErlangError(
            f"{short}, the oldest release that masterless supports", "wrong-protocol", short
        )
    if name != node:
        raise NameMismatchError(node, name)
    return Challenge(flags, challenge, creation, name)


def challenge_digest(cookie: str, challenge: int) -> bytes:
    """Return the digest that responds to a challenge and proves knowledge of the cookie."""
    return md5(f"{cookie}{challenge}".encode("latin-1", "replace"), usedforsecurity=False).digest()


def encode_challenge_reply(cookie: str, challenge: int, own_challenge: int) -> bytes:
    """Encode the reply to the peer's handshake challenge. The reply contains a digest that proves
    knowledge of the cookie, and a new challenge for the peer.
    """
    return b"r" + pack(">I", own_challenge) + challenge_digest(cookie, challenge)


def verify_challenge_ack(raw: bytes, cookie: str, own_challenge: int, node: str) -> None:
    """Raise ErlangError unless the peer's acknowledgement proves that it knows the cookie."""
    if raw[:1] != b"a" or not compare_digest(
        raw[1 : 1 + DIGEST], challenge_digest(cookie, own_challenge)
    ):
        short = f"{node} could not prove that it knows the cookie"
        raise ErlangError(f"{short}, so masterless closed the connection", "auth", short)
