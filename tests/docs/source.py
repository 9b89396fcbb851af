"""Reads signatures and docstrings from the source, including the docstrings of attributes."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

Function = ast.FunctionDef | ast.AsyncFunctionDef


class Attribute(NamedTuple):
    name: str
    annotation: str
    doc: str


@cache
def _parse(path: str) -> ast.Module:
    return ast.parse(Path(path).read_text("utf-8"))


def definition(target: Any) -> Any:
    """Return the syntax tree of a top-level class or function."""
    module = _parse(inspect.getfile(target))
    return next(node for node in module.body if getattr(node, "name", "") == target.__name__)


def methods(node: ast.ClassDef) -> list[Function]:
    return [each for each in node.body if isinstance(each, Function)]


def is_property(function: Function) -> bool:
    return any(ast.unparse(each).endswith("property") for each in function.decorator_list)


def attributes(node: ast.ClassDef) -> list[Attribute]:
    """Return the public fields, class variables, instance variables and properties of a class."""
    result = list(_assignments(node.body, ""))
    for method in methods(node):
        if method.name == "__init__":
            result += _assignments(method.body, "self.")
        elif is_property(method):
            annotation = ast.unparse(method.returns) if method.returns else ""
            result.append(Attribute(method.name, annotation, ast.get_docstring(method) or ""))
    return [each for each in result if not each.name.startswith("_")]


def _assignments(body: list[ast.stmt], prefix: str) -> Iterator[Attribute]:
    for statement, following in pairwise([*body, None]):
        match statement:
            case ast.AnnAssign(target=target, annotation=annotation):
                type_name = ast.unparse(annotation)
            case ast.Assign(targets=[target]):
                type_name = ""
            case _:
                continue
        name = ast.unparse(target)
        if name.startswith(prefix) and name.removeprefix(prefix).isidentifier():
            yield Attribute(name.removeprefix(prefix), type_name, _docstring(following))


def _docstring(statement: ast.stmt | None) -> str:
    match statement:
        case ast.Expr(value=ast.Constant(value=str(text))):
            return inspect.cleandoc(text)
        case _:
            return ""


def signature(function: Function, name: str) -> str:
    """Return the signature of a function as Python code, with one parameter per line if it is long."""
    arguments = function.args
    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    parts = [_parameter(*each) for each in zip(positional, defaults, strict=True)]
    if arguments.vararg or arguments.kwonlyargs:
        parts.append("*" + (_parameter(arguments.vararg, None) if arguments.vararg else ""))
    parts += map(_parameter, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        parts.append("**" + _parameter(arguments.kwarg, None))
    parts = [part for part in parts if part != "self"]
    start = f"async {name}(" if isinstance(function, ast.AsyncFunctionDef) else f"{name}("
    has_result = function.returns is not None and function.name != "__init__"
    end = f") -> {ast.unparse(function.returns)}" if has_result else ")"
    line = start + ", ".join(parts) + end
    return line if len(line) <= 78 else "\n".join((start, *(f"    {p}," for p in parts), end))


def _parameter(argument: ast.arg, default: ast.expr | None) -> str:
    return ast.unparse(argument) + (f" = {ast.unparse(default)}" if default else "")
