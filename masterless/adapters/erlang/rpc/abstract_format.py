"""Builds expressions in Erlang's abstract format, which a node can evaluate with `erl_eval`.

An expression can call only the read-only functions in `READS`. By convention, the variable `Some`
holds the list that a program examines, and `Count` holds the length of that list.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeAlias

from masterless.adapters.erlang.dist.terms import Atom, Term

READS: Final = frozenset(
    {
        ("erlang", "processes", 0), ("erlang", "process_info", 2), ("erlang", "self", 0),
        ("erlang", "monotonic_time", 1), ("erlang", "length", 1), ("erlang", "element", 2),
        ("erlang", "max", 2), ("erlang", "-", 2), ("timer", "sleep", 1), ("erlang", "read_timer", 1),
        ("lists", "duplicate", 2), ("lists", "map", 2), ("lists", "zip", 2), ("lists", "zipwith", 3),
        ("lists", "sublist", 2), ("lists", "sublist", 3), ("lists", "reverse", 1), ("lists", "sort", 1),
        ("proc_lib", "translate_initial_call", 1), ("ets", "all", 0), ("ets", "info", 2),
        ("application_controller", "get_master", 1), ("mnesia", "system_info", 1),
        ("ets", "match_spec_compile", 1), ("ets", "match_spec_run", 2), ("ets", "lookup", 2),
        ("erlang", "system_info", 1), ("erlang", "registered", 0), ("erlang", "phash2", 2),
        ("erlang", "external_size", 1), ("inet", "getstat", 2), ("init", "get_status", 0),
        ("lists", "zip3", 3), ("lists", "max", 1), ("lists", "append", 2), ("maps", "with", 2), ("sys", "get_state", 1),
        ("lists", "append", 1), ("lists", "last", 1), ("sys", "get_status", 2),
        ("lists", "zipwith3", 4), ("erlang", "function_exported", 3), ("ets", "select", 2),
        ("rabbit_vhost", "list_names", 0), ("rabbit_vhost_sup_sup", "is_vhost_alive", 1),
        ("ra_counters", "overview", 0), ("osiris_counters", "overview", 0), ("maps", "to_list", 1),
    }
)  # fmt: skip
"""The functions that programs can call, either directly or through `lists`."""
Constant: TypeAlias = "Atom | int | Sequence[Constant]"


def literal(term: Constant) -> Term:
    """Convert a constant to an Erlang syntax tree (abstract form)."""
    match term:
        case int():
            return (Atom("integer"), 1, term)
        case Atom():
            return (Atom("atom"), 1, term)
        case tuple():
            return (Atom("tuple"), 1, [literal(element) for element in term])
        case _:
            if not term:
                return (Atom("nil"), 1)
            return (Atom("cons"), 1, literal(term[0]), literal(term[1:]))


def variable(name: str) -> Term:
    return (Atom("var"), 1, Atom(name))


def call(module: str, function: str, *arguments: Term) -> Term:
    assert (module, function, len(arguments)) in READS
    remote: Term = (Atom("remote"), 1, literal(Atom(module)), literal(Atom(function)))
    return (Atom("call"), 1, remote, list(arguments))


def fun_reference_expr(module: str, function: str, arity: int) -> Term:
    """Return the Erlang syntax tree (abstract form) for `fun Module:Function/Arity`."""
    assert (module, function, arity) in READS
    reference = (Atom("function"), literal(Atom(module)), literal(Atom(function)), literal(arity))
    return (Atom("fun"), 1, reference)


def length_expr(list_var: str) -> Term:
    """Return an expression for the length of the list variable `list_var`."""
    return call("erlang", "length", variable(list_var))


def take_expr(items: Term, count: int) -> Term:
    """Return an expression for the first `count` elements of a list."""
    return call("lists", "sublist", items, literal(count))


def map_expr(module: str, function: str, *lists: Term) -> Term:
    """Return an expression that maps a function over up to three lists, like Python's `map`."""
    mapper = {1: "map", 2: "zipwith", 3: "zipwith3"}[len(lists)]
    return call("lists", mapper, fun_reference_expr(module, function, len(lists)), *lists)


def build_program(steps: Sequence[tuple[str, Term]], result_names: Sequence[str]) -> Term:
    """Build an Erlang expression that runs a sequence of steps. Each step assigns a variable, and
    the expression returns the variables in `result_names` as a tuple.

    The steps are wrapped in a fun, because `erl_eval` would otherwise send back every variable.
    """
    body: list[Term] = [(Atom("match"), 1, variable(name), step) for name, step in steps]
    body.append((Atom("tuple"), 1, [variable(name) for name in result_names]))
    clause = (Atom("clause"), 1, [], [], body)
    return (Atom("call"), 1, (Atom("fun"), 1, (Atom("clauses"), [clause])), [])


def repeat_per_process_expr(term: Constant) -> Term:
    """Return an expression for a list that repeats the term once per process."""
    return call("lists", "duplicate", variable("Count"), literal(term))


def process_info_expr(item: str) -> Term:
    """Build an Erlang expression that calls `process_info` for one item on each process. The result
    for a process is `{Item, Value}`, or `undefined` if the process has exited.
    """
    return map_expr("erlang", "process_info", variable("Some"), repeat_per_process_expr(Atom(item)))


def process_info_values_expr(item: str, default: Constant = 0) -> Term:
    """Return an expression for each process's value of `item`, or `default` for a process that has
    exited.

    The default is applied with `max`, because any tuple compares greater than the atom `undefined`.
    """
    defaults = repeat_per_process_expr((Atom(item), default))
    infos = map_expr("erlang", "max", process_info_expr(item), defaults)
    return map_expr("erlang", "element", repeat_per_process_expr(2), infos)


def tuple_elements_expr(index: int, list_var: str) -> Term:
    """Return an expression that extracts the element at `index` from each tuple in the list
    variable `list_var`.
    """
    return map_expr("erlang", "element", repeat_per_process_expr(index), variable(list_var))


def select_expr(items: Term, match_spec: Constant) -> Term:
    """Return an expression that filters and transforms a list with a match specification."""
    compiled = call("ets", "match_spec_compile", literal(match_spec))
    return call("ets", "match_spec_run", items, compiled)
