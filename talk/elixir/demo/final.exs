# Controls the five real nodes on which the talk breaks its final design, `Quiz.MergingRoom`.
# `talk.slideshow.beam.processes` starts the nodes, and runs this script on a hidden node.
#
#   final                     open twelve rooms, and let players answer through all nodes
#   idle                      open twelve rooms that only a message from :pg can move: there are no
#                             players, and no periodic check
#   kill NODE, restart NODE, pause NODE, resume NODE
#   split NODE,NODE           drop all packets between these nodes and the other nodes
#   mend                      end the split
#   diverge                   split off n4 and n5, and give room-7 4 and 10 answers on the two sides
#   merge                     empty the replicas, end that split, and report how the duplicate exits
#                             and what is left
#   audit                     read every acknowledged answer back; fails if a room doesn't respond
#
# A command is done when the cluster has settled. The script prints the events of `stage.exs`.
# `sees` lists the peers in the :pg group, and `handed NODE ROOM` reports a finished handoff.
# The launcher runs the players of `workload.exs` and their audit (`talk.slideshow.beam.players`).
defmodule Final do
  import Cluster, only: [say: 1, now: 0, ms: 1]
  alias Quiz.{MergingRoom, Rooms}

  @names ~w(n1 n2 n3 n4 n5)
  @rooms for i <- 1..12, do: "room-#{i}"
  @duplicated "room-7"
  @large_side ~w(n1 n2 n3)
  @small_side ~w(n4 n5)
  @poll_every_ms 100
  @settle_within_ms 30_000

  def run do
    state = %{playing: false, down: [], views: %{}}
    {:ok, _} = Agent.start_link(fn -> state end, name: __MODULE__)

    settle(fn ->
      Enum.all?(@names, &match?([_, _, _, _, _], on(&1, Quiz.Placement, :reachable, [])))
    end)

    say("up #{System.otp_release()} #{System.version()} #{:net_kernel.get_net_ticktime()}")

    # Each node has its own loop, because the dashboard can pause a node that isn't in `down`.
    for name <- @names do
      repeat(@poll_every_ms, fn _ -> if name not in get(:down), do: poll(name) end)
    end

    for line <- IO.stream(), command = String.trim(line) do
      try do
        execute(String.split(command))
        say("did #{command}")
      rescue
        error -> say("cannot #{command}: #{String.replace(Exception.message(error), "\n", " ")}")
      end
    end
  end

  defp execute(["final"]) do
    if not get(:playing) do
      for room <- @rooms, do: on("n1", Rooms, :call, [MergingRoom, room, :answers])
      launch("players")
      put(:playing, true)
      settle(fn -> serves?(@names) end)
    end
  end

  defp execute(["idle"]) do
    for name <- @names do
      :ok = on(name, Application, :put_env, [:quiz, :check_ms, :timer.hours(24)])
      :ok = on(name, Supervisor, :terminate_child, [Quiz.Supervisor, Quiz.Failover])
      {:ok, _} = on(name, Supervisor, :restart_child, [Quiz.Supervisor, Quiz.Failover])
    end

    for room <- @rooms, do: answer(@names, room, [1])
    settle(fn -> serves?(@names) end)
  end

  defp execute([fault, name]) when fault in ["kill", "pause"] do
    update(:down, &[name | &1])
    launch("#{fault} #{name}")
    settle(fn -> serves?(@names -- get(:down)) end)
  end

  defp execute([recovery, name]) when recovery in ["restart", "resume"] do
    launch("#{if recovery == "restart", do: "start", else: "resume"} #{name}")
    update(:views, &Map.delete(&1, name))
    update(:down, &(&1 -- [name]))
    settle(fn -> serves?(@names -- get(:down)) end)
  end

  defp execute(["split", side]) do
    side = String.split(side, ",")
    launch("split #{Enum.join(side, " ")}")
    settle(fn -> serves?(side -- get(:down)) and serves?(@names -- (side ++ get(:down))) end)
  end

  defp execute(["mend"]) do
    launch("heal")
    settle(fn -> serves?(@names -- get(:down)) end)
  end

  defp execute(["audit"]) do
    execute(["final"])
    launch("audit #{Enum.join(one_node_per_side(), " ")}")
  end

  defp execute(["diverge"]) do
    launch("split #{Enum.join(@small_side, " ")}")

    settle(fn -> connected?(@large_side) and connected?(@small_side) end) ||
      raise "the nodes have not detected the split"

    answer(@large_side, @duplicated, 1..4)
    answer(@small_side, @duplicated, 5..14)

    for side <- [@large_side, @small_side],
        do: say("holds #{home(side)} #{@duplicated} #{count_answers(side)}")
  end

  defp execute(["merge"]) do
    given = count_answers(@large_side) + count_answers(@small_side)
    monitor = Process.monitor(room_process(@small_side))
    Enum.each(@names, &disable_replica/1)
    launch("heal")

    receive do
      {:DOWN, ^monitor, :process, room, reason} ->
        say("exited #{short(node(room))} #{inspect(reason)}")
    after
      @settle_within_ms -> raise "the duplicate is still running"
    end

    say("counted #{@duplicated} #{given} #{count_answers(@names)}")
  end

  defp execute(_), do: raise("unknown command")

  defp answer(side, room, players) do
    for player <- players do
      settle(fn -> on(hd(side), MergingRoom, :answer, [room, player, :b]) == :got_it end) ||
        raise "an answer was not acknowledged"
    end
  end

  # The home also reads the replicas after a heal, which would hide a broken merge.
  defp disable_replica(name) do
    %{} = on(name, Quiz.Replica, :close, [])

    {%{}, _} =
      on(name, Code, :eval_string, [":sys.replace_state(Quiz.Replica, &%{&1 | sets: %{}})"])
  end

  defp launch(request) do
    say("launcher #{request}")
    "launched " <> answer = String.trim(IO.gets(""))
    if answer != "ok", do: raise(answer)
  end

  # --- observation ------------------------------------------

  defp poll(name) do
    with nodes when is_list(nodes) <- on(name, Quiz.Placement, :reachable, []),
         local when is_list(local) <- on(name, Rooms, :local, []) do
      peers = Enum.sort(Enum.map(nodes, &short/1) -- [name])
      rooms = Enum.filter(@rooms, &List.keymember?(local, &1, 0))
      {old_peers, old_rooms} = get(:views)[name] || {nil, nil}
      if peers != old_peers, do: say(Enum.join(["sees", name | peers], " "))
      if rooms != old_rooms, do: say(Enum.join(["runs", name | rooms], " "))
      for {room, pid} <- local, room not in (old_rooms || []), do: await_hand_off(room, pid)
      update(:views, &Map.put(&1, name, {peers, rooms}))
    else
      # A node that returns is reported again, even if it has the same rooms as before.
      _failed -> update(:views, &Map.delete(&1, name))
    end
  end

  # A room exits normally only after its home has confirmed the answers.
  defp await_hand_off(room, pid) do
    spawn(fn ->
      monitor = Process.monitor(pid)

      receive do
        {:DOWN, ^monitor, :process, _, :normal} -> say("handed #{short(node(pid))} #{room}")
        {:DOWN, ^monitor, :process, _, _reason} -> :ok
      end
    end)
  end

  defp home(side), do: short(Quiz.Placement.home(@duplicated, Enum.map(side, &node_name/1)))

  defp room_process(side) do
    case on(home(side), Rooms, :whereis, [MergingRoom, @duplicated]) do
      pid when is_pid(pid) -> pid
      _ -> raise "run `beam diverge` first"
    end
  end

  # Asks only the room's process, because `MergingRoom.answers/1` would also read the replicas.
  defp count_answers(side) do
    MapSet.size(on(home(side), GenServer, :call, [room_process(side), :answers]))
  end

  defp one_node_per_side do
    views = get(:views)

    Enum.uniq_by(@names -- get(:down), fn name ->
      {peers, _rooms} = views[name] || {[], []}
      Enum.sort([name | peers])
    end)
  end

  defp connected?(side) do
    views = get(:views)
    Enum.all?(side, fn name -> views[name] && elem(views[name], 0) == side -- [name] end)
  end

  # Returns whether some nodes are connected only to each other, and run every room exactly once,
  # at its home.
  defp serves?(side) do
    nodes = Enum.map(side, &node_name/1)
    homes = for room <- @rooms, do: {room, short(Quiz.Placement.home(room, nodes))}

    running =
      for {name, {_peers, rooms}} <- get(:views), name in side, room <- rooms, do: {room, name}

    connected?(side) and Enum.sort(running) == Enum.sort(homes)
  end

  # Waits for a condition, and returns whether it became true in time.
  defp settle(condition, since \\ now()) do
    cond do
      condition.() -> true
      ms(since) > @settle_within_ms -> false
      Process.sleep(@poll_every_ms) -> settle(condition, since)
    end
  end

  defp repeat(every_ms, work) do
    spawn_link(fn -> every_ms |> Stream.interval() |> Enum.each(work) end)
  end

  defp on(name, module, function, args) do
    :erpc.call(node_name(name), module, function, args, 10_000)
  catch
    _kind, _reason -> :failed
  end

  defp node_name(name), do: :"#{name}@127.0.0.1"
  defp short(node), do: node |> to_string() |> String.split("@") |> hd()
  defp get(key), do: Agent.get(__MODULE__, & &1[key])
  defp put(key, value), do: update(key, fn _ -> value end)
  defp update(key, change), do: Agent.update(__MODULE__, &Map.update!(&1, key, change))
end

Final.run()
