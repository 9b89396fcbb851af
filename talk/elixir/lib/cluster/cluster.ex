defmodule Cluster do
  @moduledoc """
  Starts real BEAM nodes on 127.0.0.1 and injects faults, for tests and demonstrations.

  Each node is an operating system process, and each cluster has its own epmd and cookie. The nodes
  are controlled through standard input, which also works during a netsplit. They exit when this
  program exits.
  """

  @host ~c"127.0.0.1"
  @loopback {127, 0, 0, 1}
  @quiz_settings [:reconnect, :earlier_designs]

  @doc """
  Returns settings that keep a netsplit in place until `join/1`. The nodes don't reconnect
  automatically, and `:global` doesn't close further connections.
  """
  def apart do
    [
      prevent_overlapping_partitions: false,
      dist_auto_connect: :never,
      reconnect: false
    ]
  end

  @doc """
  Starts fully connected nodes, and returns a map with their short names as keys.

  The settings belong to `:kernel`, except for `reconnect` and `earlier_designs`, which belong to
  the quiz. The nodes can run the earlier designs unless you pass `earlier_designs: false`.

  In a notebook, pass the results of `defmodule` as `modules`, because the code isn't in any file.
  """
  def start(names, kernel \\ [], modules \\ []) do
    port = epmd()
    cookie = Base.encode16(:crypto.strong_rand_bytes(12))
    members = for name <- names, do: :"#{name}@#{@host}"

    nodes =
      names
      |> Enum.map(fn name ->
        options = options(name, kernel, port, cookie)
        Task.async(fn -> {name, start_node(options, members, modules)} end)
      end)
      |> Task.await_many(120_000)
      |> Map.new()

    join(nodes)
    boot(nodes, names)
  end

  defp start_node(options, members, modules) do
    {:ok, peer, node} = :peer.start(options)

    for {:module, module, code, _} <- modules,
        do: call(peer, :code, :load_binary, [module, ~c"notebook", code])

    if modules != [],
      do: call(peer, :application, :load, [{:application, :quiz, mod: {Quiz, []}}])

    call(peer, Application, :put_env, [:quiz, :members, members, [persistent: true]])
    {peer, node, call(peer, System, :pid, [])}
  end

  @doc "Starts a killed node again, with empty memory, and connects it. Returns the updated map."
  def restart(nodes, name, kernel),
    do: nodes |> restart_unbooted(name, kernel) |> boot([name])

  @doc """
  Starts the application on some nodes, and waits until their replicas have copied the data of all
  connected nodes that run the application. Returns `nodes`.
  """
  def boot(nodes, names) do
    names
    |> Enum.map(&Task.async(fn -> on(nodes, &1, Application, :ensure_all_started, [:quiz]) end))
    |> Task.await_many(120_000)

    running = Enum.filter(Map.keys(nodes), &on(nodes, &1, Process, :whereis, [Quiz.Replica]))

    for name <- names, other <- running, node_of(nodes, other) in seen(nodes, name) do
      until(fn ->
        node_of(nodes, other) not in uncopied(nodes, name) and
          node_of(nodes, name) in on(nodes, other, Quiz.Placement, :reachable, [])
      end)
    end

    nodes
  end

  defp uncopied(nodes, name) do
    if on(nodes, name, Process, :whereis, [Quiz.SafeReplica]),
      do: on(nodes, name, Quiz.SafeReplica, :missing, []),
      else: []
  end

  @doc "Like `restart/3`, but the node doesn't run the application until `boot/2`."
  def restart_unbooted(nodes, name, kernel) do
    other = nodes |> Map.delete(name) |> Map.keys() |> hd()
    port = on(nodes, other, System, :get_env, ["ERL_EPMD_PORT"])
    cookie = on(nodes, other, Node, :get_cookie, [])
    members = on(nodes, other, Quiz.Placement, :members, [])
    nodes = Map.put(nodes, name, start_node(options(name, kernel, port, cookie), members, []))
    join(nodes)
    nodes
  end

  @doc "Connects every pair of nodes, and waits until `:global` has synchronized."
  def join(nodes) do
    names = Map.keys(nodes)

    # With `apart/0`, a message to an unconnected node is dropped instead of opening a connection.
    # Conflict resolvers send such messages, so :global waits until all connections exist.
    for name <- names, do: on(nodes, name, :sys, :suspend, [:global_name_server])
    for a <- names, b <- names, a < b, do: on(nodes, a, Node, :connect, [node_of(nodes, b)])
    for name <- names, do: on(nodes, name, :sys, :resume, [:global_name_server])

    until(fn -> Enum.all?(names, &sees_all?(nodes, &1)) end)

    # A complete Node.list() doesn't mean that :global has resolved its name conflicts.
    for name <- names,
        do: on(nodes, name, :global, :sync, [])
  end

  defp sees_all?(nodes, name),
    do: length(seen(nodes, name)) == map_size(nodes) - 1

  @doc "Separates a node, or a list of nodes, from the other nodes. Requires `apart/0`."
  def cut(nodes, side) do
    side = List.wrap(side)
    links = for a <- side, b <- Map.keys(nodes) -- side, do: {a, b}
    for {a, b} <- links, do: on(nodes, a, Node, :disconnect, [node_of(nodes, b)])

    until(fn ->
      Enum.all?(links, fn {a, b} ->
        node_of(nodes, b) not in seen(nodes, a) and node_of(nodes, a) not in seen(nodes, b)
      end)
    end)
  end

  @doc """
  Breaks one link permanently. Its socket is closed, as in a network failure, and mismatched cookies
  prevent the two nodes from reconnecting.
  """
  def break(nodes, a, b) do
    for {from, to} <- [{a, b}, {b, a}] do
      on(nodes, from, Node, :set_cookie, [
        node_of(nodes, to),
        :"only #{from}"
      ])
    end

    links = on(nodes, a, :erlang, :system_info, [:dist_ctrl])

    port = links |> Map.new() |> Map.get(node_of(nodes, b))
    on(nodes, a, Port, :close, [port])
  end

  @doc "Stops all rooms and deletes all replicas."
  def clear(nodes) do
    names = Map.keys(nodes)

    # Remove the rooms and the answers first, because a stopping application hands them off.
    for {action, child} <- [
          terminate_child: Quiz.Failover,
          terminate_child: Quiz.Rooms,
          terminate_child: Quiz.Replica,
          restart_child: Quiz.Rooms,
          restart_child: Quiz.Replica
        ],
        name <- names,
        do: on(nodes, name, Supervisor, action, [Quiz.Supervisor, child])

    for name <- names, do: on(nodes, name, Application, :stop, [:quiz])
    boot(nodes, names)
  end

  # --- one node ---------------------------------------------

  @doc "Connects nodes that another program has started, and calls them through distribution."
  def attach(names) do
    nodes =
      for name <- names, node = :"#{name}@#{@host}", into: %{}, do: {name, {node, node, nil}}

    tap(nodes, &join/1)
  end

  def node_of(nodes, name), do: elem(nodes[name], 1)
  def pid_of(nodes, name), do: elem(nodes[name], 2)

  def on(nodes, name, m, f, a),
    do: call(elem(nodes[name], 0), m, f, a)

  @doc "Returns the operating system process ID of the most recently started epmd."
  def epmd_pid, do: :persistent_term.get(__MODULE__)

  @doc "Returns a node's `Node.list/0`."
  def seen(nodes, name),
    do: on(nodes, name, Node, :list, [])

  @doc "Sends a signal, such as KILL, TERM, STOP or CONT, to a node. Returns the current time."
  def signal(nodes, name, signal) do
    {_, 0} = System.cmd("kill", ["-#{signal}", pid_of(nodes, name)])

    now()
  end

  @doc "Returns the numbers of packets and bytes that a node has sent to other nodes."
  def sent(nodes, name) do
    for {_, port} <- on(nodes, name, :erlang, :system_info, [:dist_ctrl]), reduce: {0, 0} do
      {packets, bytes} ->
        counts = [:send_cnt, :send_oct]
        {:ok, [send_cnt: p, send_oct: b]} = on(nodes, name, :inet, :getstat, [port, counts])
        {packets + p, bytes + b}
    end
  end

  # --- rooms ------------------------------------------------

  @doc "Starts a child under a node's `Quiz.Rooms` supervisor."
  def open(nodes, name, child) do
    on(nodes, name, DynamicSupervisor, :start_child, [
      Quiz.Rooms,
      child
    ])
  end

  @doc "Returns the pid that a node has registered for a room, or `nil`."
  def where(nodes, name, room) do
    case on(nodes, name, :global, :whereis_name, [room]) do
      :undefined -> nil
      pid -> pid
    end
  end

  @doc "Returns those of `rooms` that a node has a registered pid for."
  def served(nodes, name, rooms),
    do: Enum.filter(rooms, &where(nodes, name, &1))

  def ask(nodes, name, room, what) do
    on(nodes, name, GenServer, :call, [
      {:global, room},
      what
    ])
  end

  # This code runs on the node, because a round trip to the node takes longer than a restart.
  @crash (quote do
            old = :global.whereis_name(var!(room))
            began = System.monotonic_time(:microsecond)
            Process.exit(old, :kill)

            poll = fn poll ->
              took = System.monotonic_time(:microsecond) - began

              cond do
                :global.whereis_name(var!(room)) not in [old, :undefined] -> took
                took > 200_000 -> nil
                :erlang.yield() -> poll.(poll)
              end
            end

            poll.(poll)
          end)

  @doc "Kills a room's process. Returns the microseconds until its restart, or `nil` after 200 ms."
  def crash(nodes, name, room) do
    {took, _} = on(nodes, name, Code, :eval_quoted, [@crash, [room: room]])
    took
  end

  @doc """
  Submits the answers of `count` players, and returns how many were acknowledged. The room is a
  `:global` name, or `{module, name}` for a replicated room.
  """
  def answer(nodes, name, room, count) do
    Enum.count(1..count, &(answer_once(nodes, name, room, "player #{&1} at #{name}") == :got_it))
  end

  defp answer_once(nodes, name, {module, room}, player),
    do: on(nodes, name, module, :answer, [room, player, :b])

  defp answer_once(nodes, name, room, player), do: ask(nodes, name, room, {:answer, player, :b})

  @doc "Returns the processes of a replicated room on some nodes, as `{name, pid}`."
  def running(nodes, {module, room}) do
    for name <- Map.keys(nodes),
        pid = on(nodes, name, Quiz.Rooms, :whereis, [module, room]),
        do: {name, pid}
  end

  @doc "Returns the short name of a room's home, if `nodes` are all reachable nodes."
  def home(nodes, room) do
    names = Map.new(nodes, fn {name, {_peer, node, _pid}} -> {node, name} end)
    names[Quiz.Placement.home(room, Map.keys(names))]
  end

  @doc "Returns whether all nodes agree on a replicated room's home, and only the home runs it."
  def at_home?(nodes, {_module, name} = room) do
    home = home(nodes, name)
    homes = for other <- Map.keys(nodes), do: on(nodes, other, Quiz.Placement, :home, [name])
    Enum.uniq(homes) == [node_of(nodes, home)] and match?([{^home, _pid}], running(nodes, room))
  end

  # --- time -------------------------------------------------

  def now, do: System.monotonic_time(:microsecond)
  def ms(since), do: Float.round((now() - since) / 1000, 1)

  @doc "Polls until a condition is true, and returns the elapsed milliseconds."
  def until(condition, since \\ now(), within \\ 100_000) do
    cond do
      condition.() ->
        ms(since)

      ms(since) > within ->
        raise "the condition was not met within #{within} ms"

      true ->
        Process.sleep(1)
        until(condition, since, within)
    end
  end

  def say(text), do: IO.puts(text)

  # --- shutdown ---------------------------------------------

  def stop(nodes) do
    for {_, {peer, _, pid}} <- nodes do
      # The process ID of a node that has exited might have been reused.
      if Process.alive?(peer), do: kill(pid)
    end
  end

  defp kill(pid) do
    System.cmd("kill", ["-KILL", "#{pid}"], stderr_to_stdout: true)
  end

  # --- node startup -----------------------------------------

  defp call(node, m, f, a) when is_atom(node),
    do: :erpc.call(node, m, f, a, 120_000)

  defp call(peer, m, f, a),
    do: :peer.call(peer, m, f, a, 120_000)

  defp options(name, kernel, port, cookie) do
    kernel =
      for {key, value} <- Keyword.put_new(kernel, :earlier_designs, true),
          application = if(key in @quiz_settings, do: "-quiz", else: "-kernel"),
          word <- [application, "#{key}", "#{value}"],
          do: to_charlist(word)

    %{
      name: name,
      host: @host,
      longnames: true,
      connection: :standard_io,
      wait_boot: 100_000,
      env: [
        {~c"ERL_EPMD_PORT", to_charlist(port)},
        {~c"ERL_CRASH_DUMP", ~c"/dev/null"}
      ],
      args:
        ~w(-setcookie #{cookie} -start_epmd false +S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none)c ++
          ~w(-kernel inet_dist_use_interface {127,0,0,1})c ++
          ~w(-kernel logger_level emergency -logger level emergency)c ++
          kernel ++
          [~c"-pa" | :code.get_path()]
    }
  end

  # The shell kills epmd when its input closes, which happens however this program exits. An exit
  # hook wouldn't work, because a Livebook runtime halts without running hooks.
  @epmd ~S("$0" -port "$1" -address 127.0.0.1 & echo $!; read -r _; kill $!)

  defp epmd do
    {:ok, socket} = :gen_tcp.listen(0, ip: @loopback)
    {:ok, port} = :inet.port(socket)
    :gen_tcp.close(socket)

    shell =
      Port.open({:spawn_executable, System.find_executable("sh")}, [
        :binary,
        line: 20,
        args: ["-c", @epmd, System.find_executable("epmd"), "#{port}"]
      ])

    receive do
      {^shell, {:data, {:eol, pid}}} -> :persistent_term.put(__MODULE__, pid)
    end

    until(fn -> listens?(port) end)
    port
  end

  # Sends epmd a NAMES request, and returns whether it responds.
  defp listens?(port) do
    with {:ok, socket} <- :gen_tcp.connect(@loopback, port, [:binary, active: false]),
         :ok <- :gen_tcp.send(socket, <<1::16, ?n>>),
         {:ok, _} <- :gen_tcp.recv(socket, 4) do
      :gen_tcp.close(socket) == :ok
    else
      {:error, _} -> false
    end
  end
end
