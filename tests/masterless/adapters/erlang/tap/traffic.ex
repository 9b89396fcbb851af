# The traffic for the tests and the benchmark of the tap. `Traffic` runs on n1, and talks to n2.
defmodule Echo do
  use GenServer
  def init(state), do: {:ok, state}
  def handle_call(:ignore, _from, state), do: {:noreply, state}
  def handle_call(:stop, _from, state), do: {:stop, :shutdown, state}
  def handle_call(request, _from, state), do: {:reply, {:ok, request}, state}
  def handle_cast(_request, state), do: {:noreply, state}
  def handle_info(_message, state), do: {:noreply, state}
end

# Reports what a process sends to other nodes, according to `:erlang.trace/3`.
defmodule Tracer do
  def start(pid) do
    tracer = spawn(fn -> collect([]) end)
    :erlang.trace(pid, true, [:send, {:tracer, tracer}])
    tracer
  end

  def finish(tracer) do
    ref = :erlang.trace_delivered(:all)
    receive do: ({:trace_delivered, _, ^ref} -> send(tracer, {:finish, self()}))
    receive do: ({:lines, lines} -> lines)
  end

  defp collect(lines) do
    receive do
      {:trace, from, :send, message, to} when is_tuple(to) or node(to) != node() ->
        collect(["#{node()} #{inspect(from)} #{describe(message)}" | lines])

      {:finish, caller} ->
        send(caller, {:lines, Enum.reverse(lines)})

      _local ->
        collect(lines)
    end
  end

  defp describe({:"$gen_call", _from, request}), do: "call #{show(request)}"
  defp describe({:"$gen_cast", request}), do: "cast #{show(request)}"
  defp describe({[:alias | _], reply}), do: "reply #{show(reply)}"
  defp describe(message), do: "send #{show(message)}"

  defp show(term), do: inspect(term, inspect_fun: &shorten/2)
  defp shorten(term, _) when byte_size(term) > 4096, do: "<<_::binary-#{byte_size(term)}>>"
  defp shorten(term, options), do: Inspect.inspect(term, options)
end

defmodule Traffic do
  defstruct [:id]
  @peer :"n2@127.0.0.1"

  def traced do
    server = start_echo(name: :echo)
    remote = :erpc.call(@peer, Tracer, :start, [server])

    lines =
      for _connection <- 1..2 do
        lines = concurrently(2, fn number -> send_traced(server, number) end)
        Node.disconnect(@peer)
        Enum.find(Stream.interval(50), fn _ -> Node.connect(@peer) end)
        lines
      end

    [lines, :erpc.call(@peer, Tracer, :finish, [remote])] |> List.flatten() |> Enum.join("\n")
  end

  # The atom cache has 2,048 entries, and a fragment has 64 KiB.
  defp send_traced(server, number) do
    tracer = Tracer.start(self())

    for round <- 1..150 do
      atoms = for index <- 1..10, do: :"a#{number}_#{round}_#{index}"
      GenServer.cast({:echo, @peer}, atoms)
      GenServer.call(server, {:again, :"a#{number}_#{div(round, 2)}_1", round}, :infinity)

      # A send that is preempted isn't traced, so the largest messages have an untraced sender.
      if rem(round, 30) == 0 do
        spawn(fn -> send(server, :binary.copy("x", 3_000_000)) end)
        request = {:big, :binary.copy("x", 140_000 + round)}
        :erlang.yield()
        GenServer.call(server, request, :infinity)
      end
    end

    values = [
      {-1, 2 ** 80, 1.5, 1.0e-20, nil, Traffic, :"two words", [1 | 2], {}, [], ""},
      [key: "żółw \"\#{x}\"\n", bytes: <<0, 255>>],
      {%{"a" => 1}, %{a: [1, 2]}, %Traffic{id: 7}, self(), make_ref()},
      String.to_atom(String.duplicate("é", 150) <> " ")
    ]

    Enum.each(values, &send(server, &1))
    GenServer.call(server, :done, :infinity)
    Tracer.finish(tracer)
  end

  def signals do
    Process.flag(:trap_exit, true)
    :global.sync()
    :erpc.call(@peer, String, :upcase, ["secret"])
    :erpc.cast(@peer, String, :downcase, ["secret"])
    Node.spawn(@peer, String, :trim, ["secret"])
    GenServer.cast(start_echo(name: :till), :to_local_name)
    GenServer.cast(start_echo([]), :to_module)
    cart = start_echo(name: {:global, {:cart, 1}})
    try_call(cart, :ignore, 50)
    try_call(start_echo([]), :stop, :infinity)
    Process.link(cart)
    Process.monitor(cart)
    Process.exit(cart, :kill)
    receive do: ({:EXIT, ^cart, _} -> :ok)
    receive do: ({:DOWN, _, _, ^cart, _} -> :ok)
  end

  def calls_per_second(callers, duration_ms) do
    server = start_echo([])
    call = fn -> GenServer.call(server, {:add, 1}, :infinity) end
    counts = concurrently(callers, fn _ -> repeat(call, now_ms() + duration_ms, 0) end)
    div(Enum.sum(counts) * 1000, duration_ms)
  end

  # Returns the number of connections that were lost during the flood.
  def flood(duration_ms) do
    :net_kernel.monitor_nodes(true)
    server = start_echo([])
    repeat(fn -> GenServer.cast(server, {:flood, 1}) end, now_ms() + duration_ms, 0)
    GenServer.call(server, :done, :infinity)
    {:messages, events} = Process.info(self(), :messages)
    Enum.count(events, &match?({:nodedown, _}, &1))
  end

  def echo_bytes(size) do
    data = :binary.copy(:rand.bytes(1000), div(size, 1000))
    GenServer.call(start_echo([]), data, :infinity) == {:ok, data}
  end

  defp start_echo(options) do
    {:ok, pid} = :erpc.call(@peer, GenServer, :start, [Echo, nil, options])
    pid
  end

  defp try_call(server, request, timeout) do
    GenServer.call(server, request, timeout)
  catch
    :exit, _reason -> :failed
  end

  defp concurrently(count, fun) do
    1..count |> Enum.map(&Task.async(fn -> fun.(&1) end)) |> Task.await_many(:infinity)
  end

  defp repeat(fun, deadline, count) do
    fun.()
    if now_ms() < deadline, do: repeat(fun, deadline, count + 1), else: count + 1
  end

  defp now_ms, do: System.monotonic_time(:millisecond)
end
