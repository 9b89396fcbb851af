%% A state machine that postpones calls while it is closed, and defers the replies to `wait`.
-module(gate).
-export([start/0, callers/3, init/1, callback_mode/0, handle_event/4, format_status/2]).

start() ->
    {ok, _} = gen_statem:start({local, gate}, gate, [], []),
    ok.

callers(Gate, Request, Count) ->
    [spawn(gen_statem, call, [Gate, Request]) || _ <- lists:seq(1, Count)],
    ok.

init([]) -> {ok, closed, []}.

callback_mode() -> handle_event_function.

handle_event(cast, open, _, Data) -> {next_state, open, Data};
handle_event({call, _}, wait, _, _) -> keep_state_and_data;
handle_event({call, _}, doze, closed, _) -> {keep_state_and_data, [postpone, hibernate]};
handle_event({call, _}, _, closed, _) -> {keep_state_and_data, [postpone]};
handle_event({call, From}, _, open, _) -> {keep_state_and_data, [{reply, From, ok}]}.

%% Counts the status requests.
format_status(_, [_, State, _]) ->
    persistent_term:put(queries, persistent_term:get(queries, 0) + 1),
    State.
