"""Sends calls to one node, and turns a response that can't be used into an exception."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from masterless.adapters.erlang.dist.terms import Atom, Map, Term
from masterless.adapters.erlang.rpc.calls import CallResult, RemoteCall, eval_program_call

TIMEOUT_S: Final = 10.0
"""Seconds to wait for a response. It exceeds the 5 seconds after which a call to a server fails."""
BATCH_MAX: Final = 64
"""Maximum number of calls that are sent at once. A connection limits the number of pending calls."""
UNEXPECTED: Final = "the response has an unexpected format"


class RemoteReadError(Exception):
    """Raised when a node responds, but the requested data can't be read. The message says why."""


class RpcClient:
    """A client for remote calls to one connected node. Every method raises ErlangError if the node
    doesn't respond.
    """

    def __init__(
        self, send: Callable[[list[RemoteCall], float], Awaitable[list[CallResult]]]
    ) -> None:
        self._send = send

    async def call(self, module: str, function: str, *arguments: Term) -> CallResult:
        return await self.send_call(RemoteCall(module, function, arguments))

    async def send_call(self, request: RemoteCall) -> CallResult:
        return (await self._send([request], TIMEOUT_S))[0]

    async def send_calls(self, requests: list[RemoteCall]) -> list[CallResult]:
        responses: list[CallResult] = []
        for start in range(0, len(requests), BATCH_MAX):
            responses += await self._send(requests[start : start + BATCH_MAX], TIMEOUT_S)
        return responses

    async def evaluate(self, expression: Term, **variables: Term) -> tuple[Term, ...]:
        """Evaluate a program and return its results. Raises RemoteReadError if the program fails."""
        bindings: list[Term] = [(Atom(name), value) for name, value in sorted(variables.items())]
        response: object = await self.send_call(eval_program_call(expression, bindings))
        match response:
            case ("value", tuple() as results, _):
                return results
            case _:
                raise RemoteReadError("the node could not evaluate the query")

    async def evaluate_to_lists(
        self, expression: Term, list_count: int, **variables: Term
    ) -> list[list[Term]]:
        """Evaluate a program that returns `list_count` lists. Raises RemoteReadError for any other
        result.
        """
        results = await self.evaluate(expression, **variables)
        lists = [result for result in results if isinstance(result, list)]
        if len(lists) != list_count:
            raise RemoteReadError(UNEXPECTED)
        return lists


def get_map_value(structure: object, key: str) -> Term | None:
    """Return the value of an atom key in a map or an Elixir struct, or None if there is none."""
    pairs = structure.pairs if isinstance(structure, Map) else ()
    return next((value for name, value in pairs if name == key), None)
