"""Formats the calls that findings suggest, so that they can be pasted into the node's own shell.

The shell of a node that runs Elixir is IEx, which doesn't accept Erlang syntax.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import Enum
from typing import Final

from masterless.adapters.erlang.replies import BeamNodeState

_ERLANG_KEYWORDS: Final = frozenset(
    {
        *("after", "and", "andalso", "band", "begin", "bnot", "bor", "bsl", "bsr", "bxor", "case"),
        *("catch", "cond", "div", "else", "end", "fun", "if", "let", "maybe", "not", "of", "or"),
        *("orelse", "receive", "rem", "try", "when", "xor"),
    }
)
_PLAIN_ATOM: Final = re.compile(r"[a-z][A-Za-z0-9_]*")


class ShellSyntax(Enum):
    """The language of a node's remote shell."""

    ERLANG = "erl"
    ELIXIR = "iex"

    def format_atom(self, name: str) -> str:
        """Format an atom, such as a node name, with quotes where the language requires them."""
        is_plain = _PLAIN_ATOM.fullmatch(name) is not None
        escaped = name.replace("\\", "\\\\")
        if self is ShellSyntax.ELIXIR:
            escaped = escaped.replace('"', '\\"').replace("#{", "\\#{")
            return f":{name}" if is_plain else f':"{escaped}"'
        escaped = escaped.replace("'", "\\'")
        return name if is_plain and name not in _ERLANG_KEYWORDS else f"'{escaped}'"

    def format_atom_list(self, names: Sequence[str]) -> str:
        """Format a list of atoms."""
        return f"[{', '.join(map(self.format_atom, names))}]"

    def format_call(self, module: str, function: str, *arguments: str) -> str:
        """Format a call of an Erlang function. The arguments must already be formatted."""
        separator = "." if self is ShellSyntax.ELIXIR else ":"
        return f"{self.format_atom(module)}{separator}{function}({', '.join(arguments)})"

    def format_connect_call(self, node: str) -> str:
        return self.format_call("net_kernel", "connect_node", self.format_atom(node))

    def format_start_applications(self, names: Sequence[str]) -> str:
        """Format an expression that starts the applications and their dependencies."""
        if len(names) == 1:
            return self.format_call("application", "ensure_all_started", self.format_atom(names[0]))
        if self is ShellSyntax.ELIXIR:
            return f"Enum.map({self.format_atom_list(names)}, &Application.ensure_all_started/1)"
        return f"[application:ensure_all_started(A) || A <- {self.format_atom_list(names)}]"

    def format_stack_trace_call(self, process: str) -> str:
        """Format a call that returns the stack of a local process, which is given as `<0.N.N>`."""
        text = f'~c"{process}"' if self is ShellSyntax.ELIXIR else f'"{process}"'
        pid = self.format_call("erlang", "list_to_pid", text)
        return self.format_call(
            "erlang", "process_info", pid, self.format_atom("current_stacktrace")
        )


def shell_language_of(node: BeamNodeState | None) -> ShellSyntax:
    """Return the language of a node's remote shell. If `node` is None because the node is
    unreachable, assume Erlang.
    """
    return ShellSyntax.ELIXIR if node and "elixir" in node.applications.runs else ShellSyntax.ERLANG
