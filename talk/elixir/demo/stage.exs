# Controls three real nodes for the talk, and reads one command per line from standard input.
# `talk.slideshow.beam.processes` starts the nodes, and runs this script on a hidden node.
#
# Initially, the nodes aren't connected, and twelve rooms run on n2. room-11 has twenty answers in a
# map, and room-12 has twenty answers in an ETS table with an heir.
#
#   crash ROOM, kill NODE, pause NODE, resume NODE, quit
#   link, heal        connect all nodes
#   partition NODE    isolate NODE, which then starts a duplicate of room-7
#   duplicate         disconnect the nodes, and run room-7 with 4 answers on n1 and 10 on n2
#   resolve           connect n1 and n2, and report which of those two rooms exits
#   rooms KIND        restart all rooms as Room, PoliteRoom (Quiz.SingletonRoom) or Box
#                     (Quiz.RoomSupervisor)
#   defaults          replace the nodes with connected nodes that use OTP's default settings
#   break NODE        break the link between n1 and NODE
#   begin             restore the initial state
#
# The script prints one event per line, which `talk.slideshow.beam.reader` parses:
#
#   up RELEASE ELIXIR TICK    the nodes are ready; TICK is net_ticktime in seconds
#   launcher REQUEST          the launcher must inject a fault or replace the nodes, and then send
#                             `launched ok` or `launched REASON`
#   sees NODE NODE...         the first node is connected to the other nodes
#   runs NODE ROOM...         the node runs these rooms
#   back ROOM US              the room restarted US microseconds after its crash
#   counted ROOM GIVEN LEFT   the room still has LEFT of its GIVEN answers
#   holds NODE ROOM COUNT     the node's duplicate of the room has acknowledged COUNT answers
#   exited NODE REASON        the node's duplicate has exited
#   did COMMAND, cannot COMMAND: REASON
defmodule Stage do
  import Cluster

  @names [:n1, :n2, :n3]
  @rooms for i <- 1..12, do: "room-#{i}"
  @rooms_with_answers ["room-11", "room-12"]
  @duplicates [n1: 4, n2: 10]
  @fast_poll_ms 10
  @slow_poll_ms 250
  @fast_period_ms 5_000

  def run do
    controller = self()
    spawn_link(fn -> read(controller) end)
    nodes = attach(@names)
    begin(nodes)
    # The first crash loads the code for crash reports, so it isn't measured.
    crash(nodes, :n2, "room-1")
    open_all(nodes, "Room")
    tick = on(nodes, :n1, :net_kernel, :get_net_ticktime, [])
    say("up #{System.otp_release()} #{System.version()} #{tick}")

    loop(%{
      nodes: nodes,
      kernel: "apart",
      up: @names,
      reported: %{},
      busy: nil,
      polling_paused: false,
      command_at: now()
    })
  end

  defp launch(request) do
    Process.register(self(), :launching)
    say("launcher #{request}")

    receive do
      {:launched, answer} ->
        Process.unregister(:launching)
        if answer != ["ok"], do: raise(Enum.join(answer, " "))
    end
  end

  # Kernel settings are read at boot, so changing them requires new nodes.
  defp configure(state, ["defaults"]), do: replace_nodes(state, "defaults")
  defp configure(%{kernel: "defaults"} = state, ["begin"]), do: replace_nodes(state, "apart")
  defp configure(state, _command), do: state

  defp replace_nodes(state, kernel) do
    launch("replace #{kernel}")
    %{state | nodes: attach(@names), kernel: kernel, up: @names}
  end

  defp read(controller) do
    case IO.gets("") do
      "launched " <> answer ->
        send(:launching, {:launched, String.split(answer)})
        read(controller)

      line when is_binary(line) ->
        send(controller, {:command, String.split(line)})
        read(controller)

      _ ->
        send(controller, {:command, ["quit"]})
    end
  end

  # Polling continues during a command, except while all rooms restart or a crash is timed, because
  # polling would distort the measurement. A paused node can't be polled until it has resumed.
  defp loop(state) do
    state = if state.polling_paused, do: state, else: poll(state)

    receive do
      {ref, answer} when ref == state.busy ->
        say(answer)
        loop(%{state | busy: nil, polling_paused: false})

      {:command, ["quit"]} ->
        :ok

      {:command, words} when state.busy == nil ->
        state = configure(state, words)
        up = up(state.up, words)
        busy = start_command(state.nodes, up, words)
        polling_paused = hd(words) in ["begin", "rooms", "duplicate", "crash", "resume"]
        loop(%{state | up: up, busy: busy, polling_paused: polling_paused, command_at: now()})
    after
      if(ms(state.command_at) < @fast_period_ms, do: @fast_poll_ms, else: @slow_poll_ms) ->
        loop(state)
    end
  end

  defp up(up, [what, name]) when what in ["kill", "pause"], do: up -- [String.to_atom(name)]
  defp up(up, ["resume", name]), do: Enum.uniq([String.to_atom(name) | up])
  defp up(up, _), do: up

  defp start_command(nodes, up, words) do
    Task.async(fn ->
      command = Enum.join(words, " ")

      try do
        execute(Map.take(nodes, up), nodes, words)
        "did #{command}"
      rescue
        error -> "cannot #{command}: #{error |> Exception.message() |> String.replace("\n", " ")}"
      end
    end).ref
  end

  defp poll(state) do
    Enum.reduce(state.up, state, fn name, state ->
      others = for node <- seen(state.nodes, name), do: short(node)
      here = node_of(state.nodes, name)
      found = on(state.nodes, name, Enum, :map, [@rooms, &:global.whereis_name/1])
      rooms = for {room, pid} <- Enum.zip(@rooms, found), is_pid(pid), node(pid) == here, do: room
      state |> report("sees #{name}", Enum.sort(others)) |> report("runs #{name}", rooms)
    end)
  end

  defp report(state, what, names) do
    if state.reported[what] != names, do: say(Enum.join([what | names], " "))
    put_in(state.reported[what], names)
  end

  defp short(node), do: node |> to_string() |> String.split("@") |> hd()

  defp execute(up, _, ["crash", room]) do
    name = Enum.find(Map.keys(up), &where(up, &1, room)) || raise "no node runs this room"
    given = if room in @rooms_with_answers, do: map_size(ask(up, name, room, :answers))

    if took = crash(up, name, room) do
      say("back #{room} #{took}")
      if given, do: say("counted #{room} #{given} #{map_size(ask(up, name, room, :answers))}")
    end
  end

  defp execute(_, _, [fault, name]) when fault in ["kill", "pause", "resume"],
    do: launch("#{fault} #{name}")

  defp execute(up, _, ["begin"]), do: begin(up)
  defp execute(up, _, [link]) when link in ["link", "heal"], do: join(up)
  defp execute(_, _, ["defaults"]), do: :ok
  defp execute(up, _, ["break", name]), do: break(up, :n1, String.to_atom(name))
  defp execute(up, _, ["rooms", kind]), do: open_all(up, kind)

  defp execute(up, _, ["partition", name]) do
    join(up)
    cut(up, String.to_atom(name))
    {:ok, _} = open(up, String.to_atom(name), {Quiz.Room, "room-7"})
  end

  defp execute(up, _, ["duplicate"]) do
    for name <- Map.keys(up), do: cut(up, name)
    clear(up)

    for {name, count} <- @duplicates do
      {:ok, _} = open(up, name, {Quiz.SingletonRoom, "room-7"})
      say("holds #{name} room-7 #{answer(up, name, "room-7", count)}")
    end
  end

  defp execute(up, _, ["resolve"]) do
    given =
      for {name, _count} <- @duplicates do
        Process.monitor(where(up, name, "room-7") || raise("run `beam duplicate` first"))
        map_size(ask(up, name, "room-7", :answers))
      end

    # If n3 were connected too, it could learn one of the names first and resolve the conflict.
    join(Map.take(up, Keyword.keys(@duplicates)))

    receive do
      {:DOWN, _, :process, room, reason} -> say("exited #{short(node(room))} #{inspect(reason)}")
    after
      5_000 -> raise "neither room has exited"
    end

    say("counted room-7 #{Enum.sum(given)} #{map_size(ask(up, :n1, "room-7", :answers))}")
  end

  defp execute(_, _, _), do: raise("unknown command")

  defp begin(nodes) do
    for name <- Map.keys(nodes), do: cut(nodes, name)
    open_all(nodes, "Room")
  end

  defp open_all(nodes, kind) do
    clear(nodes)

    for room <- @rooms do
      {:ok, _} = open(nodes, :n2, {room_module(kind, room), room})
      if room in @rooms_with_answers, do: 20 = answer(nodes, :n2, room, 20)
    end
  end

  defp room_module("Room", "room-12"), do: Quiz.HeirRoom
  defp room_module("Room", _room), do: Quiz.Room
  defp room_module("PoliteRoom", _room), do: Quiz.SingletonRoom
  defp room_module("Box", _room), do: Quiz.RoomSupervisor
end

Stage.run()
