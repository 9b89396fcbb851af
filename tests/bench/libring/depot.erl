%% An application that starts two libring rings after a delay, and routes calls through them.
-module(depot).
-behaviour(application).
-export([start/2, stop/1, strangers/0, counts/0]).

-define(NODES, ['depot@127.0.0.1', 'depot2@127.0.0.1']).
-define(RINGS, [crates, 'Elixir.Depot.Pallets']).

start(_, _) ->
    {ok, Options} = application:get_env(depot, ring),
    {ok, Delay} = application:get_env(depot, delay_ms),
    spawn_link(fun connect/0),
    timer:sleep(Delay),
    persistent_term:put(depot, counters:new(2, [])),
    [{ok, _} = 'Elixir.HashRing.Managed':new(Ring, [{monitor_nodes, true} | Options]) || Ring <- ?RINGS],
    {ok, spawn_link(fun() -> route(0) end)}.

stop(_) -> ok.

%% The members of the rings that aren't nodes of the application.
strangers() -> [Node || Ring <- ?RINGS, Node <- 'Elixir.HashRing.Managed':nodes(Ring) -- ?NODES].

%% The number of calls, and the number that failed at a stranger.
counts() -> {counters:get(persistent_term:get(depot), 1), counters:get(persistent_term:get(depot), 2)}.

connect() ->
    [net_kernel:connect_node(Node) || Node <- ?NODES],
    timer:sleep(500),
    connect().

route(Key) ->
    Node = 'Elixir.HashRing.Managed':key_to_node(lists:nth(1 + Key rem 2, ?RINGS), Key),
    Failed = (catch erpc:call(Node, ?MODULE, module_info, [module], 1000)) =/= ?MODULE,
    counters:add(persistent_term:get(depot), 1, 1),
    Failed andalso not lists:member(Node, ?NODES) andalso counters:add(persistent_term:get(depot), 2, 1),
    timer:sleep(20),
    route(Key + 1).
