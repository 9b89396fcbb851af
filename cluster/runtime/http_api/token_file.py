"""The lines of a token file, which nodes and commands read in the same way.

A line has a scope and a token. The token is everything after the scope, so a line can't end with a
comment. A file that only commands read may omit the scope.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final, Literal, NamedTuple, get_args

from cluster.util.text_files import NotUtf8Error, SecretError, SecretFile

TokenScope = Literal["read", "write", "admin"]
SCOPES: Final[tuple[TokenScope, ...]] = get_args(TokenScope)
"""The scopes in ascending order. Each scope includes the preceding ones."""
_SCOPES_BY_WORD: Final[dict[bytes, TokenScope]] = {
    **{scope.encode(): scope for scope in SCOPES},
    b"hurt": "admin",  # An old spelling in stored files.
}


class TokenLine(NamedTuple):
    """One token of a file."""

    number: int
    scope: TokenScope | None
    """The scope, or None if the line has only a token."""
    token: bytes

    @property
    def has_space(self) -> bool:
        return len(self.token.split()) > 1


def read_token_lines(file: SecretFile) -> list[TokenLine]:
    """Return the tokens of a file. Raise SecretError if the file can't be read."""
    lines = file.numbered_lines()
    if any(b"\0" in line for _, line in lines):  # An HTTP header can't contain a null byte.
        raise SecretError(f"{NotUtf8Error(file.path)}.", kind="file-not-text")
    return [_parse_line(number, line) for number, line in lines]


def _parse_line(number: int, line: bytes) -> TokenLine:
    first_word, *rest = line.split(maxsplit=1)
    if rest and first_word in _SCOPES_BY_WORD:
        return TokenLine(number, _SCOPES_BY_WORD[first_word], rest[0])
    return TokenLine(number, None, line)


def format_space_warning(path: Path, line: TokenLine) -> str:
    """Return the warning about a token that contains a space. It never includes the token."""
    if line.scope is None:
        return (
            f"{path}, line {line.number}: the first word isn't a scope (read, write or admin), so "
            "the whole line is sent as the token. Remove any label or comment from the line."
        )
    return (
        f"{path}, line {line.number}: the token contains a space, and extends to the end of the "
        "line. If the line ends with a comment, move the comment to its own line."
    )
