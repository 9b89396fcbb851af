defmodule PauseTest do
  @moduledoc "Checks what a short `net_ticktime` costs: a pause that outlasts it is a netsplit."
  use ExUnit.Case
  import Cluster

  @moduletag timeout: 120_000
  @room "room-7"

  setup do
    n = start([:n1, :n2, :n3], [net_ticktime: 4] ++ apart())
    on_exit(fn -> stop(n) end)
    %{n: n}
  end

  test "a :global room loses its answers, although its node was only paused", %{n: n} do
    {:ok, room} = open(n, :n3, {Quiz.SingletonRoom, @room})
    assert answer(n, :n1, @room, 10) == 10

    during_pause(n, :n3, fn ->
      until(fn -> where(n, :n1, @room) == nil end)
      {:ok, _duplicate} = open(n, :n1, {Quiz.SingletonRoom, @room})
    end)

    until(fn -> not on(n, :n3, Process, :alive?, [room]) end)
    assert ask(n, :n1, @room, :answers) == %{}
  end

  test "a merging room keeps its answers", %{n: n} do
    room = {Quiz.MergingRoom, @room}
    paused = home(n, @room)
    [other, _] = Map.keys(n) -- [paused]
    assert answer(n, paused, room, 10) == 10

    during_pause(n, paused, fn ->
      until(fn -> at_home?(Map.delete(n, paused), room) end)
      assert answer(n, other, room, 4) == 4
    end)

    until(fn -> at_home?(n, room) end)
    assert Enum.count(on(n, other, Quiz.MergingRoom, :answers, [@room])) == 14
  end

  # Runs `work` once the other nodes have dropped the paused node, and then reconnects that node.
  defp during_pause(n, name, work) do
    signal(n, name, "STOP")
    until(fn -> Enum.all?(Map.keys(n) -- [name], &(node_of(n, name) not in seen(n, &1))) end)
    work.()
    signal(n, name, "CONT")
    until(fn -> seen(n, name) == [] end)
    join(n)
  end
end
