%% A stand-in with the process and table names of a Phoenix tracker.
-module('Elixir.Phoenix.Tracker').
-export([boot/1, track/2, start/2, init/1]).

boot(Shards) ->
    application:load({application, phoenix_pubsub, [{mod, {?MODULE, Shards}}]}),
    application:start(phoenix_pubsub).

start(_, Shards) -> supervisor:start_link({local, 'Elixir.Shop.Presence'}, ?MODULE, Shards).

init(Shards) ->
    [shard("Elixir.Shop.Presence_shard" ++ integer_to_list(N)) || N <- lists:seq(0, Shards - 1)],
    {ok, {#{}, []}}.

shard(Name) ->
    register(list_to_atom(Name), spawn(timer, sleep, [infinity])),
    ets:new(list_to_atom(Name), [named_table, public]).

%% Stores the presences that a node has tracked with the clock values 1 to Count.
track(Node, Count) ->
    Rows = [{{topic, self(), {Node, N}}, #{}, {{Node, 1}, N}} || N <- lists:seq(1, Count)],
    ets:insert('Elixir.Shop.Presence_shard1', Rows).
