defmodule FiveNodesTest do
  @moduledoc """
  Checks each slide's promise on five real nodes, with a netsplit, a kill and a slow process.

  The tests share the nodes. Before each test, killed nodes are restarted, all nodes are connected,
  and all rooms and replicas are deleted.
  """
  use ExUnit.Case
  import Cluster

  alias Quiz.{
    Audience,
    HeirRoom,
    MergingRoom,
    Placement,
    Replica,
    Room,
    Rooms,
    RoomSupervisor,
    SafeReplica,
    SafeRoom,
    SingletonRoom,
    Standby
  }

  @moduletag timeout: 120_000
  @names [:n1, :n2, :n3, :n4, :n5]
  @minority [:n1, :n2]
  @room "room-7"
  @safe {SafeRoom, @room}
  @merging {MergingRoom, @room}
  @rooms for i <- 1..12, do: "room-#{i}"

  setup_all do
    nodes = start(@names, apart())
    {:ok, cluster} = Agent.start(fn -> nodes end)
    on_exit(fn -> stop(Agent.get(cluster, & &1)) end)
    %{cluster: cluster}
  end

  setup %{cluster: cluster} do
    nodes = Agent.get(cluster, & &1)
    killed = for {name, {peer, _node, _pid}} <- nodes, not Process.alive?(peer), do: name
    # A restarted node needs a copy from every replica.
    for name <- @names -- killed,
        replica <- [Replica, SafeReplica],
        do: resume(nodes, name, replica)

    nodes = Enum.reduce(killed, Map.drop(nodes, killed), &restart(&2, &1, apart()))
    Agent.update(cluster, fn _ -> nodes end)
    join(nodes)
    clear(nodes)
    %{n: nodes}
  end

  describe "a room is a process" do
    test "a crash restarts only that room, without its answers", %{n: n} do
      open_all(n, :n1, Room)
      for room <- @rooms, do: assert(answer(n, :n5, room, 2) == 2)
      crash_and_await_restart(n, :n1, @room)
      assert count(n, :n1, @room) == 0
      for room <- @rooms -- [@room], do: assert(count(n, :n1, room) == 2)
    end

    test "a slow room, a netsplit and a killed node don't affect a local room", %{n: n} do
      open_all(n, :n1, Room)
      suspend(n, :n1, where(n, :n1, "room-1"))
      cut(n, @minority)
      n = kill(n, :n2)
      assert answer(n, :n1, @room, 5) == 5
    end
  end

  describe "ETS heir" do
    test "answers survive repeated crashes, also during a netsplit", %{n: n} do
      {:ok, _} = open(n, :n1, {HeirRoom, @room})
      assert answer(n, :n5, @room, 20) == 20
      crash_and_await_restart(n, :n1, @room)
      cut(n, @minority)
      crash_and_await_restart(n, :n1, @room)
      assert count(n, :n2, @room) == 20
    end

    test "answers survive a second crash while the heir is slow", %{n: n} do
      {:ok, _} = open(n, :n1, {HeirRoom, @room})
      assert answer(n, :n5, @room, 20) == 20
      suspend(n, :n1, Quiz.Heir)
      crash_and_await_restart(n, :n1, @room)
      eventually(fn -> mailbox_size(n, :n1, Quiz.Heir) == 2 end)
      crash_and_await_restart(n, :n1, @room)
      resume(n, :n1, Quiz.Heir)
      assert count(n, :n1, @room) == 20
    end

    test "answers don't survive the node", %{n: n} do
      {:ok, _} = open(n, :n1, {HeirRoom, @room})
      assert answer(n, :n5, @room, 20) == 20
      n = kill(n, :n1)
      eventually(fn -> match?({:ok, _}, open(n, :n2, {HeirRoom, @room})) end)
      assert count(n, :n2, @room) == 0
    end
  end

  describe "max_restarts" do
    test "the fourth crash stops all rooms of a shared supervisor", %{n: n} do
      open_all(n, :n1, Room)
      crash_four_times(n, :n1, @room)
      eventually(fn -> served(n, :n5, @rooms) == [] end)
    end

    test "with a supervisor per room, it stops one room, despite other faults", %{n: n} do
      open_all(n, :n1, RoomSupervisor)
      suspend(n, :n1, where(n, :n1, "room-1"))
      cut(n, @minority)
      n = kill(n, :n2)
      crash_four_times(n, :n1, @room)
      eventually(fn -> children(n, :n1) == 11 end)
      assert served(n, :n1, @rooms) == @rooms -- [@room]
    end
  end

  for module <- [SafeRoom, MergingRoom] do
    test "four crashes of a #{inspect(module)} restart no other room", %{n: n} do
      module = unquote(module)
      before = open_at_home(n, module)
      for _ <- 1..4, do: crash_and_await_restart(n, {module, @room})
      eventually(fn -> count(n, :n1, {module, @room}) == 5 end)
      for room <- @rooms -- [@room], do: assert(running(n, {module, room}) == before[room])
    end
  end

  describe "a crash of a supervised process" do
    test "leaves a working node, whichever child it is", %{n: n} do
      name = home(n, @room)
      # `Quiz.Reconnect` doesn't run on these nodes, and has its own test.
      running = for {id, pid, _type, _modules} <- supervised(n, name), is_pid(pid), do: id
      assert length(running) == 9

      for child <- running do
        # A new supervisor has a new restart limit.
        clear(n)
        for room <- [@merging, @safe], do: assert(answer(n, name, room, 5) == 5)
        crash_child(n, name, child)

        for {module, _} = room <- [@merging, @safe] do
          eventually(fn -> on(n, name, module, :answer, [@room, "bo", :a]) == :got_it end)
          eventually(fn -> at_home?(n, room) and count(n, name, room) == 6 end)
        end

        eventually(fn -> stored(n, name, @room) == 6 end)
        {:ok, _} = open(n, name, {HeirRoom, inspect(child)})
        assert answer(n, name, inspect(child), 1) == 1
        viewers = start_viewers(n, 1, inspect(child))
        on(n, name, Audience, :broadcast, [inspect(child), :question])
        for other <- @names, do: await_messages(n, other, viewers, 1)
      end
    end

    test "keeps the viewers subscribed if it is the replica", %{n: n} do
      viewers = start_viewers(n, 1)
      crash_child(n, :n1, Replica)
      on(n, :n2, Audience, :broadcast, [@room, :question])
      await_messages(n, :n1, viewers, 1)
    end
  end

  test "reading an unknown room doesn't create it", %{n: n} do
    assert on(n, :n1, MergingRoom, :answers, ["typo"]) == MapSet.new()
    assert on(n, :n1, SafeRoom, :answers, ["typo"]) == %{}

    for name <- @names do
      assert on(n, name, Rooms, :local, []) == []
      assert on(n, name, Replica, :local_keys, []) == []
    end
  end

  describe "fan-out" do
    test "a broadcast sends one packet per node instead of one per viewer", %{n: n} do
      viewers = start_viewers(n, 60)
      assert packets(n, :send_to_each) >= 240
      # Allow for one keep-alive tick on each connection.
      assert packets(n, :broadcast) in 4..8
      for name <- @names, do: await_messages(n, name, viewers, 2)
    end

    test "a slow, a killed and a partitioned node don't delay the other nodes", %{n: n} do
      viewers = start_viewers(n, 2)
      suspend(n, :n3, Audience)
      n = kill(n, :n4)
      cut(n, :n5)
      on(n, :n1, Audience, :broadcast, [@room, :question])
      for name <- [:n1, :n2], do: await_messages(n, name, viewers, 1)
      resume(n, :n3, Audience)
      await_messages(n, :n3, viewers, 1)
      await_messages(n, :n5, viewers, 0)
    end
  end

  describe "failover on a timer" do
    test "a netsplit causes split brain, and healing loses acknowledged answers", %{n: n} do
      {:ok, _} = open(n, :n1, {Room, :master})
      {:ok, _} = open(n, :n3, Standby)
      cut(n, @minority)
      eventually(fn -> where(n, :n3, :master) not in [nil, where(n, :n1, :master)] end)
      assert answer(n, :n1, :master, 4) + answer(n, :n3, :master, 10) == 14
      heal(n, :master)
      assert count(n, :n3, :master) == 4
    end
  end

  describe "a name conflict after a netsplit" do
    test "stops all rooms of the losing node if the restart fails", %{n: n} do
      open_duplicate(n, Room)
      join(n)
      eventually(fn -> served(n, :n3, @rooms) == [@room] end)
    end

    test "stops no other room with :ignore, even if the loser is slow and a node died", %{n: n} do
      open_duplicate(n, SingletonRoom)
      suspend(n, :n3, where(n, :n3, @room))
      n = kill(n, :n5)
      heal(n, @room)
      eventually(fn -> children(n, :n3) == 11 end)
      assert served(n, :n3, @rooms) == @rooms
    end

    test ":ignore leaves no standby for the winner", %{n: n} do
      open_duplicate(n, SingletonRoom)
      heal(n, @room)
      eventually(fn -> children(n, :n3) == 11 end)
      n = kill(n, :n1)
      eventually(fn -> served(n, :n3, @rooms) == @rooms -- [@room] end)
      assert children(n, :n3) == 11
    end
  end

  describe "a :global conflict resolver" do
    test "keeps the name while the loser is busy, and the loser merges afterwards", %{n: n} do
      cut(n, @minority)
      args = [MergingRoom, @room, [name: {:via, Quiz.GlobalName, @room}]]

      [{:ok, winner}, {:ok, loser}] =
        for name <- [:n1, :n3], do: on(n, name, GenServer, :start, args)

      assert {answer(n, :n1, @room, 4), answer(n, :n3, @room, 10)} == {4, 10}
      suspend(n, :n3, loser)
      heal(n, @room)
      assert where(n, :n5, @room) == winner
      resume(n, :n3, loser)
      eventually(fn -> not on(n, :n3, Process, :alive?, [loser]) end)
      eventually(fn -> count(n, :n5, @room) == 14 end)
      on(n, :n1, GenServer, :stop, [winner])
    end
  end

  describe "strict quorum" do
    test "exactly one side of a netsplit acknowledges, and its answer survives", %{n: n} do
      cut(n, @minority)

      acknowledged =
        for room <- @rooms do
          replies =
            for {name, choice} <- [n1: :c, n3: :b],
                do: {on(n, name, SafeRoom, :answer, [room, "ada", choice]), choice}

          assert [got_it: choice, try_again: _] = Enum.sort(replies)
          {room, choice}
        end

      # The quorum is on the side with two replicas, which isn't always the larger side.
      assert acknowledged |> Enum.map(&elem(&1, 1)) |> Enum.uniq() |> Enum.sort() == [:b, :c]
      for room <- @rooms, do: heal(n, {SafeRoom, room})

      for {room, choice} <- acknowledged,
          do: assert(on(n, :n5, SafeRoom, :answers, [room]) == %{"ada" => choice})
    end

    test "an answer that is acknowledged after :try_again is the one that is kept", %{n: n} do
      [replica | _] = replicas(n)
      cut(n, replica)
      assert on(n, replica, SafeRoom, :answer, [@room, "bo", :c]) == :try_again
      heal(n, @safe)
      assert on(n, replica, SafeRoom, :answer, [@room, "bo", :b]) == :got_it
      assert on(n, replica, SafeRoom, :answers, [@room]) == %{"bo" => :b}
    end

    test "one slow replica is tolerated, and two cause :try_again", %{n: n} do
      [first, second, _third] = replicas(n)
      suspend(n, first, SafeReplica)
      assert answer(n, :n1, @safe, 10) == 10
      suspend(n, second, SafeReplica)
      assert on(n, :n1, SafeRoom, :answer, [@room, "bo", :c]) == :try_again
      for name <- [first, second], do: resume(n, name, SafeReplica)
      assert on(n, :n1, SafeRoom, :answer, [@room, "bo", :b]) == :got_it
      assert %{"bo" => :b} = answers = on(n, :n1, SafeRoom, :answers, [@room])
      assert map_size(answers) == 11
    end

    test "acknowledged answers survive the kill of the room's node, which is a replica", %{n: n} do
      [first, second, _third] = replicas(n)
      assert answer(n, first, @safe, 10) == 10
      n = kill(n, first)
      eventually(fn -> count(n, second, @safe) == 10 end)
      assert answer(n, second, @safe, 5) == 5
      assert count(n, second, @safe) == 15
    end

    test "a restarted replica doesn't count until it has copied the other two",
         %{n: n} = context do
      [first, second, third] = replicas(n)
      cut(n, third)
      assert answer(n, first, @safe, 10) == 10
      # Only `second` still has the answers, and the two other replicas can't reach it.
      cut(n, second)
      side = n |> kill(first) |> Map.delete(second) |> restart(first, apart())
      n = Map.merge(n, side)
      Agent.update(context.cluster, fn _ -> n end)
      assert on(n, first, SafeRoom, :answers, [@room]) == :try_again
      heal(n, @safe)
      eventually(fn -> on(n, first, SafeReplica, :missing, []) == [] end)
      n = kill(n, second)
      eventually(fn -> count(n, first, @safe) == 10 end)
    end
  end

  describe "sloppy quorum and merging" do
    test "both sides acknowledge, and the merged room has every answer", %{n: n} do
      answer_on_both_sides(n)

      for {name, choice} <- [n1: :c, n3: :b],
          do: assert(on(n, name, MergingRoom, :answer, [@room, "ada", choice]) == :got_it)

      heal(n, @merging)
      eventually(fn -> count(n, :n5, @merging) == 16 end)
      answers = on(n, :n5, MergingRoom, :answers, [@room])
      assert MapSet.subset?(MapSet.new([{"ada", :b}, {"ada", :c}]), answers)
    end

    test "the home serves while the duplicate is busy, and they merge afterwards", %{n: n} do
      {name, duplicate} = answer_on_both_sides(n)
      suspend(n, name, duplicate)
      join(n)
      eventually(fn -> on(n, name, Placement, :home, [@room]) == node_of(n, home(n, @room)) end)
      assert on(n, name, MergingRoom, :answer, [@room, "bo", :a]) == :got_it
      resume(n, name, duplicate)
      eventually(fn -> at_home?(n, @merging) and count(n, :n5, @merging) == 15 end)
    end

    test "no answer is lost if the home is killed before the merge", %{n: n} do
      {name, duplicate} = answer_on_both_sides(n)
      suspend(n, name, duplicate)
      join(n)
      n = kill(n, home(n, @room))
      resume(n, name, duplicate)
      eventually(fn -> count(n, name, @merging) == 14 end)
    end

    test "no answer is lost if the duplicate's node is killed before the merge", %{n: n} do
      {name, duplicate} = answer_on_both_sides(n)
      suspend(n, name, duplicate)
      join(n)
      n = kill(n, name)
      eventually(fn -> count(n, home(n, @room), @merging) == 14 end)
    end

    test "a side without any replica of a room accepts answers for it", %{n: n} do
      [side, _] = others = @names -- replicas(n)
      cut(n, others)
      assert answer(n, hd(replicas(n)), @merging, 5) == 5
      assert on(n, side, MergingRoom, :answer, [@room, "bo", :a]) == :got_it
      heal(n, @merging)
      eventually(fn -> count(n, side, @merging) == 6 end)
    end

    test "a read returns answers that only a replica has", %{n: n} do
      assert answer(n, :n1, @merging, 2) == 2

      :ok =
        on(n, :n4, GenServer, :call, [Replica, {:merge, %{@merging => MapSet.new([{"bo", :a}])}}])

      assert {"bo", :a} in on(n, :n5, MergingRoom, :answers, [@room])
      eventually(fn -> count(n, :n5, @merging) == 3 end)
    end

    test "a last copy is replicated although its node was slow during the failover", %{n: n} do
      cut(n, @minority)
      assert on(n, :n1, MergingRoom, :answer, [@room, "bo", :a]) == :got_it
      killed = home(Map.take(n, @minority), @room)
      [slow] = @minority -- [killed]
      suspend(n, slow, Replica)
      n = kill(n, killed)
      join(n)
      eventually(fn -> count(n, :n3, @merging) == 0 end)
      resume(n, slow, Replica)

      eventually(fn ->
        Enum.any?(@names -- @minority, &(stored(n, &1, @room) > 0))
      end)

      n = kill(n, slow)
      eventually(fn -> count(n, :n3, @merging) == 1 end)
    end

    test "an isolated node acknowledges nothing", %{n: n} do
      cut(n, :n1)
      assert on(n, :n1, MergingRoom, :answer, [@room, "bo", :a]) == :try_again
    end
  end

  describe "placement and failover" do
    test "all nodes compute the same replicas, also during a netsplit", %{n: n} do
      cut(n, @minority)
      assert [[_, _, _]] = Enum.uniq(for name <- @names, do: replicas(n, name))
    end

    test "only a killed node's rooms move, with their answers, despite a slow replica", %{n: n} do
      before = open_at_home(n)
      victim = home(n, @room)
      suspend(n, hd(@names -- replicas(n)), Replica)
      n = kill(n, victim)
      await_all_at_home(n)

      for {room, [{name, _pid}] = processes} <- before,
          name != victim,
          do: assert(running(n, {MergingRoom, room}) == processes)
    end

    test "a restarted node gets its rooms back", %{n: n} = context do
      open_at_home(n)
      victim = home(n, @room)
      n = kill(n, victim)
      await_all_at_home(n)
      n = restart(n, victim, apart())
      Agent.update(context.cluster, fn _ -> n end)
      await_all_at_home(n)
    end

    test "after a heal, every room returns to its home", %{n: n} do
      open_at_home(n)
      cut(n, @minority)
      for room <- @rooms, name <- [:n1, :n3], do: count(n, name, {MergingRoom, room})
      for room <- @rooms, do: eventually(fn -> length(running(n, {MergingRoom, room})) == 2 end)
      join(n)
      await_all_at_home(n)
    end
  end

  describe "drain" do
    test "SIGTERM hands all rooms off, and waits for a slow room", %{n: n} do
      before = open_at_home(n)
      [{victim, slow}] = before[@room]
      # Without failover, only the handoff can move the rooms.
      for name <- @names,
          do: on(n, name, Supervisor, :terminate_child, [Quiz.Supervisor, Quiz.Failover])

      suspend(n, victim, slow)
      on(n, victim, :timer, :apply_after, [1_500, :sys, :resume, [slow]])
      await_all_at_home(kill(n, victim, "TERM"))
    end

    # The replicas restore the answers even without `prep_stop`, so only the exit reason differs.
    test "prep_stop ends a room by a handoff, before its supervisor shuts it down", %{n: n} do
      [{victim, room}] = open_at_home(n)[@room]
      observer = hd(@names -- [victim])

      stop_and_observe = """
      monitor = Process.monitor(room)
      :erpc.cast(node(room), System, :stop, [])
      receive do: ({:DOWN, ^monitor, :process, _room, reason} -> reason)
      """

      {reason, _binding} = on(n, observer, Code, :eval_string, [stop_and_observe, [room: room]])
      {peer, _node, _pid} = n[victim]
      eventually(fn -> not Process.alive?(peer) end)
      assert reason == :normal
    end

    test "a draining node starts no room, even for a caller that doesn't know yet", %{n: n} do
      open_at_home(n)
      victim = home(n, @room)
      caller = hd(@names -- [victim])
      on(n, victim, Quiz, :prep_stop, [nil])
      request = [MergingRoom, @room, node_of(n, victim)]
      assert {:error, _reason} = on(n, caller, Rooms, :open, request)
      assert on(n, victim, MergingRoom, :answer, [@room, "bo", :a]) == :got_it
      assert on(n, victim, Rooms, :local, []) == []
      assert on(n, caller, Replica, :merge, [node_of(n, victim), %{}, 5_000]) == {:error, :closed}
    end

    test "without a peer, it logs the answers that stay behind, and exits in time", %{n: n} do
      open_at_home(n)
      victim = home(n, @room)
      cut(n, victim)
      answers = Enum.sum(for room <- @rooms, do: stored(n, victim, room))
      log = log_errors(n, victim)
      {peer, _node, _pid} = n[victim]
      # Kubernetes kills a pod after 30 seconds.
      took = until(fn -> not Process.alive?(peer) end, signal(n, victim, "TERM"), 30_000)
      assert took > 19_000
      assert File.read!(log) =~ "could not hand over #{answers} answers"
      await_all_at_home(Map.delete(n, victim))
    end

    test "it hands the last copy to a peer that returns in time", %{n: n} do
      cut(n, @minority)
      assert answer(n, :n1, @merging, 4) == 4
      n = kill(n, :n2)
      # Only the drain of the replica can save the answers.
      for child <- [Quiz.Failover, Rooms],
          do: on(n, :n1, Supervisor, :terminate_child, [Quiz.Supervisor, child])

      signal(n, :n1, "TERM")
      eventually(fn -> on(n, :n1, :sys, :get_state, [Replica]).closed? end)
      # Otherwise, a room on n3 could read the answers from the draining node.
      assert running(Map.delete(n, :n1), @merging) == []
      assert on(n, :n3, Node, :connect, [node_of(n, :n1)])
      {{peer, _node, _pid}, n} = Map.pop(n, :n1)
      eventually(fn -> not Process.alive?(peer) end)
      eventually(fn -> count(n, :n3, @merging) == 4 end)
    end

    test "a deploy during a netsplit loses the answers of a whole side", %{n: n} do
      cut(n, @minority)
      assert answer(n, :n1, @merging, 4) == 4
      n = kill(n, :n1, "TERM")
      {peer, _node, _pid} = n[:n2]
      until(fn -> not Process.alive?(peer) end, signal(n, :n2, "TERM"), 30_000)
      assert on(n, :n3, MergingRoom, :answers, [@room]) == MapSet.new()
    end

    test "during a netsplit, rooms move within their side", %{n: n} do
      answer_on_both_sides(n)
      victim = home(Map.take(n, @minority), @room)
      n = kill(n, victim, "TERM")
      assert [_process] = running(Map.take(n, @minority), @merging)
      heal(n, @merging)
      eventually(fn -> count(n, :n5, @merging) == 14 end)
    end
  end

  defp eventually(condition), do: until(condition, now(), 20_000)
  defp suspend(n, name, process), do: :ok = on(n, name, :sys, :suspend, [process])
  defp resume(n, name, process), do: :ok = on(n, name, :sys, :resume, [process])

  # Returns the remaining nodes, once they have all noticed the exit.
  defp kill(n, name, signal \\ "KILL") do
    signal(n, name, signal)
    {{peer, node, _pid}, rest} = Map.pop(n, name)
    eventually(fn -> not Process.alive?(peer) end)
    for other <- Map.keys(rest), do: eventually(fn -> node not in seen(n, other) end)
    rest
  end

  # Connects all nodes, and waits until they agree on the room's process.
  defp heal(n, {module, name} = room) do
    join(n)

    eventually(fn ->
      on(n, home(n, name), Rooms, :open, [module, name])
      at_home?(n, room)
    end)
  end

  defp heal(n, room) do
    join(n)

    eventually(fn ->
      pids = for name <- Map.keys(n), uniq: true, do: where(n, name, room)
      match?([pid] when is_pid(pid), pids)
    end)
  end

  # Counts the answers in the room's process, without a read repair.
  defp count(n, name, {MergingRoom, room}) do
    answers = on(n, name, Rooms, :call, [MergingRoom, room, :answers])
    if answers != :try_again, do: Enum.count(answers)
  end

  defp count(n, name, {SafeRoom, room}) do
    answers = on(n, name, SafeRoom, :answers, [room])
    if answers != :try_again, do: Enum.count(answers)
  end

  defp count(n, name, room), do: Enum.count(ask(n, name, room, :answers))

  defp stored(n, name, room),
    do: MapSet.size(on(n, name, GenServer, :call, [Replica, {:read, {MergingRoom, room}}]))

  defp children(n, name), do: on(n, name, DynamicSupervisor, :count_children, [Quiz.Rooms]).active

  defp mailbox_size(n, name, process) do
    pid = on(n, name, GenServer, :whereis, [process])
    {:message_queue_len, size} = on(n, name, Process, :info, [pid, :message_queue_len])
    size
  end

  defp short_name(n, node), do: Enum.find(@names, &(node_of(n, &1) == node))

  defp replicas(n, name \\ :n1) do
    members = on(n, name, Placement, :members, [])
    for node <- on(n, name, Placement, :replicas, [@room, members]), do: short_name(n, node)
  end

  defp open_all(n, name, module) do
    for room <- @rooms, do: {:ok, _} = open(n, name, {module, room})
  end

  defp open_duplicate(n, module) do
    cut(n, @minority)
    open_all(n, :n3, module)
    {:ok, _} = open(n, :n1, {module, @room})
  end

  defp open_at_home(n, module \\ MergingRoom) do
    Map.new(@rooms, fn room ->
      assert answer(n, :n1, {module, room}, 5) == 5
      {room, running(n, {module, room})}
    end)
  end

  # Checks the placement first, because a call would start a missing room.
  defp await_all_at_home(n) do
    for room <- @rooms, do: eventually(fn -> at_home?(n, {MergingRoom, room}) end)

    for room <- @rooms,
        do: eventually(fn -> count(n, home(n, room), {MergingRoom, room}) == 5 end)
  end

  # Returns the process that must go home after the heal, as `{name, pid}`.
  defp answer_on_both_sides(n) do
    cut(n, @minority)
    assert {answer(n, :n1, @merging, 4), answer(n, :n3, @merging, 10)} == {4, 10}
    [duplicate] = running(Map.delete(n, home(n, @room)), @merging)
    duplicate
  end

  defp crash_and_await_restart(n, room) do
    [{name, old}] = running(n, room)
    on(n, name, Process, :exit, [old, :kill])

    eventually(fn ->
      # A SafeRoom has no state, so after its supervisor has exited, only a caller reopens it.
      with {SafeRoom, id} <- room, do: on(n, name, Rooms, :open, [SafeRoom, id])
      match?([{_name, pid}] when pid != old, running(n, room))
    end)
  end

  defp crash_and_await_restart(n, name, room) do
    old = where(n, name, room)
    on(n, name, Process, :exit, [old, :kill])
    eventually(fn -> where(n, name, room) not in [old, nil] end)
  end

  defp supervised(n, name), do: on(n, name, Supervisor, :which_children, [Quiz.Supervisor])

  defp crash_child(n, name, child) do
    pid = fn -> n |> supervised(name) |> List.keyfind(child, 0) |> elem(1) end
    old = pid.()
    on(n, name, Process, :exit, [old, :kill])
    eventually(fn -> pid.() not in [old, :restarting, :undefined] end)
  end

  # Writes a node's errors to a file, and returns its path.
  defp log_errors(n, name) do
    path = Path.join(System.tmp_dir!(), "quiz-#{pid_of(n, name)}.log")
    on_exit(fn -> File.rm(path) end)
    handler = %{config: %{file: to_charlist(path)}}
    :ok = on(n, name, :logger, :add_handler, [:test, :logger_std_h, handler])
    :ok = on(n, name, Logger, :remove_backend, [:console])
    :ok = on(n, name, Logger, :configure, [[level: :error]])
    path
  end

  defp crash_four_times(n, name, room) do
    for _ <- 1..3, do: crash_and_await_restart(n, name, room)
    on(n, name, Process, :exit, [where(n, name, room), :kill])
  end

  # The viewers never read their mailboxes, so a mailbox's size is the number of deliveries.
  defp start_viewers(n, per_node, room \\ @room) do
    viewers =
      Map.new(@names, fn name ->
        pids = for _ <- 1..per_node, do: on(n, name, :erlang, :spawn, [:timer, :sleep, [60_000]])
        :ok = on(n, name, :pg, :join, [Quiz.Groups, room, pids])
        {name, pids}
      end)

    eventually(fn ->
      length(on(n, :n1, :pg, :get_members, [Quiz.Groups, room])) == 5 * per_node
    end)

    viewers
  end

  defp await_messages(n, name, viewers, count) do
    eventually(fn -> Enum.all?(viewers[name], &(mailbox_size(n, name, &1) == count)) end)
  end

  # Returns the number of packets that n1 sends for one question.
  defp packets(n, function) do
    {before, _bytes} = sent(n, :n1)
    on(n, :n1, Audience, function, [@room, :question])
    expected = if function == :broadcast, do: 4, else: 240
    eventually(fn -> elem(sent(n, :n1), 0) - before >= expected end)
    elem(sent(n, :n1), 0) - before
  end
end
