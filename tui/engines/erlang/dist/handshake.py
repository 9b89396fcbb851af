"""Meeting an Erlang node: its port mapper (epmd), the cookie, and the handshake of distribution protocol 6.

The cookie comes from the file named (`--cookie FILE`, `-` is standard input), else from where Erlang itself looks.
Never from the address: addresses stand in histories, in lists of processes and on screens.

We are a *hidden* node: we leave out PUBLISHED, so that the node we speak with tells nobody of us and connects nobody
to us. The cookie is never sent, only a digest of it and of the other's challenge; the other has to prove that it knows
it too.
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

from tui.engines.errors import PollError, PollErrorKind

# --- the port mapper (epmd) of a host: at which port does this node listen? ----------------------

WITHIN_S: Final = 1.5
"""For the handshake, and for an answer."""
PORT: Final = 4_369
PROTOCOL_VERSION: Final = 6
"""The version of the distribution protocol that is spoken here: OTP 23 and later."""
ANSWER_MAX: Final = 4_096
PORT_PLEASE2_REQ: Final = 122
PORT2_RESP: Final = 119
ALL_NAMES: Final = b"\x00\x01n"
NODE: Final = re.compile(r"[A-Za-z0-9_.+~-]{1,120}@[A-Za-z0-9_.:\[\]-]{1,120}\Z")
"""A node's name. What is listed and is none is not spoken of, and nobody is called by it."""


class ErlangError(PollError):
    """A failure to read an Erlang node. Without a `kind`, it has the default kind of its class."""

    default_kind: ClassVar[PollErrorKind] = "other"

    def __init__(
        self, detail: str = "", kind: PollErrorKind | None = None, short: str = ""
    ) -> None:
        super().__init__(kind or self.default_kind, detail)
        self.short = short
        """A short form of `detail` for narrow terminals. Empty if there is none."""


class NodeExitedError(ErlangError):
    """The node's host is up, and the node is not."""

    default_kind = "unreachable"


class PersistentError(ErlangError):
    """A cause that will last, and of which the node logs each attempt: another cookie, TLS."""


class CookieError(PersistentError):
    """The node knows another cookie than we do."""

    default_kind = "auth"


class StuckError(ErlangError):
    """The node took a connection or a question, and no answer came in time."""

    default_kind = "timeout"


class NoResponseError(ErlangError):
    """The node didn't respond, and the cause is either the node or the network."""

    default_kind = "unreachable"


class FullError(ErlangError):
    """The node took the connection and ended it at once: it could begin no process for it."""

    default_kind = "closed"


def epmd_port(text: str) -> int:
    """The port that port mappers listen at: as given, else as Erlang's own programs are told.

    Raises ErlangError.
    """
    said = text or os.environ.get("ERL_EPMD_PORT") or str(PORT)
    digits = said.isascii() and said.isdigit() and len(said) <= 5
    if not (digits and 0 < int(said) < 65_536):
        where = "epmd=" if text else "ERL_EPMD_PORT"
        raise ErlangError(f"{where} must be the port of the port mapper (epmd), from 1 to 65535")
    return int(said)


def epmd_request(name: str) -> bytes:
    raw = name.encode()
    return pack(">HB", len(raw) + 1, PORT_PLEASE2_REQ) + raw


def parse_port_response(raw: bytes, node: str) -> int:
    """Raises ErlangError."""
    name, _, host = node.partition("@")
    if len(raw) < 2 or raw[0] != PORT2_RESP:
        raise not_found(node, f"the server at {host} is not a port mapper (epmd)", "wrong-protocol")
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
    """The nodes that a port mapper lists: its port, then lines as "name shop at port 39001"."""
    lines = raw[4:].decode(errors="replace").splitlines()
    found = {
        f"{line.split()[1]}@{host}" for line in lines if line.startswith("name ") and " at " in line
    }
    return frozenset(name for name in found if NODE.match(name))


async def names_at(host: str, epmd: int) -> frozenset[str]:
    """All nodes that are up on a host and registered; nobody where no port mapper answers."""
    try:
        async with asyncio.timeout(WITHIN_S):
            return parse_names_response(await _answer_of_epmd(host, epmd, ALL_NAMES), host)
    except (OSError, UnicodeError):
        return frozenset()


async def _answer_of_epmd(host: str, epmd: int, request: bytes) -> bytes:
    """All that a port mapper says until it hangs up. Raises OSError or UnicodeError without a connection."""
    reader, writer = await asyncio.open_connection(host, epmd)
    raw = b""
    try:
        writer.write(request)
        while len(raw) < ANSWER_MAX and (more := await reader.read(ANSWER_MAX)):
            raw += more
    except OSError:
        return b""
    finally:
        writer.close()
    return raw


async def port_of(node: str, epmd: int) -> int:
    """The port on which a node listens, from the port mapper of its host. Raises ErlangError."""
    name, _, host = node.partition("@")
    try:
        raw = await _answer_of_epmd(host, epmd, epmd_request(name))
    except (OSError, UnicodeError) as error:
        why = reason(error)
        ended = isinstance(error, ConnectionRefusedError)
        step = "; start epmd, and running nodes will register again" if ended else ""
        cause = f"no port mapper (epmd) responds at {host}:{epmd} ({why})"
        raise not_found(node, cause, connect_failure_kind(error), step) from None
    return parse_port_response(raw, node)


def connect_failure_kind(error: OSError | UnicodeError) -> PollErrorKind:
    """Classify the error of an attempt to connect."""
    return "refused" if isinstance(error, ConnectionRefusedError) else "unreachable"


def not_found(node: str, cause: str, kind: PollErrorKind, advice: str = "") -> ErlangError:
    """Return the error for a node whose port can't be looked up."""
    return ErlangError(f"{cause}, so {node} cannot be located{advice}", kind, short=cause)


def epmd_timeout(node: str, epmd: int) -> ErlangError:
    """Return the error for a port mapper that doesn't respond."""
    host = node.partition("@")[2]
    cause = f"{host}:{epmd} accepts connections but does not respond as a port mapper (epmd)"
    return not_found(node, cause, "wrong-protocol")


def epmd_timeout_message(node: str, epmd: int) -> str:
    """Return the message of `epmd_timeout`."""
    return epmd_timeout(node, epmd).detail


def reason(error: OSError | UnicodeError) -> str:
    """In the system's words, without asyncio's."""
    if isinstance(error, UnicodeError):  # an empty part of it, or one over 63 letters
        return "invalid host name"
    known = error.errno is not None and error.errno > 0  # a name that is not found has others
    return os.strerror(error.errno) if known and error.errno else error.strerror or str(error)


# --- the cookie ------------------------------------------------------------------------------------

SIZE_MAX: Final = 255
COOKIE_ADVICE: Final = "specify the cookie file with --cookie FILE (- for standard input)"
STDIN_NAME: Final = "-"
COOKIE: Final = re.compile(rf"([ -~]{{1,{SIZE_MAX}}})(?:[\r\n][\r\n ]*)?\Z")
"""As OTP reads it: blanks before and after are part of it."""


def cookie(file: str) -> str:
    """The cookie in a file; no name: where Erlang looks. Raises ErlangError."""
    return _typed() if file == STDIN_NAME else _kept(Path(file)) if file else _found()


def _found() -> str:
    home = Path(os.path.expanduser("~"))  # `Path.home` raises for a user without a home.
    config = Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config")
    if sys.platform == "darwin":
        config = home / "Library" / "Application Support"
    for path in (home / ".erlang.cookie", config / "erlang" / ".erlang.cookie"):
        if path.is_file():
            return _kept(path)
    raise ErlangError(
        f"cannot connect to Erlang nodes because ~/.erlang.cookie does not exist; {COOKIE_ADVICE}"
    )


def _kept(path: Path) -> str:
    if "\0" in str(path):
        raise ErlangError(f"the name of the cookie file contains a null byte; {COOKIE_ADVICE}")
    try:
        if path.exists() and not path.is_file():  # a pipe's other end may never come
            raise ErlangError(f"the cookie file {path} is not a regular file; {COOKIE_ADVICE}")
        with path.open("rb") as opened:
            raw = opened.read(2 * SIZE_MAX)
    except OSError as error:
        raise ErlangError(
            f"cannot read the cookie file {path}: {error.strerror or error}; {COOKIE_ADVICE}"
        ) from None
    return _checked(raw.decode("latin-1"), str(path))


@cache  # standard input can be read once, and a cluster is opened more than once
def _typed() -> str:
    if sys.stdin is not None and sys.stdin.isatty():
        return _checked(getpass("cookie: "), "the input")
    try:
        line = sys.stdin.readline(2 * SIZE_MAX) if sys.stdin is not None else ""
    except UnicodeError:
        line = ""
    return _checked(line, "standard input")


def _checked(text: str, where: str) -> str:
    found = COOKIE.match(text)
    if found is None:
        raise ErlangError(
            f"{where} does not contain a cookie (a line of 1 to {SIZE_MAX} printable ASCII "
            f"characters); {COOKIE_ADVICE}"
        )
    return found[1]


# --- the handshake: distribution protocol, version 6 -----------------------------------------------

PUBLISHED: Final = 0x1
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
    | 0x200_0000  # the link protocol of OTP 23: must be from OTP 26
    | 1 << 34  # large pids, ports and references: must be from OTP 26
    | 1 << 36  # all that must be from OTP 25, in one bit: must be from OTP 27
    | 1 << 38  # native records: OTP 29 sends them to anybody, and we do read them
)
"""All that OTP 23 to 29 insist on, and what we read: no atom cache, no fragments, no sending of spawns."""
MESSAGE_MAX: Final = 4_096
DIGEST: Final = 16
NAME_AT: Final = 19


class CallerIdentity(Struct, frozen=True):
    """The name and the creation under which we connect."""

    name: str
    creation: int


class Challenge(Struct, frozen=True):
    """The other node's identity, and its challenge for the handshake."""

    flags: int
    challenge: int
    creation: int
    name: str


def encode_name_message(myself: CallerIdentity) -> bytes:
    """The first message: who we are."""
    raw = myself.name.encode()
    return b"N" + pack(">QIH", FLAGS, myself.creation, len(raw)) + raw


def parse_handshake_status(raw: bytes, node: str) -> bool:
    """Whether the other goes on; False: it thinks that we are connected already. Raises ErlangError."""
    status = raw[1:].decode("latin-1") if raw[:1] == b"s" else ""
    if status in ("ok", "ok_simultaneous"):
        return True
    if status == "alive":
        return False
    if status == "not_allowed":
        short = f"{node} accepts only nodes on its allow list (net_kernel:allow)"
        raise ErlangError(f"{short}, and masterless is not on it", "auth", short)
    if status == "nok":
        short = f"{node} declined the connection for now"
        raise ErlangError(f"{short}; masterless will retry", "not-ready", short)
    raise ErlangError(f"the server listening for {node} is not an Erlang node", "wrong-protocol")


def parse_challenge(raw: bytes, node: str) -> Challenge:
    """The other's challenge. Raises ErlangError."""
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
        raise ErlangError(f"the node at {node} is named {name}; use erlang://{name}")
    return Challenge(flags, challenge, creation, name)


def proof(cookie: str, challenge: int) -> bytes:
    """The answer to a challenge, which proves that we know the cookie."""
    return md5(f"{cookie}{challenge}".encode("latin-1", "replace"), usedforsecurity=False).digest()


def reply(cookie: str, challenge: int, ours: int) -> bytes:
    """Our proof, and our challenge."""
    return b"r" + pack(">I", ours) + proof(cookie, challenge)


def verify_challenge_ack(raw: bytes, cookie: str, ours: int, node: str) -> None:
    """Raises ErlangError unless the other knows the cookie too."""
    if raw[:1] != b"a" or not compare_digest(raw[1 : 1 + DIGEST], proof(cookie, ours)):
        short = f"{node} could not prove that it knows the cookie"
        raise ErlangError(f"{short}, so masterless does not trust it", "auth", short)
