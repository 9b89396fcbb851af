"""Encrypts and authenticates what nodes send each other, under a secret that they share.

Everything is sealed with AES-256-GCM under keys derived from the secret (HKDF-SHA256), one for each boot
of each sender or for each connection, so that a nonce is a plain counter and is never used twice.

A datagram says which boot of its sender it comes from and which boot of its receiver it is for. One that
comes a second time is refused by a window of the counters seen, as IPsec does it (RFC 4303, 3.4.3); one
that was recorded before the receiver's boot is not for this boot. Whoever does not know the other's boot
yet, or knows an old one, is told it, and repeats what it sent last.

A connection begins with a greeting each way: a random number, and which secrets the caller knows. Both
greetings go into its keys, so that nothing of it can be played again or changed.

Several secrets are known at a time while they are changed: the first of the file seals, all of them open.
Who knows only an old one is answered under that one. The word `clear` stands in the file for no secret at
all, so that a running cluster can get its first one in the same steps.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from struct import Struct as Layout
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from cluster.text_files import SecretError, SecretFile
from cluster.wire import DATAGRAM_MARK, GREETING, Deframer, MalformedMessageError, SealError

SECRET_CHARACTERS_MIN: Final = 24
SECRETS_MAX: Final = 8
"""In one file. A greeting names them all."""
CLEAR: Final = b"clear"
KEY_BYTES: Final = 32
ID_BYTES: Final = 4
TAG_BYTES: Final = 16

Place = tuple[str, int]
"""Host and port."""


class Secret:
    """One secret, known by a few bytes that do not give it away."""

    __slots__ = ("_secret", "id")

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self.id = self._derived(b"id", b"", ID_BYTES)

    def _derived(self, purpose: bytes, salt: bytes, length: int) -> bytes:
        info = b"masterless " + purpose
        return HKDF(SHA256(), length, salt or None, info).derive(self._secret)

    def cipher(self, purpose: bytes, salt: bytes) -> AESGCM:
        return AESGCM(self._derived(purpose, salt, KEY_BYTES))


class Keyring:
    """The secrets of a file, read again when it changes."""

    def __init__(self, path: Path) -> None:
        self._file = SecretFile(path)
        self.speaks_clear = self.takes_clear = False
        """`clear` stands first, or somewhere: this node does not seal, or takes what is not sealed."""
        self.secrets = self._read()
        self._unreadable = False
        """The last attempt to read the file failed, for example for lack of file descriptors."""

    @property
    def first(self) -> Secret:
        """The key with which this node seals."""
        return self.secrets[0]

    def find(self, secret_id: bytes) -> Secret | None:
        return next((secret for secret in self.secrets if secret.id == secret_id), None)

    def refresh(self) -> bool:
        """Look whether the file has changed; True: there are other secrets now. Raises SecretError once
        if it cannot be used: then those that were there stay in force."""
        changed = self._file.changed()
        if not changed and not self._unreadable:
            return False
        before = self._in_force()
        try:
            self.secrets = self._read()
        except SecretError as error:
            self._unreadable = error.kind == "file-unreadable"
            if changed:
                raise
            return False
        self._unreadable = False
        return before != self._in_force()

    def _in_force(self) -> tuple[object, ...]:
        return (self.speaks_clear, self.takes_clear, *(secret.id for secret in self.secrets))

    def _read(self) -> tuple[Secret, ...]:
        lines, path = self._file.lines(), self._file.path
        found = [line for line in lines if line != CLEAR]
        way = f"openssl rand -base64 32 > {path}"  # verbatim
        if not found:
            raise SecretError(f"{path} holds no secret; make one with: {way}", kind="no-secret")
        if min(map(len, found)) < SECRET_CHARACTERS_MIN:
            rule = f"less than {SECRET_CHARACTERS_MIN} characters can be guessed"
            raise SecretError(
                f"{path} holds a secret that is too short: {rule}; make one with: {way}",
                kind="secret-too-short",
            )
        if len(found) > SECRETS_MAX:
            raise SecretError(
                f"{path} holds more than {SECRETS_MAX} secrets; remove the oldest.",
                kind="too-many-secrets",
            )
        self.speaks_clear, self.takes_clear = lines[0] == CLEAR, CLEAR in lines
        return tuple(Secret(secret) for secret in dict.fromkeys(found))

    def datagrams(self, send: Callable[[bytes, Place], None]) -> DatagramSeal:
        return DatagramSeal(self, send)

    def link(self, send: Callable[[bytes], None], *, dialled: bool) -> LinkSeal:
        return LinkSeal(self, send, dialled=dialled)


def _nonce(counter: int) -> bytes:
    return counter.to_bytes(12, "big")


# --- datagrams -----------------------------------------------------------------------------------

BOOT_BYTES: Final = 8
NOT_KNOWN: Final = bytes(BOOT_BYTES)
_HEAD: Final = Layout(f">c{ID_BYTES}s{BOOT_BYTES}s{BOOT_BYTES}sQ")
"""Mark, secret, sender's boot, receiver's boot, counter."""
DATAGRAM_OVERHEAD: Final = _HEAD.size + TAG_BYTES
WINDOW: Final = 1_024
"""A datagram may be overtaken by so many of its sender's; one that is later is refused."""
SESSIONS_MAX: Final = 8_192
"""Boots of senders whose counters are remembered at once."""
PLACES_MAX: Final = 8_192
ANSWERS_MAX: Final = 256
"""Datagrams of others that this node answers with its boot, between two calls of `refresh`."""


class Session:
    """The packets of one boot of one sender."""

    __slots__ = ("_highest", "_seen", "cipher")

    def __init__(self, cipher: AESGCM) -> None:
        self.cipher = cipher
        self._highest = 0
        self._seen = 0
        """A bit for each of the last `WINDOW` counters, the highest first."""

    def is_new(self, counter: int) -> bool:
        """Whether this counter did not come yet; from now on it did."""
        ahead = counter - self._highest
        if ahead > 0:
            self._seen = (self._seen << ahead | 1) & (1 << WINDOW) - 1 if ahead < WINDOW else 1
            self._highest = counter
            return True
        if -ahead >= WINDOW or self._seen >> -ahead & 1:
            return False
        self._seen |= 1 << -ahead
        return True


class _Peer:
    """The sender at one address."""

    __slots__ = ("boot", "last", "secret")

    def __init__(self) -> None:
        self.boot = NOT_KNOWN
        self.secret: Secret | None = None
        """The one that it asked for; None: our first."""
        self.last = b""
        """Sent last, in clear: repeated when it says that it could not take it."""


class DatagramSeal:
    """Seals and opens the datagrams of one node."""

    def __init__(self, ring: Keyring, send: Callable[[bytes, Place], None]) -> None:
        self._ring = ring
        self._send = send
        self._boot = os.urandom(BOOT_BYTES)
        self._counter = 0
        self._ciphers: dict[bytes, AESGCM] = {}
        """To seal with, by secret."""
        self._sessions: dict[tuple[bytes, bytes], Session] = {}
        """By secret and sender's boot."""
        self._peers: dict[Place, _Peer] = {}
        self._answers = 0

    def refresh(self, *, changed: bool) -> None:
        """To be called now and then; `changed`: the ring has other secrets than before."""
        self._answers = 0
        if changed:
            self._begin_anew()
            for peer in self._peers.values():
                peer.secret = None

    def seal(self, data: bytes, place: Place) -> bytes:
        if self._ring.speaks_clear:
            return data
        peer = self._peer(place)
        peer.last = data
        return self._sealed(peer.secret or self._ring.first, peer.boot, data)

    def open(self, data: bytes, place: Place) -> bytes | None:
        """The opened packet; None when it was meant for this module. Raises SealError."""
        if data[:1] != DATAGRAM_MARK and self._ring.takes_clear:
            return data
        if data[:1] != DATAGRAM_MARK or len(data) < DATAGRAM_OVERHEAD:
            raise SealError("speaks in clear, and this node has a secret", "unencrypted")
        _, secret_id, sender, receiver, counter = _HEAD.unpack_from(data)
        session = self._sessions.get((secret_id, sender))
        secret = self._ring.find(secret_id)
        if secret is None:
            self._answer(data, place, self._ring.first, sender)
            raise SealError("knows another secret than this node", "other-secret")
        cipher = session.cipher if session is not None else secret.cipher(b"datagram", sender)
        head, sealed = data[: _HEAD.size], data[_HEAD.size :]
        try:
            plain = cipher.decrypt(_nonce(counter), sealed, head)
        except InvalidTag:
            raise SealError("sent what does not open under our secret", "damaged") from None
        if receiver != self._boot:
            self._answer(data, place, secret, sender)
            return None
        if session is None:
            session = self._begun(secret_id, sender, cipher)
        if not session.is_new(counter):
            raise SealError("sent something that came before", "replayed")
        return self._taken(plain, place, secret, sender)

    def _taken(self, plain: bytes, place: Place, secret: Secret, sender: bytes) -> bytes | None:
        peer = self._peer(place)
        if plain:
            peer.boot = sender
            if secret is self._ring.first:
                peer.secret = None
            return plain
        # It could not take what came from here, and says how it will.
        if (peer.boot, peer.secret or self._ring.first) != (sender, secret):
            peer.boot, peer.secret = sender, secret
            if peer.last:
                self._send(self._sealed(secret, sender, peer.last), place)
        return None

    def _begun(self, secret_id: bytes, sender: bytes, cipher: AESGCM) -> Session:
        if len(self._sessions) >= SESSIONS_MAX:
            self._begin_anew()
        session = self._sessions[secret_id, sender] = Session(cipher)
        return session

    def _begin_anew(self) -> None:
        """Forget what came. It could be played again, so whatever comes must be for another boot now."""
        self._boot = os.urandom(BOOT_BYTES)
        self._ciphers.clear()
        self._sessions.clear()

    def _answer(self, data: bytes, place: Place, secret: Secret, sender: bytes) -> None:
        """Say which boot this is, and which secret it knows; but never in answer to just that."""
        self._answers += 1
        if len(data) > DATAGRAM_OVERHEAD and self._answers <= ANSWERS_MAX:
            self._send(self._sealed(secret, sender, b""), place)

    def _peer(self, place: Place) -> _Peer:
        peer = self._peers.get(place)
        if peer is None:
            if len(self._peers) >= PLACES_MAX:
                del self._peers[next(iter(self._peers))]
            peer = self._peers[place] = _Peer()
        return peer

    def _sealed(self, secret: Secret, receiver: bytes, data: bytes) -> bytes:
        cipher = self._ciphers.get(secret.id)
        if cipher is None:
            cipher = self._ciphers[secret.id] = secret.cipher(b"datagram", self._boot)
        self._counter += 1
        head = _HEAD.pack(DATAGRAM_MARK, secret.id, self._boot, receiver, self._counter)
        return head + cipher.encrypt(_nonce(self._counter), data, head)


# --- connections ---------------------------------------------------------------------------------

NUMBER_BYTES: Final = 16
CALL_BYTES: Final = len(GREETING) + NUMBER_BYTES + SECRETS_MAX * ID_BYTES
REPLY_BYTES: Final = len(GREETING) + NUMBER_BYTES + ID_BYTES
NO_SECRET: Final = bytes(ID_BYTES)
RECORD_BYTES_MAX: Final = 262_144
"""Sealed at once: what a stranger can make a node keep before it proves anything."""


class LinkSeal:
    """Seals and opens one connection's bytes, at either end of it."""

    def __init__(self, ring: Keyring, send: Callable[[bytes], None], *, dialled: bool) -> None:
        self._ring = ring
        self._send = send
        self._dialled = dialled
        self._greeting = b""
        """What this end has sent."""
        self._came = b""
        """Of the other end's greeting."""
        self._records = Deframer(RECORD_BYTES_MAX + TAG_BYTES)
        self._outward: AESGCM | None = None
        self._inward: AESGCM | None = None
        self._sent = self._opened = 0
        self._secret: Secret | None = None
        self._clear = False

    @property
    def ready(self) -> bool:
        """Whether something can be sealed: the caller waits for the other's greeting."""
        return self._clear or self._outward is not None

    @property
    def revoked(self) -> bool:
        """Its secret is not in the file any more."""
        if self._clear:
            return not self._ring.takes_clear
        return self._secret is not None and self._ring.find(self._secret.id) is None

    def begin(self) -> None:
        """The connection was made."""
        if self._dialled and self._ring.speaks_clear:
            self._clear = True
        elif self._dialled:
            known = b"".join(secret.id for secret in self._ring.secrets)
            number = os.urandom(NUMBER_BYTES)
            self._greeting = GREETING + number + known.ljust(SECRETS_MAX * ID_BYTES, b"\0")
            self._send(self._greeting)

    def seal(self, data: bytes) -> bytes:
        """Bytes as they go over the connection."""
        if self._clear:
            return data
        outward = self._outward
        assert outward is not None, "sealed before the greetings"
        if len(data) <= RECORD_BYTES_MAX:
            self._sent += 1
            sealed = outward.encrypt(self._sent.to_bytes(12, "big"), data, None)
            return len(sealed).to_bytes(4, "big") + sealed
        starts = range(0, len(data), RECORD_BYTES_MAX)
        return b"".join([self.seal(data[at : at + RECORD_BYTES_MAX]) for at in starts])

    def open(self, data: bytes) -> bytes:
        """The opened bytes, as far as they are complete. Raises SealError."""
        if self._inward is None and not self._clear:
            data = self._greeted(data)
        if self._clear:
            return data
        inward = self._inward
        if not data or inward is None:
            return b""
        try:
            if self._records.empty and int.from_bytes(data[:4], "big") == len(data) - 4:
                # One record, as nearly always: half of what cutting a stream into records costs.
                self._opened += 1
                return inward.decrypt(self._opened.to_bytes(12, "big"), data[4:], None)
            opened = self._opened
            parts: list[bytes] = []
            for record in self._records.feed(data):
                opened += 1
                parts.append(inward.decrypt(opened.to_bytes(12, "big"), record, None))
            self._opened = opened
        except (MalformedMessageError, InvalidTag):
            raise SealError("sent what does not open under our secret", "damaged") from None
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def _greeted(self, data: bytes) -> bytes:
        """Take the other end's greeting; returns what follows it."""
        came = self._came + data
        size = REPLY_BYTES if self._dialled else CALL_BYTES
        if came[: len(GREETING)] != GREETING[: len(came)]:
            if self._ring.takes_clear and not self._dialled:
                self._clear = True
                return came
            if not self._dialled:
                self._send(GREETING)  # so that it can say what is wrong
            raise SealError("speaks in clear, and this node has a secret", "unencrypted")
        if len(came) < size:
            self._came = came
            return b""
        greeting, rest = came[:size], came[size:]
        secret = self._agreed(greeting)
        if secret is None:
            if not self._dialled:
                self._send(GREETING + os.urandom(NUMBER_BYTES) + NO_SECRET)
            raise SealError("knows another secret than this node", "other-secret")
        if not self._dialled:
            self._greeting = GREETING + os.urandom(NUMBER_BYTES) + secret.id
            self._send(self._greeting)
        both = self._greeting + greeting if self._dialled else greeting + self._greeting
        there, back = secret.cipher(b"dialled", both), secret.cipher(b"accepted", both)
        self._secret = secret
        self._outward, self._inward = (there, back) if self._dialled else (back, there)
        return rest

    def _agreed(self, greeting: bytes) -> Secret | None:
        """The secret of this connection: the first of the node that was called that the caller knows."""
        ids = greeting[len(GREETING) + NUMBER_BYTES :]
        if self._dialled:
            return self._ring.find(ids)
        known = {ids[at : at + ID_BYTES] for at in range(0, len(ids), ID_BYTES)}
        return next((secret for secret in self._ring.secrets if secret.id in known), None)
