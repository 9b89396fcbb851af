defmodule Quiz.Replica do
  @moduledoc """
  One node's replica of the rooms' data, in memory.

  Each key holds a grow-only set (G-Set), the simplest CRDT. Sets are
  merged by union, so writes can be repeated and reordered safely.
  A key is `{module, room}`.

  A replica starts empty, although it might have acknowledged writes
  before a restart. It therefore requests a copy from every member,
  and rejects the quorum reads of a key until it has received the
  copies of the key's other owners.
  """
  use GenServer
  alias Quiz.Placement

  @quorum 2
  @timeout 1_000

  def start_link(_opts) do
    GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  end

  @doc """
  Sends a request to the replicas on `nodes`, and returns the first
  two replies. A slow third replica doesn't delay the caller.
  """
  def quorum(nodes, request) do
    replies =
      Quiz.Tasks
      |> Task.Supervisor.async_stream_nolink(
        nodes,
        &call(&1, request),
        ordered: false,
        max_concurrency: max(length(nodes), 1),
        timeout: :infinity
      )
      |> Stream.flat_map(fn
        {:ok, {:ok, reply}} -> [reply]
        _failure -> []
      end)
      |> Enum.take(@quorum)

    if length(replies) == @quorum,
      do: {:ok, replies},
      else: {:error, :no_quorum}
  end

  @doc "Returns the union of a key's sets on all connected nodes."
  def read_all(key) do
    for {_node, set} <- call_all({:peek, key}),
        item <- set,
        into: MapSet.new(),
        do: item
  end

  @doc "Returns the keys that this node stores."
  def local_keys, do: GenServer.call(__MODULE__, :keys, :infinity)

  @doc """
  Returns the members whose data this node hasn't copied yet. In a
  rolling deploy, report the node as ready when the list is empty.
  """
  def missing, do: GenServer.call(__MODULE__, :missing)

  @doc "Sends this node's data to its other owners before a shutdown."
  def drain do
    call_all(GenServer.call(__MODULE__, :copy))
    :ok
  end

  defp call(node, request) do
    case GenServer.call({__MODULE__, node}, request, @timeout) do
      :refilling -> {:error, :refilling}
      reply -> {:ok, reply}
    end
  catch
    :exit, reason -> {:error, reason}
  end

  defp call_all(request) do
    nodes = [node() | Node.list()]

    {replies, _unreachable} =
      GenServer.multi_call(nodes, __MODULE__, request, @timeout)

    replies
  end

  @impl true
  def init(nil) do
    {_ref, replicas} = :pg.monitor(Quiz, __MODULE__)
    :ok = :pg.join(Quiz, __MODULE__, self())
    missing = Placement.members() -- [node()]
    request_copies(replicas, missing)
    {:ok, %{sets: %{}, versions: %{}, missing: missing}}
  end

  @impl true
  def handle_call({:merge, key, set}, _from, state) do
    sets = Map.update(state.sets, key, set, &MapSet.union(&1, set))
    {:reply, :ok, %{state | sets: sets}}
  end

  def handle_call({:peek, key}, _from, state) do
    {:reply, Map.get(state.sets, key, MapSet.new()), state}
  end

  def handle_call({:read, key}, from, state) do
    if refilled?(state, key),
      do: handle_call({:peek, key}, from, state),
      else: {:reply, :refilling, state}
  end

  # Replies with the highest version that was reserved before.
  def handle_call({:reserve, key, version}, _from, state) do
    highest = Map.get(state.versions, key, 0)
    reserved = put_in(state.versions[key], max(highest, version))

    if refilled?(state, key),
      do: {:reply, highest, reserved},
      else: {:reply, :refilling, state}
  end

  def handle_call(:keys, _from, state) do
    {:reply, Map.keys(state.sets), state}
  end

  def handle_call(:missing, _from, state) do
    {:reply, state.missing, state}
  end

  def handle_call(:copy, _from, state),
    do: {:reply, copy(state), state}

  def handle_call({:copy, _node, _sets, _versions} = copy, _, state) do
    {:reply, :ok, refill(state, copy)}
  end

  @impl true
  def handle_info({_ref, :join, __MODULE__, replicas}, state) do
    request_copies(replicas, state.missing)
    {:noreply, state}
  end

  def handle_info({_ref, :leave, __MODULE__, _replicas}, state) do
    {:noreply, state}
  end

  def handle_info({:send_copy, replica}, state) do
    send(replica, copy(state))
    {:noreply, state}
  end

  def handle_info({:copy, _node, _sets, _versions} = copy, state) do
    {:noreply, refill(state, copy)}
  end

  defp request_copies(replicas, missing) do
    for replica <- replicas,
        node(replica) in missing,
        do: send(replica, {:send_copy, self()})
  end

  defp copy(state), do: {:copy, node(), state.sets, state.versions}

  defp refill(state, {:copy, node, sets, versions}) do
    %{
      sets: merge_owned(state.sets, sets, &MapSet.union/2),
      versions: merge_owned(state.versions, versions, &max/2),
      missing: state.missing -- [node]
    }
  end

  defp merge_owned(ours, theirs, merge) do
    for {key, value} <- theirs, node() in owners(key), reduce: ours do
      ours -> Map.update(ours, key, value, &merge.(&1, value))
    end
  end

  defp refilled?(state, key) do
    not Enum.any?(owners(key), &(&1 in state.missing))
  end

  defp owners({_module, room}) do
    Placement.owners(room, Placement.members())
  end
end
