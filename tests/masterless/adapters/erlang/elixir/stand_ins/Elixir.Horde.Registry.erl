-module('Elixir.Horde.Registry').
-export([count/1, select/2]).

count(Name) -> ets:info(Name, size).

select(Name, Specification) -> ets:select(Name, Specification).
