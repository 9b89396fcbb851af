%% A ring that chooses and stores its members as libring 1.7 does. It also counts its additions.
-module('Elixir.HashRing.Managed').
-export([new/3, nodes/1, additions/1, add_node/2, remove_node/2, await_boot/0]).
-export([init/1, handle_call/3, handle_info/2, start/2]).
-compile({no_auto_import, [nodes/1]}).

new(Ring, Type, Blacklist) ->
    {ok, _} = gen_server:start({local, table(Ring)}, ?MODULE, {table(Ring), Type, Blacklist}, []),
    ok.

nodes(Ring) -> lists:sort(maps:get(nodes, ets:lookup_element(table(Ring), ring, 2))).
additions(Ring) -> ets:lookup_element(table(Ring), additions, 2).
add_node(Ring, Node) -> gen_server:call(table(Ring), {add_node, Node}).
remove_node(Ring, Node) -> gen_server:call(table(Ring), {remove_node, Node}).

%% Starts an application whose start function returns when the process `boot` receives `finish`.
await_boot() ->
    application:load({application, shop, [{vsn, "1"}, {mod, {?MODULE, []}}]}),
    spawn(application, start, [shop]).

start(_, _) ->
    register(boot, self()),
    receive finish -> {ok, spawn_link(timer, sleep, [infinity])} end.

init({Table, Type, Blacklist}) ->
    ets:new(Table, [named_table]),
    Members = [N || N <- [node() | erlang:nodes(connected)], nomatch =:= re:run(atom_to_list(N), Blacklist)],
    net_kernel:monitor_nodes(true, [{node_type, Type}]),
    ets:insert(Table, {additions, length(Members)}),
    {ok, store({Table, Blacklist, Members})}.

handle_call({add_node, Node}, _, State) -> {reply, ok, add(Node, State)};
handle_call({remove_node, Node}, _, State) -> {reply, ok, remove(Node, State)}.

handle_info({nodeup, Node, _}, {_, Blacklist, _} = State) ->
    {noreply, case re:run(atom_to_list(Node), Blacklist) of nomatch -> add(Node, State); _ -> State end};
handle_info({nodedown, Node, _}, State) -> {noreply, remove(Node, State)}.

add(Node, {Table, Blacklist, Members}) ->
    ets:update_counter(Table, additions, 1),
    store({Table, Blacklist, lists:usort([Node | Members])}).

remove(Node, {Table, Blacklist, Members}) -> store({Table, Blacklist, Members -- [Node]}).

store({Table, _, Members} = State) ->
    Tokens = gb_trees:from_orddict(lists:sort([{erlang:phash2(N, 1 bsl 32 - 1), N} || N <- Members])),
    ets:insert(Table, {ring, #{nodes => Members, ring => Tokens}}),
    State.

table(Ring) -> list_to_atom("libring_" ++ atom_to_list(Ring)).
