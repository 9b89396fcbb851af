"""The protections of a node against unauthorized access, as the node reports them."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from msgspec import Struct

Protection = Literal["tokens", "secret", "tls"]


class ProtectionOptions(NamedTuple):
    """The name of a protection in messages, and the options that turn it on and off."""

    noun: str
    on: str
    off: str
    variable: str = ""
    """The environment variable that also turns the protection on, if there is one."""


PROTECTIONS: Final[dict[Protection, ProtectionOptions]] = {
    "tokens": ProtectionOptions(
        "access tokens", "--token-file", "--no-tokens", "MASTERLESS_TOKEN_FILE"
    ),
    "secret": ProtectionOptions(
        "a secret", "--secret-file", "--no-secret", "MASTERLESS_SECRET_FILE"
    ),
    "tls": ProtectionOptions("TLS", "--tls-cert and --tls-key", "--no-tls"),
}


class TokenFileProblem(Struct, frozen=True, array_like=True):
    """A fault of the token file that has lasted for longer than an editor needs to save it."""

    kind: Literal["invalid-line", "no-token", "not-text", "unreadable"]
    line: int = 0
    """Number of the first invalid line, or 0 for the other kinds."""

    @property
    def effect(self) -> str:
        match self.kind:
            case "invalid-line":
                return "the token in an invalid line is rejected"
            case "no-token" | "not-text":
                return "every token is rejected"
            case "unreadable":
                return "the previous tokens remain valid"


class ProtectionState(Struct, frozen=True, array_like=True):
    """The protections that a node enforces."""

    enforced: tuple[str, ...] = ()
    """Keys of `PROTECTIONS`. A secret isn't enforced while its file contains `clear`."""
    token_file_problem: TokenFileProblem | None = None
    has_bad_secret_file: bool = False
