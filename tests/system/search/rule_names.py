"""The names of the search's rules, which are read from the source of its checks."""

from __future__ import annotations

import ast
from pathlib import Path


def rules_in(path: Path) -> set[str]:
    """Return the names of the rules that a file checks."""
    names = set()
    for call in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        function = ast.unparse(call.func) if isinstance(call, ast.Call) else ""
        if function.endswith(("require", "InvariantBrokenError")):
            argument = call.args[1 if function.endswith("require") else 0]
            names.update(n.value for n in ast.walk(argument) if isinstance(n, ast.Constant))
    return names


def rules_of(architecture: str) -> set[str]:
    """Return the rules of one architecture, including those that both architectures share."""
    folder = Path(__file__).parent
    paths = (*(folder / architecture).glob("*.py"), folder / "history.py")
    return set().union(*map(rules_in, paths))
