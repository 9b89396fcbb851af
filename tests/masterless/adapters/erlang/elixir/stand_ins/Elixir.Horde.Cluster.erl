-module('Elixir.Horde.Cluster').
-export([members/1]).

members(Name) -> gen_server:call(Name, members).
