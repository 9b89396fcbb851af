-module('Elixir.Horde.ProcessesSupervisor').
-export([count_children/1]).

count_children(Name) -> maps:from_list(supervisor:count_children(Name)).
