"""The programs that keep the inspector out of an application's hash rings.

Unlike `programs.PROGRAMS`, two of them send a message or start a process, so each docstring gives
the Erlang source for review.
"""

from __future__ import annotations

from typing import Final

from masterless.adapters.erlang.dist.terms import Atom, Term
from masterless.adapters.erlang.rpc.abstract_format import build_program, call, literal, variable

RING_PREFIX: Final = "libring_"
"""Prefix of the registered name and the ETS table of each libring ring."""
_RING_ROW: Final = (Atom("ring"), Atom("$1"))
_RING_NODES: Final = (Atom("map_get"), Atom("nodes"), Atom("$1"))
RING_MEMBERS: Final[Term] = [(_RING_ROW, [], [_RING_NODES])]
"""A match specification that returns the members of a libring ring without its tokens."""
REMOVE_NODE: Final = ("Elixir.HashRing.Managed", "remove_node", 2)
"""The only function that masterless calls to change anything, and only with its own node name."""
RELAY_TIMEOUT_MS: Final = 500


def _ast_node(kind: str, *parts: Term) -> Term:
    return (Atom(kind), 1, *parts)


def _atom(name: str) -> Term:
    return literal(Atom(name))


def _tuple(*elements: Term) -> Term:
    return _ast_node("tuple", [*elements])


def _list(*elements: Term) -> Term:
    return _ast_node("cons", elements[0], _list(*elements[1:])) if elements else _ast_node("nil")


def _call_expr(module: str, function: str, *arguments: Term) -> Term:
    """Return a call of a function that doesn't have to be in `abstract_format.READS`."""
    return _ast_node("call", _ast_node("remote", _atom(module), _atom(function)), [*arguments])


def _clause_ast(patterns: list[Term], *body: Term) -> Term:
    return _ast_node("clause", patterns, [], [*body])


def _fun_expr(parameters: list[Term], *body: Term) -> Term:
    return _ast_node("fun", (Atom("clauses"), [_clause_ast(parameters, *body)]))


def _noconnect_send_expr(destination: Term, message: Term) -> Term:
    return _call_expr("erlang", "send", destination, message, _list(_atom("noconnect")))


_SECOND: Final = _atom("second")
_STARTED_AT: Final = call("erlang", "system_info", _atom("start_time"))
BOOT_PROGRESS: Final = build_program(
    (
        ("Status", call("init", "get_status")),
        ("Applications", _call_expr("application", "info")),
        ("Began", _call_expr("erlang", "convert_time_unit", _STARTED_AT, _atom("native"), _SECOND)),
        ("Now", call("erlang", "monotonic_time", _SECOND)),
    ),
    ("Status", "Applications", "Began", "Now"),
)
"""A read-only program that returns the status of `init` and of the applications, the node's start
time and its current time.
"""

REPORT_BOOT_PROGRESS: Final = _noconnect_send_expr(variable("Peer"), BOOT_PROGRESS)
"""`erlang:send(Peer, BOOT_PROGRESS, [noconnect])`"""
_RELAYED_ARGUMENTS: Final = _list(
    variable("Report"), _list(_tuple(_atom("Peer"), call("erlang", "self")))
)
_RELAYED_CALL: Final = _tuple(
    _atom("cast"), _atom("erl_eval"), _atom("expr"), _RELAYED_ARGUMENTS, _atom("user")
)
_RELAY: Final = _noconnect_send_expr(
    _tuple(_atom("rex"), variable("Node")), _tuple(_atom("$gen_cast"), _RELAYED_CALL)
)
_AWAIT_REPORT: Final = _ast_node(
    "receive",
    [_clause_ast([variable("Reply")], variable("Reply"))],
    literal(RELAY_TIMEOUT_MS),
    [_tuple()],
)
RELAYED_BOOT_PROGRESS: Final = _ast_node("call", _fun_expr([], _RELAY, _AWAIT_REPORT), [])
"""A program with which a peer reads `BOOT_PROGRESS` from `Node`. `Report` is `REPORT_BOOT_PROGRESS`.

    erlang:send({rex, Node}, {'$gen_cast', {cast, erl_eval, expr, [Report, [{'Peer', self()}]], user}},
                [noconnect]),
    receive Reply -> Reply after 500 -> {} end

With `rpc:call`, either the request or the reply would reconnect nodes that have just disconnected.
"""

_ME: Final = variable("Me")
_RING_NAME: Final = _ast_node(
    "op", Atom("++"), _ast_node("string", [*map(ord, RING_PREFIX)]), variable("Ring")
)
_IS_MEMBER: Final = _call_expr(
    "lists",
    "all",
    _fun_expr([variable("Members")], _call_expr("lists", "member", _ME, variable("Members"))),
    _call_expr("ets", "select", variable("Name"), literal([(_RING_ROW, [], [_RING_NODES])])),
)
_REMOVE: Final = _call_expr(
    *REMOVE_NODE[:2], _call_expr("erlang", "list_to_atom", variable("Ring")), _ME
)
_LEAVE_RINGS: Final = _ast_node(
    "lc",
    _ast_node("catch", _ast_node("op", Atom("andalso"), _IS_MEMBER, _REMOVE)),
    [
        _ast_node("generate", variable("Name"), call("erlang", "registered")),
        _ast_node(
            "generate", _RING_NAME, _list(_call_expr("erlang", "atom_to_list", variable("Name")))
        ),
    ],
)
_WATCH: Final = _fun_expr(
    [],
    _ast_node("match", _ME, _call_expr("erlang", "node", _call_expr("erlang", "group_leader"))),
    _call_expr("erlang", "monitor_node", _ME, _atom("true")),
    _ast_node("receive", [_clause_ast([_tuple(_atom("nodedown"), _ME)], _LEAVE_RINGS)]),
)
LEAVE_RINGS_ON_DISCONNECT: Final = _call_expr("erlang", "spawn", _WATCH)
"""A program that starts a process which waits until the inspector disconnects, removes the
inspector's name from every ring that contains it, and exits.

    spawn(fun() ->
        Me = node(group_leader()),  % The group leader of a remote call is the caller's.
        monitor_node(Me, true),
        receive {nodedown, Me} ->
            [catch lists:all(fun(Members) -> lists:member(Me, Members) end,
                             ets:select(Name, RING_MEMBERS))
                   andalso 'Elixir.HashRing.Managed':remove_node(list_to_atom(Ring), Me)
             || Name <- registered(), "libring_" ++ Ring <- [atom_to_list(Name)]]
        end
    end)

The table of a ring that is still starting is empty, so the removal is queued behind its start.
"""
