"""Evaluates expressions on the drill's Erlang nodes, as `rabbitmqctl eval` does, but from one hidden
node that keeps running. Unlike `erl_call`, that node can use TLS.
"""

from __future__ import annotations

import os
import socket
import subprocess
from collections.abc import Mapping, Sequence
from typing import Final

from tests.bench.drills.rig import WORK, RigError, until

_SOCKET: Final = WORK / "erlang-shell"
_SERVER: Final = """
    {ok, Listener} = gen_tcp:listen(0, [{ifaddr, {local, "SOCKET"}}, {packet, 4}, {active, false}]),
    Serve = fun(Socket) ->
        {ok, Node} = gen_tcp:recv(Socket, 0),
        {ok, Text} = gen_tcp:recv(Socket, 0),
        {ok, Tokens, _} = erl_scan:string(Text),
        {ok, Expressions} = erl_parse:parse_exprs(Tokens),
        gen_tcp:send(Socket, case rpc:call(list_to_atom(Node), erl_eval, exprs, [Expressions, []]) of
            {value, Value, _} -> io_lib:format("ok ~w", [Value]);
            Error -> io_lib:format("error ~W", [Error, 20])
        end),
        gen_tcp:close(Socket)
    end,
    (fun Accept() -> {ok, S} = gen_tcp:accept(Listener), spawn(fun() -> Serve(S) end), Accept() end)().
""".replace("SOCKET", str(_SOCKET))


class ErlangShell:
    def __init__(self, options: Sequence[str], environment: Mapping[str, str]) -> None:
        _SOCKET.unlink(missing_ok=True)
        hidden = ("-sname", "drill@localhost", "-dist_listen", "false", "-start_epmd", "false")
        with (WORK / "erlang-shell.log").open("ab") as log:
            self._process = subprocess.Popen(
                ["erl", "-noinput", *hidden, *options, "-eval", _SERVER],
                cwd=WORK,
                env={**os.environ, **environment},
                stdout=log,
                stderr=log,
            )
        until(_SOCKET.exists, "the Erlang shell", 60)

    def evaluate(self, node_name: str, expression: str, timeout_s: float) -> str:
        """Return the printed value of an expression. Raises RigError if the evaluation fails."""
        try:
            with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as replies:
                connection.settimeout(timeout_s)
                connection.connect(str(_SOCKET))
                for text in (node_name, f"{expression}."):
                    connection.sendall(len(text).to_bytes(4) + text.encode())
                outcome, _, value = replies.read()[4:].decode("latin-1").partition(" ")
        except OSError as error:
            raise RigError(f"{node_name}: {error}") from None
        if outcome != "ok":
            raise RigError(f"{node_name}: {value[:300]}")
        return value

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
