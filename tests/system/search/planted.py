"""Bugs that prove that each check of the search can fail. They change one function, in memory."""

from __future__ import annotations

import builtins
import dis
import inspect
import pkgutil
import textwrap
import tomllib
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from types import CodeType
from typing import NamedTuple


class Bug(NamedTuple):
    name: str
    architecture: str
    finding: str
    """The kind of finding that the search must report."""
    function: str
    old: str
    new: str
    ignored: tuple[str, ...] = ()
    """The rules that would end a history before the finding."""


def load_bugs() -> list[Bug]:
    tables = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    return [
        Bug(name, architecture, **fields)
        for architecture, bugs in tables.items()
        for name, fields in bugs.items()
    ]


def _global_names(code: CodeType) -> set[str]:
    """Return the global names that a block of code reads, including those of its nested blocks."""
    names = {each.argval for each in dis.get_instructions(code) if each.opname == "LOAD_GLOBAL"}
    nested = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return names.union(*map(_global_names, nested))


@contextmanager
def planted(bug: Bug) -> Generator[None]:
    """Replace the code of a function, so that existing references to it see the bug too."""
    function = pkgutil.resolve_name(f"cluster.{bug.function}")
    function = inspect.unwrap(getattr(function, "fget", function))
    source = inspect.getsource(function)
    assert source.count(bug.old) == 1, f"the bug {bug.name} no longer applies"
    edited = textwrap.dedent(source.replace(bug.old, bug.new))
    module = compile(f"from __future__ import annotations\n{edited}", bug.name, "exec")
    undefined = _global_names(module).difference(function.__globals__, vars(builtins))
    assert not undefined, f"the bug {bug.name} uses the undefined names {sorted(undefined)}"
    original = function.__code__
    (function.__code__,) = (
        code for code in module.co_consts if getattr(code, "co_name", "") == function.__name__
    )
    try:
        yield
    finally:
        function.__code__ = original
