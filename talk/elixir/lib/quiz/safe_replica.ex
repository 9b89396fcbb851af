defmodule Quiz.SafeReplica do
  @moduledoc """
  One node's replica for `Quiz.SafeRoom`, in memory. For each room,
  it has a set of entries and the highest reserved version.

  A replica starts empty, although it might have acknowledged writes
  before a restart. It therefore requests a copy from every member,
  and rejects the reads and reservations of a room until it has the
  data of the room's other replicas. When it stops, it sends its own
  copy to the connected nodes.
  """
  use GenServer
  alias Quiz.{Placement, Stray}

  @timeout 1_000
  @retry_ms 250

  def start_link(_opts) do
    GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  end

  @doc "Returns a room's replicas among the configured members."
  def replicas(room),
    do: Placement.replicas(room, Placement.members())

  @deprecated "Use replicas/1 instead"
  def owners(room), do: replicas(room)

  @doc """
  Returns the members whose data this node hasn't copied yet. In a
  rolling deploy, report the node as ready when the list is empty.
  """
  def missing, do: GenServer.call(__MODULE__, :missing)

  @impl true
  def init(nil) do
    Process.flag(:trap_exit, true)
    send(self(), :request_copies)
    missing = Placement.members() -- [node()]
    {:ok, %{sets: %{}, versions: %{}, missing: missing}}
  end

  @impl true
  def handle_call({:store, room, entry}, _from, state) do
    set = MapSet.put(entries(state, room), entry)
    {:reply, :ok, put_in(state.sets[room], set)}
  end

  def handle_call({:read, room}, _from, state) do
    if refilled?(state, room),
      do: {:reply, entries(state, room), state},
      else: {:reply, {:error, :refilling}, state}
  end

  # Replies with the highest version that was reserved before.
  def handle_call({:reserve, room, version}, _from, state) do
    highest = Map.get(state.versions, room, 0)
    reserved = put_in(state.versions[room], max(highest, version))

    if refilled?(state, room),
      do: {:reply, highest, reserved},
      else: {:reply, {:error, :refilling}, state}
  end

  def handle_call(:missing, _from, state) do
    {:reply, state.missing, state}
  end

  def handle_call({:copy, _node, _sets, _versions} = copy, _, state) do
    {:reply, :ok, refill(state, copy)}
  end

  def handle_call(request, _from, state) do
    Stray.reject(request, state)
  end

  @impl true
  def handle_info(:request_copies, %{missing: []} = state) do
    {:noreply, state}
  end

  def handle_info(:request_copies, state) do
    for node <- Node.list(),
        node in state.missing,
        do: send({__MODULE__, node}, {:send_copy, self()})

    Process.send_after(self(), :request_copies, @retry_ms)
    {:noreply, state}
  end

  def handle_info({:send_copy, replica}, state) do
    send(replica, copy(state))
    {:noreply, state}
  end

  def handle_info({:copy, _node, _sets, _versions} = copy, state) do
    {:noreply, refill(state, copy)}
  end

  def handle_info(message, state), do: Stray.ignore(message, state)

  @impl true
  def handle_cast(message, state), do: Stray.ignore(message, state)

  @impl true
  def terminate(_reason, state) do
    GenServer.multi_call(
      Node.list(),
      __MODULE__,
      copy(state),
      @timeout
    )
  end

  defp entries(state, room),
    do: Map.get(state.sets, room, MapSet.new())

  defp copy(state), do: {:copy, node(), state.sets, state.versions}

  defp refill(state, {:copy, node, sets, versions}) do
    %{
      sets: merge_owned(state.sets, sets, &MapSet.union/2),
      versions: merge_owned(state.versions, versions, &max/2),
      missing: state.missing -- [node]
    }
  end

  defp merge_owned(ours, theirs, merge) do
    for {room, value} <- theirs,
        node() in replicas(room),
        reduce: ours do
      ours -> Map.update(ours, room, value, &merge.(&1, value))
    end
  end

  defp refilled?(state, room) do
    not Enum.any?(replicas(room), &(&1 in state.missing))
  end
end
