# Observes what polls can't show: why a named process ended, and which Horde children the
# application asked for. `driver.exs` copies this module to the application's nodes.
#
#   ended REGISTRY NAME          a process ended normally. NAME is an external term in Base64.
#   requested SUPERVISOR CHILD   `start_child` was called. CHILD is a hash of the start function
#                                and its arguments, because Horde replaces the IDs of children.
defmodule Masterless.Watcher do
  @compile {:no_warn_undefined, Horde.Registry}
  @scan_every_ms 500
  @judge_after_ms 200
  @horde_call_ms 2_000

  def start do
    if Process.whereis(__MODULE__) == nil do
      watcher = spawn(fn -> loop(%{watched: %{}, events: []}) end)
      Process.register(watcher, __MODULE__)
      send(watcher, :scan)
      Code.ensure_loaded(Horde.DynamicSupervisor)

      for function <- [:start_child, :terminate_child],
          do: :erlang.trace_pattern({Horde.DynamicSupervisor, function, 2}, true, meta: watcher)
    end

    {:ok, ""}
  end

  def take_events do
    send(__MODULE__, {:take_events, self()})
    receive do: ({:events, events} -> {:ok, Enum.join(events, "\n")})
  end

  # Lists this node's Horde children, one `SUPERVISOR CHILD` per line. Horde never restarts a
  # temporary child, and doesn't keep its arguments.
  def children do
    lines =
      for supervisor <- hordes(Horde.DynamicSupervisorImpl),
          state = :sys.get_state(:"#{supervisor}.ProcessesSupervisor", @horde_call_ms),
          {_pid, {_id, start, restart, _, _, _}} when restart != :temporary <- state.children,
          do: child_key(supervisor, start)

    {:ok, Enum.join(lines, "\n")}
  end

  defp loop(state) do
    receive do: (message -> message |> handle_safely(state) |> loop())
  end

  # A registry can stop during a scan, and a child specification can be invalid.
  defp handle_safely(message, state) do
    handle(message, state)
  catch
    _kind, _reason -> state
  end

  defp handle(:scan, state) do
    Process.send_after(self(), :scan, @scan_every_ms)
    names_by_pid = Enum.group_by(local_names(), &elem(&1, 1), &elem(&1, 0))
    %{state | watched: Enum.reduce(names_by_pid, state.watched, &watch/2)}
  end

  # The delay shows whether the exit was a part of its supervisor's own shutdown.
  defp handle({:DOWN, _, :process, pid, reason}, state) do
    Process.send_after(self(), {:judge, pid, reason}, @judge_after_ms)
    update_in(state.watched[pid].names, &Enum.reject(&1, fn name -> taken_over?(name) end))
  end

  defp handle({:judge, pid, reason}, state) do
    {process, state} = pop_in(state.watched[pid])
    is_stopping = match?({:stopping, _}, :init.get_status())
    names = Enum.reject(process.names, &taken_over?/1)

    if normal_exit?(reason, process) and not is_stopping,
      do: %{state | events: Enum.map(names, &ended_event/1) ++ state.events},
      else: state
  end

  defp handle({:trace_ts, _, :call, {_, :start_child, [supervisor, child]}, _}, state) do
    key = child_key(supervisor, Supervisor.child_spec(child, []).start)
    %{state | events: ["requested #{key}" | state.events]}
  end

  defp handle({:trace_ts, _, :call, {_, :terminate_child, [_, pid]}, _}, state) do
    Process.send({__MODULE__, node(pid)}, {:terminated, pid}, [:noconnect, :nosuspend])
    state
  end

  defp handle({:terminated, pid}, state) when is_map_key(state.watched, pid) do
    put_in(state.watched[pid].terminated, true)
  end

  defp handle({:take_events, caller}, state) do
    send(caller, {:events, state.events})
    %{state | events: []}
  end

  defp handle(_message, state), do: state

  defp watch({pid, names}, watched) when is_map_key(watched, pid) do
    put_in(watched[pid].names, names)
  end

  defp watch({pid, names}, watched) do
    Process.monitor(pid)
    Map.put(watched, pid, %{names: names, parent: linked_parent(pid), terminated: false})
  end

  defp linked_parent(pid) do
    with [parent: parent, links: links] <- Process.info(pid, [:parent, :links]),
         do: if(parent in links and node(parent) == node(), do: parent)
  end

  # Horde also shuts a child down in order to move it, so only the application's request counts.
  defp normal_exit?(:normal, _process), do: true
  defp normal_exit?(_reason, %{terminated: true}), do: true
  defp normal_exit?({:shutdown, :process_redistribution}, _process), do: false

  defp normal_exit?({:shutdown, _}, %{parent: parent}),
    do: parent == nil or Process.alive?(parent)

  defp normal_exit?(:shutdown, %{parent: nil}), do: true

  defp normal_exit?(:shutdown, %{parent: parent}) do
    case Process.info(parent, :registered_name) do
      {_, name} -> not String.ends_with?("#{name}", ".ProcessesSupervisor")
      nil -> false
    end
  end

  defp normal_exit?(_reason, _process), do: false

  # The loser of a name conflict usually exits normally, but its name must still survive.
  defp taken_over?({:global, name}) do
    owner = :global.whereis_name(name)
    is_pid(owner) and node(owner) != node()
  end

  defp taken_over?({registry, name}) do
    owners = Horde.Registry.select(registry, [{{name, :"$1", :_}, [], [:"$1"]}])
    Enum.any?(owners, &(node(&1) != node()))
  end

  defp local_names do
    global =
      for name <- :global.registered_names(), do: {{:global, name}, :global.whereis_name(name)}

    horde =
      for registry <- hordes(Horde.RegistryImpl),
          {name, pid} <-
            Horde.Registry.select(registry, [{{:"$1", :"$2", :_}, [], [{{:"$1", :"$2"}}]}]),
          do: {{registry, name}, pid}

    Enum.filter(global ++ horde, fn {_name, pid} -> is_pid(pid) and node(pid) == node() end)
  end

  defp hordes(module) do
    for name <- Process.registered(),
        pid = Process.whereis(name),
        is_pid(pid) and match?({^module, :init, _}, :proc_lib.initial_call(pid)),
        do: name
  end

  defp ended_event({registry, name}) do
    "ended #{label(registry)} #{Base.encode64(:erlang.term_to_binary(name))}"
  end

  defp child_key(supervisor, start), do: "#{label(supervisor)} #{:erlang.phash2(start, 2 ** 32)}"

  defp label(:global), do: ":global"
  defp label({name, _node}), do: label(name)

  defp label(pid) when is_pid(pid),
    do: pid |> Process.info(:registered_name) |> elem(1) |> label()

  defp label(name), do: String.replace_prefix("#{name}", "Elixir.", "")
end
