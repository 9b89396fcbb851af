defmodule FaultSeriesTest do
  @moduledoc """
  Runs every recommended module through a seeded series of faults on five real nodes.

  Players answer in the replicated rooms throughout the series. Each module's promise is checked
  during every fault and after it. The seed selects the order of the faults and their victims. To
  run more series than the first, set their number: `SERIES=20 mix test test/fault_series_test.exs`.
  """
  use ExUnit.Case
  import Cluster

  alias Quiz.{Audience, HeirRoom, MergingRoom, Rooms, RoomSupervisor, SafeRoom, SingletonRoom}

  @moduletag timeout: 600_000
  @names [:n1, :n2, :n3, :n4, :n5]
  @faults [:split, :kill, :kill_in_split, :rolling_deploy, :booting]
  @rooms for module <- [SafeRoom, MergingRoom], i <- 1..6, do: {module, "#{inspect(module)} #{i}"}

  for seed <- 1..String.to_integer(System.get_env("SERIES", "1")) do
    test "series #{seed} breaks no promise" do
      :rand.seed(:exsss, unquote(seed))
      n = start(@names, apart())
      {:ok, log} = Agent.start(fn -> %{nodes: n, acknowledged: []} end)
      on_exit(fn -> stop(Agent.get(log, & &1.nodes)) end)

      for room <- @rooms, do: assert(submit(n, :n1, room, log))
      players = Task.async(fn -> play(log, 0) end)

      for fault <- Enum.shuffle(@faults), reduce: n do
        n ->
          n = inject(fault, n, Enum.shuffle(@names), log)
          join(n)
          check_placement(n)
          check_side(n, log)
          check_nothing_lost(n, log, fault)
          n
      end

      Task.shutdown(players, :brutal_kill)
    end
  end

  # --- faults: each returns five running nodes ---------------

  defp inject(:split, n, names, log) do
    sides = Enum.random([[1, 4], [2, 3], [2, 2, 1]])
    {sides, []} = Enum.map_reduce(sides, names, &Enum.split(&2, &1))
    for side <- sides, do: cut(n, side)
    for side <- sides, do: check_side(Map.take(n, side), log)

    for {SafeRoom, _name} = room <- @rooms do
      assert Enum.count(sides, &submit(n, hd(&1), room, log)) <= 1
    end

    n
  end

  defp inject(:kill, n, [victim | _], log) do
    n = exit_node(n, victim, "KILL")
    check_side(n, log)
    check_nothing_lost(n, log, :kill)
    n |> restart(victim, apart()) |> track(log)
  end

  defp inject(:kill_in_split, n, [victim, neighbour | _], log) do
    cut(n, [victim, neighbour])
    {side, others} = Map.split(n, [victim, neighbour])
    check_side(side, log)
    side = side |> exit_node(victim, "KILL") |> restart(victim, apart()) |> track(log)
    check_side(side, log)
    Map.merge(others, side)
  end

  defp inject(:rolling_deploy, n, names, log) do
    for name <- names, reduce: n do
      n -> n |> exit_node(name, "TERM") |> restart(name, apart()) |> track(log)
    end
  end

  # A deploy that doesn't wait: the next node stops while the previous one is still booting.
  defp inject(:booting, n, [first, second | _], log) do
    n = n |> exit_node(first, "KILL") |> restart_unbooted(first, apart()) |> track(log)
    n = n |> exit_node(second, "TERM") |> restart_unbooted(second, apart()) |> track(log)
    running = Map.drop(n, [first, second])
    # Failover alone must restart the rooms, and not on a node that is still booting.
    check_placement(running)
    check_side(running, log)
    boot(n, [first, second])
  end

  defp exit_node(n, name, signal) do
    signal(n, name, signal)
    {{peer, node, _pid}, rest} = Map.pop(n, name)
    eventually(fn -> not Process.alive?(peer) end)
    for other <- Map.keys(rest), do: eventually(fn -> node not in seen(n, other) end)
    rest
  end

  defp track(n, log) do
    Agent.update(log, &%{&1 | nodes: Map.merge(&1.nodes, n)})
    n
  end

  # --- players ----------------------------------------------

  defp play(log, turn) do
    n = Agent.get(log, & &1.nodes)
    submit(n, Enum.at(@names, rem(turn, 5)), Enum.at(@rooms, rem(turn, length(@rooms))), log)
    Process.sleep(20)
    play(log, turn + 1)
  end

  # Submits the answer of a new player, and returns whether it was acknowledged.
  defp submit(n, name, {module, room}, log) do
    player = System.unique_integer([:positive])
    acknowledged? = on(n, name, module, :answer, [room, player, :b]) == :got_it

    if acknowledged?,
      do: Agent.update(log, &%{&1 | acknowledged: [{room, player} | &1.acknowledged]})

    acknowledged?
  catch
    # The node is down.
    :exit, _reason -> false
  end

  # --- promises ---------------------------------------------

  defp check_nothing_lost(n, log, fault) do
    acknowledged = Agent.get(log, & &1.acknowledged)
    reader = Enum.random(Map.keys(n))

    for {module, room} <- @rooms do
      expected = for {^room, player} <- acknowledged, do: {player, :b}

      eventually("#{room} has every acknowledged answer after #{fault}", fn ->
        answers = on(n, reader, module, :answers, [room])
        answers != :try_again and expected -- Enum.to_list(answers) == []
      end)
    end
  end

  defp check_placement(n) do
    for {_module, name} = room <- @rooms,
        do: eventually("#{name} runs only at its home", fn -> at_home?(n, room) end)
  end

  # Checks the promises that hold on any group of connected nodes that run the application.
  defp check_side(side, log) do
    name = Enum.random(Map.keys(side))

    for {MergingRoom, _} = room <- @rooms, map_size(side) >= 2 do
      eventually("a side with two nodes accepts answers", fn -> submit(side, name, room, log) end)
    end

    check_heir(side)
    check_restart_limit(side, name)
    check_singleton(side)
    check_broadcast(side, name)
  end

  # The room runs at its home, because failover would try to hand it off from any other node.
  defp check_heir(side) do
    room = unique_name()
    name = home(side, room)
    {:ok, _} = open(side, name, {Rooms, {HeirRoom, room}})
    assert answer(side, name, room, 3) == 3
    crash_and_await_restart(side, name, room, where(side, name, room))
    assert map_size(ask(side, name, room, :answers)) == 3
  end

  defp check_restart_limit(side, name) do
    [bad, good] = [unique_name(), unique_name()]
    {:ok, supervisor} = open(side, name, {RoomSupervisor, bad})
    {:ok, _} = open(side, name, {RoomSupervisor, good})
    bystander = where(side, name, good)

    eventually(fn ->
      if pid = where(side, name, bad), do: on(side, name, Process, :exit, [pid, :kill])
      not on(side, name, Process, :alive?, [supervisor])
    end)

    assert where(side, name, good) == bystander
  end

  # Every side opens the same singleton, so each heal causes a name conflict.
  defp check_singleton(side) do
    names = Map.keys(side)
    supervisors = fn -> for name <- names, do: on(side, name, Process, :whereis, [Rooms]) end
    before = supervisors.()

    eventually("the side agrees on one singleton", fn ->
      for name <- names, do: open(side, name, {SingletonRoom, "singleton"})
      pids = for name <- names, uniq: true, do: where(side, name, "singleton")
      match?([pid] when is_pid(pid), pids)
    end)

    assert supervisors.() == before
  end

  defp check_broadcast(side, sender) do
    room = unique_name()

    viewers =
      for name <- Map.keys(side) do
        viewer = on(side, name, :erlang, :spawn, [:timer, :sleep, [60_000]])
        :ok = on(side, name, :pg, :join, [Quiz.Groups, room, viewer])
        {name, viewer}
      end

    on(side, sender, Audience, :broadcast, [room, :question])

    for {name, viewer} <- viewers do
      eventually("every viewer receives the question once", fn ->
        on(side, name, Process, :info, [viewer, :messages]) == {:messages, [:question]}
      end)
    end
  end

  defp crash_and_await_restart(side, name, room, pid) do
    on(side, name, Process, :exit, [pid, :kill])
    eventually(fn -> where(side, name, room) not in [pid, nil] end)
  end

  defp unique_name, do: "room #{System.unique_integer([:positive])}"

  defp eventually(promise \\ "the cluster settles", condition) do
    until(condition, now(), 60_000)
  rescue
    RuntimeError -> flunk("not true within a minute: #{promise}")
  end
end
