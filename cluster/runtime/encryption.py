"""Encryption and authentication of the traffic between nodes, using a shared secret.

All traffic is encrypted with AES-256-GCM. HKDF-SHA256 derives a separate key for each boot of each
sender and for each connection, so the nonce can be a simple counter that never repeats.

A datagram identifies the boot of its sender and the boot of its receiver. A sliding window of
counters rejects replays, as in IPsec (RFC 4303, section 3.4.3), and the boot ID rejects datagrams
that were recorded before a restart. If a datagram has a missing or outdated boot ID, the receiver
responds with its current ID, and the sender retransmits its last datagram.

Any member can respond with a boot ID, from any address. The sender therefore identifies the receiver
by a hash of that boot ID and the name of the intended node, which no other node accepts.

A connection starts with a handshake in which each side sends a random number, and the initiator
lists the secrets that it knows. The keys are derived from both handshake messages, so the handshake
can't be replayed or modified. Two nodes then complete the handshake by exchanging their names under
those keys, before they send any other message (see `cluster.runtime.network.links`).

During a rotation, the secret file lists several secrets. The node encrypts with the first and
decrypts with any of them. It responds to a peer that knows only an older secret with that secret.
The keyword `clear` in the file stands for no encryption, so the same rotation steps can add the
first secret to a running cluster.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from hashlib import sha256
from pathlib import Path
from struct import Struct as Layout
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from cluster.protocol.wire import (
    DATAGRAM_MARK,
    GREETING,
    Deframer,
    MalformedMessageError,
    SealError,
)
from cluster.util.text_files import SecretError, SecretFile

SECRET_CHARACTERS_MIN: Final = 24
SECRETS_MAX: Final = 8
"""Maximum number of secrets in one file. The handshake lists the IDs of all of them."""
CLEAR: Final = b"clear"
KEY_BYTES: Final = 32
ID_BYTES: Final = 4
TAG_BYTES: Final = 16
_UNENCRYPTED: Final = "does not encrypt its traffic, but this node has a cluster secret"
_DAMAGED: Final = "sent data that cannot be decrypted with the cluster secret"
_OTHER_SECRET: Final = "uses a different cluster secret from this node"

SocketAddress = tuple[str, int]
"""A socket address, as (host, port)."""


class Secret:
    """A shared secret, with a short ID that doesn't reveal it."""

    __slots__ = ("_secret", "id")

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self.id = self._derive_key(b"id", b"", ID_BYTES)

    def _derive_key(self, purpose: bytes, salt: bytes, length: int) -> bytes:
        info = b"masterless " + purpose
        return HKDF(SHA256(), length, salt or None, info).derive(self._secret)

    def derive_cipher(self, purpose: bytes, salt: bytes) -> AESGCM:
        return AESGCM(self._derive_key(purpose, salt, KEY_BYTES))


class Keyring:
    """The secrets in a file, which is reloaded when it changes."""

    def __init__(self, path: Path) -> None:
        self._file = SecretFile(path)
        self.sends_clear = self.accepts_clear = False
        """Whether the node sends unencrypted traffic (`sends_clear`), and whether it accepts
        unencrypted traffic (`accepts_clear`).

        The first is true if `clear` is the first entry of the file, and the second if `clear` is
        any entry.
        """
        self.secrets = self._read_secrets()
        self.error: SecretError | None = None
        """The reason why the latest content of the file is unusable, or None if it is valid."""

    @property
    def first(self) -> Secret:
        """The secret that this node encrypts with by default."""
        return self.secrets[0]

    def find(self, secret_id: bytes) -> Secret | None:
        return next((secret for secret in self.secrets if secret.id == secret_id), None)

    def refresh(self) -> bool:
        """Reload the file if it has changed, and return whether the secrets are now different.

        An unusable file adds no secret, and sets `error`.
        """
        # A read can fail without any change of the file, for example for lack of file descriptors.
        was_unreadable = self.error is not None and self.error.kind == "file-unreadable"
        if not self._file.poll_for_change() and not was_unreadable:
            return False
        before = self._secret_ids_and_flags()
        try:
            self.secrets, self.error = self._read_secrets(), None
        except SecretError as error:
            self.error = error
            with suppress(SecretError):
                self._drop_removed_secrets(self._file.lines())
        return before != self._secret_ids_and_flags()

    def _drop_removed_secrets(self, lines: list[bytes]) -> None:
        """Keep only the secrets that an invalid file still has, unless that would isolate the node."""
        listed = {Secret(line).id for line in lines}
        if kept := tuple(secret for secret in self.secrets if secret.id in listed):
            self.secrets = kept
            if CLEAR not in lines:
                self.sends_clear = self.accepts_clear = False

    def _secret_ids_and_flags(self) -> tuple[object, ...]:
        return (self.sends_clear, self.accepts_clear, *(secret.id for secret in self.secrets))

    def _read_secrets(self) -> tuple[Secret, ...]:
        lines, path = self._file.lines(), self._file.path
        secrets = [line for line in lines if line != CLEAR]
        command = f"openssl rand -base64 32 > {path}"
        if not secrets:
            raise SecretError(
                f"{path} contains no secret. Generate one with: {command}", kind="no-secret"
            )
        if min(map(len, secrets)) < SECRET_CHARACTERS_MIN:
            rule = f"the minimum is {SECRET_CHARACTERS_MIN} characters"
            raise SecretError(
                f"{path} contains a secret that is too short ({rule}). If the file has "
                f"a longer secret, save it as UTF-8. For a new cluster, generate one with: {command}",
                kind="secret-too-short",
            )
        if len(secrets) > SECRETS_MAX:
            raise SecretError(
                f"{path} contains more than {SECRETS_MAX} secrets. Remove the oldest.",
                kind="too-many-secrets",
            )
        self.sends_clear, self.accepts_clear = lines[0] == CLEAR, CLEAR in lines
        return tuple(Secret(secret) for secret in dict.fromkeys(secrets))

    def datagrams(
        self, send: Callable[[bytes, SocketAddress], None], name: str = ""
    ) -> DatagramCipher:
        return DatagramCipher(self, send, name)

    def link(self, send: Callable[[bytes], None], *, dialled: bool) -> StreamCipher:
        return StreamCipher(self, send, is_initiator=dialled)


def _nonce(counter: int) -> bytes:
    return counter.to_bytes(12, "big")


# --- datagrams -----------------------------------------------------------------------------------

BOOT_BYTES: Final = 8
UNKNOWN_BOOT: Final = bytes(BOOT_BYTES)
_HEADER: Final = Layout(f">c{ID_BYTES}s{BOOT_BYTES}s{BOOT_BYTES}sQ")
"""Datagram header: marker byte, secret ID, sender's boot ID, receiver ID and counter."""
DATAGRAM_OVERHEAD: Final = _HEADER.size + TAG_BYTES
REPLAY_WINDOW: Final = 1_024
"""Size of the replay window, in datagrams. A datagram that is reordered by more than this is
rejected.
"""
SESSIONS_MAX: Final = 8_192
"""Maximum number of sender boots for which a replay window is kept."""
PEERS_MAX: Final = 8_192
BOOT_RESPONSES_MAX: Final = 256
"""Maximum number of boot ID responses that this node sends between two calls to `refresh`."""


@lru_cache(maxsize=PEERS_MAX)
def _receiver_id(boot_id: bytes, node_name: str) -> bytes:
    """Return the header field that addresses one boot of a node. If the name is empty, the field
    addresses that boot regardless of the node's name.
    """
    return sha256(boot_id + node_name.encode()).digest()[:BOOT_BYTES] if node_name else boot_id


class DecryptionSession:
    """The decryption state for one sender's datagrams: a cipher, and a window for detecting
    replays. It is valid until the sender restarts.
    """

    __slots__ = ("_highest", "_seen", "cipher")

    def __init__(self, cipher: AESGCM) -> None:
        self.cipher = cipher
        self._highest = 0
        self._seen = 0
        """Bit mask of the received counters in the replay window. Bit 0 stands for the highest
        counter.
        """

    def record_if_unseen(self, counter: int) -> bool:
        """Record a counter as received. Return False if it is a replay or is older than the replay
        window.
        """
        ahead = counter - self._highest
        if ahead > 0:
            self._seen = (
                (self._seen << ahead | 1) & (1 << REPLAY_WINDOW) - 1 if ahead < REPLAY_WINDOW else 1
            )
            self._highest = counter
            return True
        if -ahead >= REPLAY_WINDOW or self._seen >> -ahead & 1:
            return False
        self._seen |= 1 << -ahead
        return True


class _PeerCipherState:
    """The encryption state for the peer at one address."""

    __slots__ = ("boot", "last", "secret")

    def __init__(self) -> None:
        self.boot = UNKNOWN_BOOT
        self.secret: Secret | None = None
        """The secret that the peer requested, or None to use the keyring's first secret."""
        self.last: tuple[bytes, str, bytes, Secret] | None = None
        """Plaintext, recipient, boot ID and secret of the last datagram, which is retransmitted
        once if the peer couldn't accept it.
        """


class DatagramCipher:
    """Encryption and decryption of the datagrams of the node `node_name`."""

    def __init__(
        self, keyring: Keyring, send: Callable[[bytes, SocketAddress], None], node_name: str = ""
    ) -> None:
        self._name = node_name
        self._keyring = keyring
        self._send = send
        self._boot = os.urandom(BOOT_BYTES)
        self._counter = 0
        self._ciphers: dict[bytes, AESGCM] = {}
        """Ciphers for outgoing datagrams, by secret ID."""
        self._sessions: dict[tuple[bytes, bytes], DecryptionSession] = {}
        """Sessions for incoming datagrams, by secret ID and sender's boot ID."""
        self._peers: dict[SocketAddress, _PeerCipherState] = {}
        self._responses_sent = 0

    def run_maintenance(self, *, secrets_changed: bool) -> None:
        """Perform periodic maintenance. This resets the rate limit for sending this node's boot ID
        to peers.

        If `secrets_changed` is true, the secrets have changed, so all encryption sessions are reset too.
        """
        self._responses_sent = 0
        if secrets_changed:
            self._reset_sessions()
            for peer in self._peers.values():
                peer.secret = None

    def encrypt(self, data: bytes, address: SocketAddress, recipient: str = "") -> bytes:
        """Encrypt a datagram for the node `recipient`, or for any node at `address` if it is empty."""
        if self._keyring.sends_clear:
            return data
        peer = self._get_peer(address)
        secret = peer.secret or self._keyring.first
        peer.last = data, recipient, peer.boot, secret
        return self._encrypt(secret, _receiver_id(peer.boot, recipient), data)

    def decrypt(self, data: bytes, address: SocketAddress) -> bytes | None:
        """Decrypt a datagram, or return None if it only announces a boot ID or is meant for another
        boot or node.

        Raise `SealError` if the datagram is unencrypted, uses an unknown secret, is corrupt, is a
        replay or comes from this node.
        """
        if data[:1] != DATAGRAM_MARK and self._keyring.accepts_clear:
            return data
        if data[:1] != DATAGRAM_MARK or len(data) < DATAGRAM_OVERHEAD:
            raise SealError(_UNENCRYPTED, "unencrypted")
        _, secret_id, sender, receiver, counter = _HEADER.unpack_from(data)
        session = self._sessions.get((secret_id, sender))
        secret = self._keyring.find(secret_id)
        if secret is None:
            self._send_boot_id(data, address, self._keyring.first, sender)
            raise SealError(_OTHER_SECRET, "other-secret")
        cipher = (
            session.cipher if session is not None else secret.derive_cipher(b"datagram", sender)
        )
        header, sealed = data[: _HEADER.size], data[_HEADER.size :]
        try:
            plaintext = cipher.decrypt(_nonce(counter), sealed, header)
        except InvalidTag:
            raise SealError(_DAMAGED, "damaged") from None
        if sender == self._boot:
            raise SealError("returned a packet that this node sent", "reflected")
        if receiver != _receiver_id(self._boot, self._name) and receiver != self._boot:
            self._send_boot_id(data, address, secret, sender)
            return None
        if session is None:
            session = self._start_session(secret_id, sender, cipher)
        if not session.record_if_unseen(counter):
            raise SealError("sent a replayed packet", "replayed")
        peer = self._get_peer(address)
        peer.boot = sender
        if not plaintext:
            # The peer rejected a datagram. The header gives the boot ID and the secret to use.
            peer.secret = secret
            self._retransmit(peer, address)
            return None
        if secret is self._keyring.first:
            peer.secret = None
        return plaintext

    def _retransmit(self, peer: _PeerCipherState, address: SocketAddress) -> None:
        """Send the last datagram again, unless it already had the peer's boot ID and secret."""
        if peer.last is not None:
            data, recipient, boot, secret = peer.last
            if (boot, secret) != (peer.boot, peer.secret):
                sealed = self.encrypt(data, address, recipient)
                peer.last = None
                self._send(sealed, address)

    def _start_session(
        self, secret_id: bytes, sender_boot_id: bytes, cipher: AESGCM
    ) -> DecryptionSession:
        if len(self._sessions) >= SESSIONS_MAX:
            self._reset_sessions()
        session = self._sessions[secret_id, sender_boot_id] = DecryptionSession(cipher)
        return session

    def _reset_sessions(self) -> None:
        """Discard all sessions and choose a new boot ID, so that earlier datagrams can't be
        replayed.
        """
        self._boot = os.urandom(BOOT_BYTES)
        self._ciphers.clear()
        self._sessions.clear()

    def _send_boot_id(
        self, received: bytes, address: SocketAddress, secret: Secret, peer_boot_id: bytes
    ) -> None:
        """Send a peer this node's boot ID and secret ID, which the peer needs to encrypt datagrams
        for this node.

        Nothing is sent if the received datagram, `received`, is itself such a notice.
        """
        self._responses_sent += 1
        if len(received) > DATAGRAM_OVERHEAD and self._responses_sent <= BOOT_RESPONSES_MAX:
            self._send(self._encrypt(secret, peer_boot_id, b""), address)

    def _get_peer(self, address: SocketAddress) -> _PeerCipherState:
        peer = self._peers.get(address)
        if peer is None:
            if len(self._peers) >= PEERS_MAX:
                del self._peers[next(iter(self._peers))]
            peer = self._peers[address] = _PeerCipherState()
        return peer

    def _encrypt(self, secret: Secret, receiver_id: bytes, data: bytes) -> bytes:
        cipher = self._ciphers.get(secret.id)
        if cipher is None:
            cipher = self._ciphers[secret.id] = secret.derive_cipher(b"datagram", self._boot)
        self._counter += 1
        header = _HEADER.pack(DATAGRAM_MARK, secret.id, self._boot, receiver_id, self._counter)
        return header + cipher.encrypt(_nonce(self._counter), data, header)


# --- connections ---------------------------------------------------------------------------------

NUMBER_BYTES: Final = 16
CALL_BYTES: Final = len(GREETING) + NUMBER_BYTES + SECRETS_MAX * ID_BYTES
REPLY_BYTES: Final = len(GREETING) + NUMBER_BYTES + ID_BYTES
NO_SECRET: Final = bytes(ID_BYTES)
RECORD_BYTES_MAX: Final = 262_144
"""Maximum plaintext size of one encrypted record, in bytes. It limits how much an unauthenticated
peer can make a node buffer.
"""


class StreamCipher:
    """Encryption and decryption for one end of a stream connection."""

    def __init__(
        self, keyring: Keyring, send: Callable[[bytes], None], *, is_initiator: bool
    ) -> None:
        self._keyring = keyring
        self._send = send
        self._dialled = is_initiator
        self._greeting = b""
        """The handshake message that this end sent."""
        self._peer_greeting = b""
        """The part of the peer's handshake message that has arrived so far."""
        self._records = Deframer(RECORD_BYTES_MAX + TAG_BYTES)
        self._send_cipher: AESGCM | None = None
        self._receive_cipher: AESGCM | None = None
        self._sent = self._opened = 0
        self._secret: Secret | None = None
        self._clear = False

    @property
    def can_send(self) -> bool:
        """Whether data can be sent. The initiator must first receive the peer's handshake message."""
        return self._clear or self._send_cipher is not None

    @property
    def is_encrypted(self) -> bool:
        """Whether the handshake has produced keys."""
        return self._send_cipher is not None

    @property
    def is_secret_revoked(self) -> bool:
        """Whether the connection's secret has been removed from the secret file."""
        if self._clear:
            return not self._keyring.accepts_clear
        return self._secret is not None and self._keyring.find(self._secret.id) is None

    def start_handshake(self) -> None:
        """Start the handshake if this end initiated the connection."""
        if self._dialled and self._keyring.sends_clear:
            self._clear = True
        elif self._dialled:
            known = b"".join(secret.id for secret in self._keyring.secrets)
            number = os.urandom(NUMBER_BYTES)
            self._greeting = GREETING + number + known.ljust(SECRETS_MAX * ID_BYTES, b"\0")
            self._send(self._greeting)

    def encrypt(self, data: bytes) -> bytes:
        """Encrypt data and return the bytes to send on the connection."""
        if self._clear:
            return data
        cipher = self._send_cipher
        assert cipher is not None, "cannot encrypt before the handshake is complete"
        if len(data) <= RECORD_BYTES_MAX:
            self._sent += 1
            sealed = cipher.encrypt(self._sent.to_bytes(12, "big"), data, None)
            return len(sealed).to_bytes(4, "big") + sealed
        starts = range(0, len(data), RECORD_BYTES_MAX)
        return b"".join(
            [self.encrypt(data[offset : offset + RECORD_BYTES_MAX]) for offset in starts]
        )

    def decrypt(self, data: bytes) -> bytes:
        """Decrypt received bytes and return the plaintext of all complete records.

        Raise `SealError` if the handshake or authentication fails.
        """
        if self._receive_cipher is None and not self._clear:
            data = self._strip_handshake(data)
        if self._clear:
            return data
        cipher = self._receive_cipher
        if not data or cipher is None:
            return b""
        try:
            if self._records.is_empty and int.from_bytes(data[:4], "big") == len(data) - 4:
                # The data is usually exactly one record, and this path handles it in half the time.
                self._opened += 1
                return cipher.decrypt(self._opened.to_bytes(12, "big"), data[4:], None)
            opened = self._opened
            parts: list[bytes] = []
            for record in self._records.feed(data):
                opened += 1
                parts.append(cipher.decrypt(opened.to_bytes(12, "big"), record, None))
            self._opened = opened
        except (MalformedMessageError, InvalidTag):
            raise SealError(_DAMAGED, "damaged") from None
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def _strip_handshake(self, data: bytes) -> bytes:
        """Process the peer's handshake message, and return the bytes that follow it."""
        received = self._peer_greeting + data
        size = REPLY_BYTES if self._dialled else CALL_BYTES
        if received[: len(GREETING)] != GREETING[: len(received)]:
            if self._keyring.accepts_clear and not self._dialled:
                self._clear = True
                return received
            if not self._dialled:
                self._send(GREETING)  # This lets the peer report that a secret is required.
            raise SealError(_UNENCRYPTED, "unencrypted")
        if len(received) < size:
            self._peer_greeting = received
            return b""
        greeting, rest = received[:size], received[size:]
        secret = self._choose_secret(greeting)
        if secret is None:
            if not self._dialled:
                self._send(GREETING + os.urandom(NUMBER_BYTES) + NO_SECRET)
            raise SealError(_OTHER_SECRET, "other-secret")
        if not self._dialled:
            self._greeting = GREETING + os.urandom(NUMBER_BYTES) + secret.id
            self._send(self._greeting)
        transcript = self._greeting + greeting if self._dialled else greeting + self._greeting
        initiator_cipher = secret.derive_cipher(b"dialled", transcript)
        acceptor_cipher = secret.derive_cipher(b"accepted", transcript)
        self._secret = secret
        self._send_cipher = initiator_cipher if self._dialled else acceptor_cipher
        self._receive_cipher = acceptor_cipher if self._dialled else initiator_cipher
        return rest

    def _choose_secret(self, greeting: bytes) -> Secret | None:
        """Return the shared secret to use for encrypting this connection.

        The accepting node's secrets are checked in order. The first one that the connecting node
        also has is chosen.
        """
        ids = greeting[len(GREETING) + NUMBER_BYTES :]
        if self._dialled:
            return self._keyring.find(ids)
        known = {ids[offset : offset + ID_BYTES] for offset in range(0, len(ids), ID_BYTES)}
        return next((secret for secret in self._keyring.secrets if secret.id in known), None)
