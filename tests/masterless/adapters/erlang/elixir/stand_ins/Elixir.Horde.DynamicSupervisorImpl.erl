%% A stand-in that has the state and the responses of the Horde 0.10 server with the same name.
-module('Elixir.Horde.DynamicSupervisorImpl').
-export([init/1, handle_call/3]).

init(State) -> {ok, State}.

handle_call(members, _, #{members_info := Members} = State) -> {reply, maps:keys(Members), State};
handle_call({run, Fun}, _, State) -> {reply, Fun(), State}.
