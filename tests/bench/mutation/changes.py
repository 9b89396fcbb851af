"""Finds the possible changes to a source file, and compiles them as switches.

`true`, `false` and `negated` make a condition always true, always false or negated. `boundary`
moves the boundary of a comparison, as from `<` to `<=`. `deleted` skips a statement.
"""

from __future__ import annotations

import ast
import builtins
import operator
from collections.abc import Iterator, Sequence
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import Any, Final, Literal, NamedTuple

Kind = Literal["true", "false", "negated", "boundary", "deleted"]
Span = tuple[int, int, int | None, int | None]

BOUNDARIES: Final = {
    "Lt": (operator.lt, operator.le),
    "LtE": (operator.le, operator.lt),
    "Gt": (operator.gt, operator.ge),
    "GtE": (operator.ge, operator.gt),
}
"""The original and the changed operator of each ordering comparison."""
SWITCHES_NAME: Final = "_mutation_switches"


class Change(NamedTuple):
    """One changed condition or one deleted statement. Each operand of `and` and `or` is a separate
    condition.
    """

    path: Path
    span: Span
    kind: Kind
    code: str

    @property
    def name(self) -> str:
        return f"{self.path}:{self.span[0]}:{self.span[1]}:{self.kind}"


def find_changes(path: Path) -> list[Change]:
    """Return every possible change to the functions in a file, in source order."""
    changes: set[Change] = set()
    for function in ast.walk(ast.parse(path.read_bytes())):
        if not isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        for expression in _boolean_expressions(function):
            for condition in _operands(expression):
                for kind in _kinds(condition):
                    changes.add(Change(path, _span(condition), kind, ast.unparse(condition)))
        for statement in _deletable_statements(function):
            changes.add(Change(path, _span(statement), "deleted", ast.unparse(statement)))
    return sorted(changes)


def _deletable_statements(function: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[ast.stmt]:
    """Yield the statements that have an effect or change the control flow.

    Definitions and a function's final `return` are left out. Without them, the code crashes in any
    test that reaches it, which would inflate the score.
    """
    for node in ast.walk(function):
        match node:
            case ast.Expr(value=ast.Constant()):
                pass  # This is a docstring.
            case ast.Expr() | ast.AugAssign() | ast.Delete():
                yield node
            case ast.Break() | ast.Continue() | ast.Raise():
                yield node
            case ast.Return() if node is not function.body[-1]:
                yield node
            case ast.Assign() if not _is_definition(node, function):
                yield node
            case _:
                pass


def _is_definition(
    assignment: ast.Assign, function: ast.FunctionDef | ast.AsyncFunctionDef
) -> bool:
    """Return whether an assignment creates a local variable, or an attribute in a constructor."""
    if function.name == "__init__":
        return True
    assigned: set[str] = set()
    defined: set[str] = set()
    for node in ast.walk(function):
        match node:
            case ast.arg():
                defined.add(node.arg)
            case ast.Name(ctx=ast.Store()) if node.lineno < assignment.lineno:
                defined.add(node.id)
            case _:
                pass
    for node in ast.walk(assignment):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            assigned.add(node.id)
    return not assigned <= defined


def _boolean_expressions(function: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[ast.expr]:
    returns_bool = isinstance(function.returns, ast.Name) and function.returns.id == "bool"
    for node in ast.walk(function):
        match node:
            case ast.If() | ast.While() | ast.IfExp():
                yield node.test
            case ast.comprehension():
                yield from node.ifs
            case ast.Compare() | ast.UnaryOp(op=ast.Not()) | ast.BoolOp(op=ast.And()):
                yield node
            case ast.BoolOp():  # An `or` without a test only selects a default value.
                if any(isinstance(v, ast.Compare | ast.UnaryOp | ast.BoolOp) for v in node.values):
                    yield node
            case ast.Return(value=ast.expr() as value) if returns_bool:
                yield value
            case _:
                pass


def _operands(expression: ast.expr) -> Iterator[ast.expr]:
    if isinstance(expression, ast.BoolOp):
        for value in expression.values:
            yield from _operands(value)
    elif isinstance(expression, ast.UnaryOp) and isinstance(expression.op, ast.Not):
        yield from _operands(expression.operand)
    elif not isinstance(expression, ast.Constant):
        yield expression


def _kinds(condition: ast.expr) -> Iterator[Kind]:
    yield from ("true", "false", "negated")
    match condition:
        case ast.Compare(ops=[comparison]) if type(comparison).__name__ in BOUNDARIES:
            yield "boundary"
        case _:
            pass


def _span(node: ast.expr | ast.stmt) -> Span:
    return node.lineno, node.col_offset, node.end_lineno, node.end_col_offset


class Switches:
    """The changes of one run, of which at most one is active. Each is identified by its index."""

    def __init__(self, changes: Sequence[Change]) -> None:
        self.changes = changes
        self.active: int | None = None
        self.effective: set[int] = set()
        """The changes that would have altered a condition or skipped a statement."""

    def choose(self, index: int, kind: Kind, value: object) -> object:
        """Return the value of a condition, or its opposite if the active change requires that."""
        if kind == ("true" if value else "false"):
            return value
        self.effective.add(index)
        return not value if index == self.active else value

    def keeps(self, index: int) -> bool:
        """Return whether a statement runs, which it does unless the active change deletes it."""
        self.effective.add(index)
        return index != self.active

    def compare(self, index: int, comparison: str, left: Any, right: Any) -> object:
        original, changed = BOUNDARIES[comparison]
        value = original(left, right)
        if value == changed(left, right):
            return value
        return self.choose(index, "boundary", value)

    def install(self) -> None:
        """Make later imports compile the switches in memory, and bypass the bytecode cache."""
        setattr(builtins, SWITCHES_NAME, self)
        paths = {change.path.resolve(): change.path for change in self.changes}
        get_original_code = SourceFileLoader.get_code

        def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
            path = paths.get(Path(loader.path).resolve())
            if path is None:
                return get_original_code(loader, name)
            tree = _SwitchInserter(self.changes, path).visit(ast.parse(path.read_bytes()))
            return compile(ast.fix_missing_locations(tree), loader.path, "exec", dont_inherit=True)

        SourceFileLoader.get_code = get_code  # type: ignore[method-assign]


class _SwitchInserter(ast.NodeTransformer):
    def __init__(self, changes: Sequence[Change], path: Path) -> None:
        self._indexes: dict[Span, dict[Kind, int]] = {}
        self._deletions: dict[Span, int] = {}
        for index, change in enumerate(changes):
            if change.path != path:
                continue
            if change.kind == "deleted":
                self._deletions[change.span] = index
            else:
                self._indexes.setdefault(change.span, {})[change.kind] = index

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        if isinstance(node, ast.stmt) and _span(node) in self._deletions:
            return ast.If(_call("keeps", self._deletions[_span(node)]), [node], [])
        if not isinstance(node, ast.expr):
            return node
        indexes = self._indexes.pop(_span(node), {})
        if "boundary" in indexes and isinstance(node, ast.Compare):
            comparison = type(node.ops[0]).__name__
            operands = node.left, node.comparators[0]
            node = _call("compare", indexes.pop("boundary"), ast.Constant(comparison), *operands)
        for kind, index in indexes.items():
            node = _call("choose", index, ast.Constant(kind), node)
        return node


def _call(method: str, index: int, *arguments: ast.expr) -> ast.expr:
    function = ast.Attribute(ast.Name(SWITCHES_NAME, ast.Load()), method, ast.Load())
    return ast.Call(function, [ast.Constant(index), *arguments], [])
