"""Parses the diagnostics of `ssh` and `kubectl`. No other module reads their wording.

Neither program reports a failed connection to its client. OpenSSH closes the SOCKS connection
without a reply, and `kubectl port-forward` accepts the connection and then exits. Both write the
reason to standard error.
"""

from __future__ import annotations

import asyncio
import errno
import os
import re
from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from cluster.observe.tunnels.options import HostPort
from cluster.observe.tunnels.tunnel import RouteError

FAILURES_MAX: Final = 1_024
MESSAGES_MAX: Final = 12
"""Number of lines in the explanation of a failure. A changed host key takes about ten."""
_ERRNOS: Final = {
    "connection refused": errno.ECONNREFUSED,
    "no route to host": errno.EHOSTUNREACH,
    "network is unreachable": errno.ENETUNREACH,
    "timed out": errno.ETIMEDOUT,
}
_SSH_OPEN_FAILED: Final = re.compile(r"channel (\d+): open failed: ([^:]+):? ?(.*)")
_SSH_CHANNEL_FREED: Final = re.compile(
    r"debug1: channel (\d+): free: direct-tcpip: listening port -?\d+ for (\S+) port (\d+),"
)
_SSH_ROUTINE: Final = re.compile(
    r"debug\d: |OpenSSH_|Authenticated |Transferred: |Bytes per second|@@@|\s*$"
    r"|Warning: Permanently added"
)
_SSH_REJECTED: Final = re.compile(
    r"Permission denied \(|Host key verification failed|Too many authentication failures"
)
_KUBECTL_LOG_PREFIX: Final = re.compile(r"[EWI]\d{4} [^\]]*\] ")
_SSH_FORWARD: Final = re.compile(rb"(?m)^(?:local|remote|dynamic)forward ")


class SshLogParser:
    """The state of one `ssh -D` process, according to its log at the level DEBUG1."""

    def __init__(self, on_message: Callable[[str], None]) -> None:
        self.ready = asyncio.Event()
        """Set when the login has succeeded."""
        self.rejected = False
        """Whether the login needs the user, because the key or the host key was rejected."""
        self.failures: dict[HostPort, OSError] = {}
        """The reason for the latest failed connection to each address."""
        self._on_message = on_message
        self._messages: deque[str] = deque(maxlen=MESSAGES_MAX)
        self._channels: dict[str, OSError] = {}

    def feed(self, line: str) -> None:
        """Read one line. A failure names only its channel, and a later line has the address."""
        if failed := _SSH_OPEN_FAILED.match(line):
            self._channels[failed[1]] = _parse_connect_error(failed[3])
            if failed[2] != "connect failed":
                self._channels[failed[1]] = RouteError(f"the SSH server replied: {failed[2]}")
        elif (freed := _SSH_CHANNEL_FREED.match(line)) and freed[1] in self._channels:
            if len(self.failures) >= FAILURES_MAX:
                self.failures.clear()
            self.failures[HostPort(freed[2], int(freed[3]))] = self._channels.pop(freed[1])
        elif line.startswith("debug1: Entering interactive session"):
            self._messages = deque(maxlen=2)  # A banner doesn't explain a later failure.
            self.ready.set()
        elif not _SSH_ROUTINE.match(line):
            self.rejected |= bool(_SSH_REJECTED.search(line))
            self._messages.append(line.removeprefix("ssh: ").strip("@ "))
            self._on_message(line)

    @property
    def failure_reason(self) -> str:
        """The last messages of `ssh`. After a jump host fails, the very last has no information."""
        useful = [text for text in self._messages if "UNKNOWN port 65535" not in text]
        return _as_paragraph(useful) or "ssh exited"


class KubectlLogParser:
    """The state of one `kubectl` process, according to its standard error."""

    def __init__(self, on_message: Callable[[str], None] = lambda _line: None) -> None:
        self.reason = "kubectl exited"
        self.refused = asyncio.Event()
        """Set when a forwarded port has refused a connection inside the pod."""
        self._on_message = on_message
        self._messages: deque[str] = deque(maxlen=MESSAGES_MAX)
        self._is_in_log_record = False

    def feed(self, line: str) -> None:
        """Read one line. Log records repeat the messages of `kubectl` and its credential plugin."""
        if "error occurred forwarding" in line and "connection refused" in line.lower():
            self.refused.set()
        if not line.strip():
            return
        self._on_message(line)
        if prefix := _KUBECTL_LOG_PREFIX.match(line):
            self._is_in_log_record = line.endswith("=<")
            self.reason = _as_paragraph(self._messages or [line[prefix.end() :]])
        elif self._is_in_log_record:
            self._is_in_log_record = not line.startswith(" >")
        else:
            self._messages.append(line.removeprefix("error: "))
            self.reason = _as_paragraph(self._messages)


def _as_paragraph(lines: Iterable[str]) -> str:
    """Join the distinct lines of a program as sentences, without the final punctuation."""
    distinct = dict.fromkeys(line.strip() for line in lines)
    ended = (line if line.endswith((*".:!?,",)) else f"{line}." for line in distinct)
    return " ".join(ended).rstrip(".? ")


def has_forwards(configuration: bytes | bytearray) -> bool:
    """Return whether the output of `ssh -G` contains a port forward."""
    return bool(_SSH_FORWARD.search(configuration))


def uses_proxy(configuration: bytes | bytearray) -> bool:
    """Return whether the output of `ssh -G` contains a jump host or a proxy command."""
    return bool(re.search(rb"(?m)^proxy(?:jump|command) ", configuration))


def forwarded_port(output: bytes | bytearray) -> int | None:
    """Return the local port from the standard output of `kubectl port-forward`."""
    match = re.search(rb"Forwarding from 127\.0\.0\.1:(\d+) ", output)
    return int(match[1]) if match else None


def _parse_connect_error(text: str) -> OSError:
    code = next((code for words, code in _ERRNOS.items() if words in text.lower()), None)
    return OSError(code, os.strerror(code)) if code else OSError(-1, text)
