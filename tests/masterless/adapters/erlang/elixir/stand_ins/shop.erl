%% An application that uses stand-ins for Horde, Phoenix.PubSub and libring.
-module(shop).
-export([horde/2, cart/1, pubsub/2, ring/1, server/1, run/2, child/1]).
-export([start/2, prep_stop/1, init/1, handle_call/3, start_link/1]).

-define(REGISTRY, 'Elixir.Shop.Registry').
-define(CHILDREN, 'Elixir.Shop.Carts.ProcessesSupervisor').

%% Starts a registry and a supervisor. Statuses maps each member node to its status.
horde(Statuses, Strategy) ->
    ets:new(?REGISTRY, [named_table, public]),
    {ok, _} = supervisor:start_link({local, ?CHILDREN}, shop, supervisor),
    start_horde(?REGISTRY, 'Elixir.Horde.RegistryImpl', Statuses, Strategy),
    start_horde('Elixir.Shop.Carts', 'Elixir.Horde.DynamicSupervisorImpl', Statuses, Strategy).

start_horde(Name, Module, Statuses, Strategy) ->
    Members = maps:from_list([{{Name, N}, #{status => S}} || {N, S} <- maps:to_list(Statuses)]),
    State = #{members_info => Members, distribution_strategy => Strategy},
    {ok, _} = gen_server:start({local, Name}, Module, State, []),
    register(list_to_atom(atom_to_list(Name) ++ ".Crdt"), idle()),
    ok.

cart(Name) ->
    {ok, Pid} = child(fun() -> ok end),
    ets:insert(?REGISTRY, {Name, Pid, nil}),
    ok.

%% Starts a child of the Horde supervisor that calls Fun in its init.
child(Fun) -> supervisor:start_child(?CHILDREN, [Fun]).

pubsub(PoolSize, BroadcastPoolSize) ->
    Scope = 'Elixir.Phoenix.PubSub',
    pg:start(Scope),
    Shards = [shard(N) || N <- lists:seq(1, PoolSize)],
    persistent_term:put(shard(1), list_to_tuple(lists:sublist(Shards, BroadcastPoolSize))),
    lists:foreach(fun(Shard) -> pg:join(Scope, Shard, idle()) end, Shards).

shard(1) -> 'Elixir.Shop.PubSub.Adapter';
shard(N) -> list_to_atom("Elixir.Shop.PubSub.Adapter_" ++ integer_to_list(N)).

ring(Members) ->
    Tokens = [{erlang:phash2({M, I}, 4294967295), M} || M <- Members, I <- lists:seq(1, 128)],
    Tree = lists:foldl(fun({K, V}, T) -> gb_trees:enter(K, V, T) end, gb_trees:empty(), Tokens),
    catch ets:new(libring_carts, [named_table]),
    ets:insert(libring_carts, {ring, #{ring => Tree, nodes => Members}}),
    ok.

server(Name) ->
    {ok, _} = gen_server:start({local, Name}, shop, fun() -> ok end, []),
    ok.

%% Makes a server evaluate Fun, and waits for the result without a timeout.
run(Server, Fun) -> gen_server:call(Server, {run, Fun}, infinity).

%% As an application, this module takes a minute to stop.
start(_, _) -> supervisor:start_link(shop, supervisor).

prep_stop(_) -> timer:sleep(60000).

idle() -> spawn(timer, sleep, [infinity]).

start_link(Fun) -> gen_server:start_link(shop, Fun, []).

init(supervisor) ->
    Child = #{id => cart, start => {shop, start_link, []}, restart => temporary},
    {ok, {#{strategy => simple_one_for_one}, [Child]}};
init(Fun) ->
    {ok, Fun()}.

handle_call({run, Fun}, _, State) -> {reply, Fun(), State}.
