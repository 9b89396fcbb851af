defmodule FinalDesignTest do
  @moduledoc "Runs the final design alone on three real nodes, with the settings of a release."
  use ExUnit.Case
  import Cluster

  alias Quiz.{Audience, Failover, MergingRoom, Reconnect, Replica}

  @moduletag timeout: 120_000
  @names [:n1, :n2, :n3]
  @rooms for i <- 1..12, do: "room-#{i}"

  setup do
    n = start(@names, [earlier_designs: false] ++ release_settings())
    on_exit(fn -> stop(n) end)
    for room <- @rooms, do: assert(answer(n, :n3, {MergingRoom, room}, 1) == 1)
    %{n: n}
  end

  test "every node accepts answers while one link is broken, and none is lost", %{n: n} do
    break(n, :n1, :n2)
    eventually(fn -> seen(n, :n1) == [node_of(n, :n3)] and seen(n, :n2) == [node_of(n, :n3)] end)

    # The rounds span several attempts to reconnect. With Erlang's default, each drops more links.
    replies =
      for round <- 1..5, room <- @rooms, _ = Process.sleep(100), name <- @names do
        player = {name, round}
        {room, player, on(n, name, MergingRoom, :answer, [room, player, :b])}
      end

    # An answer is refused if it arrives just as its room hands itself off.
    assert Enum.count(replies, &match?({_room, _player, :try_again}, &1)) <= length(replies) / 20
    assert length(seen(n, :n3)) == 2

    for {room, player, :got_it} <- replies do
      eventually(fn -> has_answer?(n, room, player) end)
    end
  end

  test "it starts no earlier design, and works without :global", %{n: n} do
    for name <- @names do
      assert on(n, name, :global, :registered_names, []) == []
      assert on(n, name, Process, :whereis, [Quiz.Heir]) == nil
      assert on(n, name, Process, :whereis, [Quiz.SafeReplica]) == nil
      :ok = on(n, name, :sys, :suspend, [:global_name_server])
    end

    # A registration or a lock would now block.
    room = {MergingRoom, "a new room"}
    assert answer(n, :n1, room, 5) == 5
    home = home(n, "a new room")
    signal(n, home, "KILL")
    survivors = Map.delete(n, home)
    eventually(fn -> at_home?(survivors, room) end)
    assert answer(survivors, hd(Map.keys(survivors)), room, 5) == 5
  end

  test "a stray message, cast or call stops none of its servers", %{n: n} do
    [{name, room}] = running(n, {MergingRoom, "room-7"})
    named = [Replica, Audience, Failover, Reconnect]

    for server <- [room | Enum.map(named, &on(n, name, Process, :whereis, [&1]))] do
      on(n, name, :erlang, :send, [server, :stray])
      on(n, name, GenServer, :cast, [server, :stray])
      assert on(n, name, GenServer, :call, [server, :stray]) == {:error, :unknown_request}
    end
  end

  test "a stray message to the application's name empties no replica", %{n: n} do
    replica = on(n, :n1, Process, :whereis, [Replica])
    on(n, :n1, :erlang, :send, [{Quiz, node_of(n, :n1)}, :stray])
    assert answer(n, :n1, {MergingRoom, "a new room"}, 1) == 1
    assert on(n, :n1, Process, :whereis, [Replica]) == replica
  end

  defp release_settings do
    for [_line, key, value] <-
          Regex.scan(~r/^-kernel (\w+) (\w+)$/m, File.read!("rel/vm.args.eex")),
        do: {String.to_atom(key), value}
  end

  defp has_answer?(n, room, player) do
    answers = on(n, :n1, MergingRoom, :answers, [room])
    answers != :try_again and {player, :b} in answers
  end

  defp eventually(condition), do: until(condition, now(), 20_000)
end
