"""Keeps logins from getting the user banned: it limits their rate, and prevents empty passwords."""

from __future__ import annotations

import os
import shutil
from collections import deque
from pathlib import Path
from typing import Final

LOGIN_DELAYS_S: Final = (2.0, 4.0, 8.0, 10.0)
"""Seconds from one login to the next, by the number of recent logins. Six logins span at least 34
seconds. `ufw limit` blocks an address at the sixth connection within 30 seconds.
"""
RECENT_S: Final = 60.0

_ASKPASS: Final = """#!/bin/sh
if [ -n "$MASTERLESS_ASKPASS" ] && reply=$("$MASTERLESS_ASKPASS" "$@"); then
    [ -z "$reply$SSH_ASKPASS_PROMPT" ] || { printf '%s\\n' "$reply"; exit; }
fi
[ -z "$SSH_ASKPASS_PROMPT" ] || exit 1
case $1 in "Enter passphrase for "* | "The authenticity of host "*) exit 1 ;; esac
printf %s "$1" >"$0.prompt"
kill -KILL "$PPID"
"""
"""Declines the prompts whose reply stays on this machine, and ends `ssh` at any other prompt."""


class LoginSchedule:
    """The times of a route's logins. Successful logins count too, because a route can flap."""

    def __init__(self) -> None:
        self._started_at: deque[float] = deque(maxlen=len(LOGIN_DELAYS_S))

    def try_start(self, now_s: float) -> bool:
        """Record a login and return True, unless it would be too early."""
        recent = [at for at in self._started_at if now_s - at < RECENT_S]
        if recent and now_s - recent[-1] < LOGIN_DELAYS_S[len(recent) - 1]:
            return False
        self._started_at.append(now_s)
        return True


class PromptGuard:
    """An askpass program for a login without a terminal.

    If a prompt fails, OpenSSH sends an empty password. `BatchMode` prevents that, but no option
    reaches the `ssh` process of a jump host or a `ProxyCommand`. The environment does.
    """

    def __init__(self, directory: Path) -> None:
        self._program = directory / "askpass"

    def install(self, *, may_ask_user: bool) -> dict[str, str]:
        """Write the program, and return the environment variables for `ssh`. Raises OSError."""
        self._program.write_text(_ASKPASS, "utf-8")
        self._program.chmod(0o700)
        return {
            "SSH_ASKPASS": str(self._program),
            "SSH_ASKPASS_REQUIRE": "force",
            "DISPLAY": os.environ.get("DISPLAY") or "none",  # For OpenSSH before 8.4.
            "MASTERLESS_ASKPASS": _own_askpass() if may_ask_user else "",
        }

    @property
    def can_run(self) -> bool:
        """Whether the file system allows the installed program to run."""
        return os.access(self._program, os.X_OK)

    def unanswered_prompt(self) -> str | None:
        """Return the prompt at which the login was ended, or None if there was none."""
        try:
            text = self._program.with_suffix(".prompt").read_text("utf-8", errors="replace")
        except OSError:
            return None
        return "".join(filter(str.isprintable, text)).strip(": ")


def _own_askpass() -> str:
    """Return the askpass program that `ssh` would run for this user, or an empty string."""
    required = os.environ.get("SSH_ASKPASS_REQUIRE")
    has_display = os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")
    if required == "never" or not (has_display or required == "force"):
        return ""
    return os.environ.get("SSH_ASKPASS") or shutil.which("ssh-askpass") or ""
