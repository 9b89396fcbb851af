"""Classifies the failures of polling one Redis node, and describes them for the user.

By default, a server replies BUSY only after a script has run for 5 seconds. Until then, it looks
like a hung process.
"""

from __future__ import annotations

import ssl
from typing import Final, Literal

from cluster.client.network.routing import RouteBlockedError
from cluster.observe.polling.addresses import format_address
from cluster.observe.polling.errors import (
    ErrorMessageTerms,
    PollError,
    PollErrorKind,
    classify_errno,
    closed_connection_causes,
    describe_os_error,
    untrusted_certificate_advice,
)
from cluster.util.grammar import counted
from cluster.util.input_limits import InputLimitError
from cluster.values.members import Address
from masterless.adapters.redis.connection import ErrorReply
from masterless.adapters.redis.replies import InfoFields, int_or_zero
from masterless.adapters.redis.slots import Outage

RedisErrorCode = Literal[
    "cluster-disabled", "no-permission", "max-clients", "protected-mode", "needless-password",
    "busy-function", "busy-module", "busy-script", "wrong-password", "password-required",
    "tls-file-missing", "certificate", "tls-handshake", "no-response", "closed", "loading",
    "not-redis", "connect-failed", "other", "sentinel", "replication-master", "replication-replica",
    "cluster-command-rejected", "client-certificate-required", "client-certificate-rejected",
    "closed-in-handshake", "route-blocked",
]  # fmt: skip
"""The diagnosis of a failed poll, which is more specific than its kind."""


class RedisError(PollError):
    """A failed poll of one Redis node. `summary` is the message without the advice."""

    def __init__(
        self,
        summary: str,
        kind: PollErrorKind = "other",
        subcode: RedisErrorCode = "other",
        advice: str = "",
    ) -> None:
        super().__init__(kind, f"{summary}{advice}", retry=subcode != "wrong-password")
        self.subcode: RedisErrorCode = subcode
        self.summary = summary


NOT_A_CLUSTER: Final[tuple[RedisErrorCode, ...]] = (
    "cluster-disabled", "sentinel", "replication-master", "replication-replica",
    "cluster-command-rejected",
)  # fmt: skip
"""The diagnoses of a server that speaks the Redis protocol but isn't a usable cluster node."""
_ONLY_CLUSTER: Final = "; only Redis Cluster is supported"
_CERTIFICATE_OPTIONS: Final = "?ssl_certfile=FILE&ssl_keyfile=FILE"
_CERTIFICATE_ALERTS: Final = (
    "ALERT_UNKNOWN_CA", "ALERT_BAD_CERTIFICATE", "ALERT_CERTIFICATE_EXPIRED", "ALERT_DECRYPT_ERROR",
    "ALERT_CERTIFICATE_REVOKED", "ALERT_CERTIFICATE_UNKNOWN", "ALERT_UNSUPPORTED_CERTIFICATE",
)  # fmt: skip
"""The endings of OpenSSL's codes for a server that rejects the client's certificate."""
_ERROR_REPLIES: Final[dict[RedisErrorCode, tuple[str, ...]]] = {
    "cluster-disabled": ("cluster support disabled",),
    "no-permission": ("noperm",),
    "max-clients": ("max number of clients",),
    "protected-mode": ("protected mode",),
    "needless-password": ("no password is set", "without any password configured"),
    "busy-function": ("function kill",),
    "busy-module": ("module command",),
    "busy-script": ("busy redis", "busy valkey"),
    "wrong-password": ("wrongpass", "invalid username-password", "invalid password"),
    "password-required": ("authentication required", "noauth"),
    "loading": ("is loading the dataset",),
}
"""Fragments of the server's error replies, in lower case. The first match applies."""
_REJECTIONS: Final[dict[RedisErrorCode, tuple[PollErrorKind, str, str]]] = {
    "cluster-disabled": ("wrong-protocol", "{at} is a standalone Redis server", _ONLY_CLUSTER),
    "no-permission": (
        "auth",
        "the user lacks permission on {at}",
        "; allow it to run CLUSTER NODES, CLUSTER INFO and INFO",
    ),
    "max-clients": (
        "not-ready",
        "{at} has reached its client limit (maxclients)",
        ": existing connections work, but new ones are rejected. Close some, or raise the limit "
        "with CONFIG SET on an open connection. To see the cluster, also specify another node",
    ),
    "protected-mode": (
        "auth",
        "{at} is in protected mode and accepts only local connections",
        "; connect from its host, or set a password on the server",
    ),
    "needless-password": (
        "auth",
        "{at} has no password, but one was given",
        "; omit the password (check $REDISCLI_AUTH too)",
    ),
    "busy-function": (
        "not-ready",
        "{at} is busy with a function and is not serving clients",
        "; stop the function with FUNCTION KILL",
    ),
    "busy-module": (
        "not-ready",
        "{at} is busy with a module command and is not serving clients until it finishes",
        "",
    ),
    "busy-script": (
        "not-ready",
        "{at} is busy with a script and is not serving clients",
        "; stop the script with SCRIPT KILL",
    ),
    "loading": (
        "not-ready",
        "{at} is still loading its data",
        "; it will respond when loading finishes",
    ),
    "wrong-password": (
        "auth",
        "{at} rejected the user name or password",
        "; use {form} with --password-file FILE",
    ),
    "password-required": (
        "auth",
        "{at} requires a password",
        "; set $REDISCLI_AUTH, or use --password-file FILE",
    ),
}
"""The kind, the summary and the advice for each error reply."""
NO_SERVER: Final = "no Redis server responds at"
"""The start of the message for an address at which no server responds."""
OUTAGES: Final[dict[RedisErrorCode, Outage]] = {
    "loading": "loading",
    "max-clients": "max-clients",
    "busy-script": "busy-script",
    "busy-function": "busy-function",
    "busy-module": "busy-module",
    "no-response": "hung",
}
"""The failures that affect the node's clients in the same way as the adapter."""


def classify_error_reply(error: Exception) -> RedisErrorCode | None:
    """Return the code for an error reply of the server, or None if the reply isn't recognized."""
    reply = str(error).lower()
    matches = (code for code, parts in _ERROR_REPLIES.items() if any(p in reply for p in parts))
    return next(matches, None)


def not_a_cluster_error(address: Address, reply: ErrorReply, info: InfoFields) -> RedisError | None:
    """Build the error for a server that rejected `CLUSTER NODES`, using its `INFO` fields to
    identify the type of server.

    Return None if the rejection has a known cause that doesn't show that the server is outside a
    cluster.
    """
    mode = info.get("redis_mode") or info.get("server_mode")
    code = classify_error_reply(reply)
    is_outside = code == "cluster-disabled" or mode in ("standalone", "sentinel")
    if code is not None and not is_outside:
        return None
    product = "Valkey" if "valkey_version" in info else "Redis"
    subcode: RedisErrorCode
    if mode == "sentinel":
        subcode, role = "sentinel", f"is a {product} Sentinel"
    elif mode == "cluster":
        summary = f"{address} is a cluster node, but its CLUSTER command is renamed or disabled"
        return RedisError(summary, "wrong-protocol", "cluster-command-rejected")
    elif not is_outside:
        subcode = "cluster-command-rejected"
        role = f"rejects CLUSTER NODES ({str(reply)[:60].strip()}), so it might be a proxy"
    elif info.get("role") in ("slave", "replica", "active-replica"):
        host, port = info.get("master_host", "?")[:255], int_or_zero(info.get("master_port", ""))
        subcode = "replication-replica"
        role = f"is a {product} replica of {format_address(host, port)} without cluster mode"
    elif replicas := int_or_zero(info.get("connected_slaves", "")):
        subcode = "replication-master"
        role = f"is a {product} master with {counted(replicas, 'replica')} and no cluster mode"
    else:
        subcode, role = "cluster-disabled", f"is a standalone {product} server"
    return RedisError(f"{address} {role}", "wrong-protocol", subcode, _ONLY_CLUSTER)


def classify_error(
    address: Address, error: Exception, *, tls: bool, has_responded: bool, connected: bool = True
) -> RedisError:
    """Convert an error reply or a connection error to a `RedisError`.

    `has_responded` is true if the node has responded before, which shows that its address is correct.
    `connected` is true if the node has accepted a connection.
    """
    if subcode := classify_error_reply(error):
        kind, summary, advice = _REJECTIONS[subcode]
        form = f"{'rediss' if tls else 'redis'}://USER@HOST:PORT"
        return RedisError(summary.format(at=address), kind, subcode, advice.format(form=form))
    if isinstance(error, InputLimitError):
        return RedisError(f"cannot use the TLS file {error}", "tls", "tls-file-missing")
    if isinstance(error, OSError) and error.filename:
        summary = f"cannot use a TLS file: {error.strerror} ({error.filename})"
        return RedisError(summary, "tls", "tls-file-missing")
    if isinstance(error, ssl.SSLError):
        return _classify_tls_error(address, error)
    if isinstance(error, TimeoutError):
        summary = f"{NO_SERVER} {address} (timed out)"
        if not connected:
            return RedisError(summary, "unreachable", "no-response")
        other = "not use TLS (redis://)" if tls else "not be a Redis server"
        hint = "" if has_responded else f"; it might be paused, hung or overloaded, or {other}"
        return RedisError(summary, "timeout", "no-response", hint)
    if isinstance(error, ConnectionResetError | ConnectionAbortedError | BrokenPipeError):
        terms = ErrorMessageTerms("Redis server", "redis", tls)
        causes = f"; {closed_connection_causes(terms, 'client limit (maxclients)')}"
        if tls and not connected:  # A full server drops the connection without an error message.
            summary = f"{address} closed the connection during the TLS handshake"
            return RedisError(summary, "closed", "closed-in-handshake", causes)
        hint = "" if has_responded else causes
        return RedisError(f"{address} closed the connection", "closed", "closed", hint)
    if isinstance(error, OSError | UnicodeError):
        return _classify_connect_error(address, error)
    if isinstance(error, ErrorReply):
        summary = f"{address} rejected the request ({str(error)[:120]})"
        return RedisError(summary, "other", "other")
    if isinstance(error, ValueError):
        summary = f"{address} responded, but not with the Redis protocol"
        return RedisError(summary, "wrong-protocol", "not-redis")
    return RedisError(f"{NO_SERVER} {address} ({str(error)[:120]})", "other", "connect-failed")


def _classify_connect_error(address: Address, error: OSError | UnicodeError) -> RedisError:
    if isinstance(error, RouteBlockedError):
        summary = f"the route doesn't reach {address} ({error.strerror})"
        return RedisError(summary, "unreachable", "route-blocked")
    kind = classify_errno(error.errno or 0) if isinstance(error, OSError) else "unreachable"
    return RedisError(f"{NO_SERVER} {address} ({describe_os_error(error)})", kind, "connect-failed")


def _classify_tls_error(address: Address, error: ssl.SSLError) -> RedisError:
    if isinstance(error, ssl.SSLCertVerificationError):
        reason = getattr(error, "verify_message", "") or "verification failed"
        summary = f"the TLS certificate of {address} is not trusted ({reason})"
        return RedisError(summary, "tls", "certificate", f"; {untrusted_certificate_advice(error)}")
    reason = getattr(error, "reason", None) or ""
    if reason.endswith("ALERT_CERTIFICATE_REQUIRED"):
        summary = f"{address} requires a client certificate"
        advice = f"; specify one with {_CERTIFICATE_OPTIONS}"
        return RedisError(summary, "tls", "client-certificate-required", advice)
    if reason.endswith(_CERTIFICATE_ALERTS):
        summary = f"{address} rejected the client certificate"
        advice = "; ssl_certfile must be valid and signed by a CA in the server's tls-ca-cert-file"
        return RedisError(summary, "tls", "client-certificate-rejected", advice)
    advice = "; try redis://, or specify ?ssl_certfile and ?ssl_keyfile"
    return RedisError(f"the TLS handshake with {address} failed", "tls", "tls-handshake", advice)
