defmodule Quiz.Replica do
  @moduledoc """
  One node's replica of the rooms' answers, in memory.

  Each key holds a grow-only set (G-Set), the simplest CRDT. Sets are
  merged by union, so writes can be repeated and reordered safely.
  A key is `{module, room}`.

  A replica starts empty. The rooms see it join the `:pg` group, and
  send it their sets. The replica must not also monitor that group,
  because its exit would then crash `:pg` on OTP 25 (OTP issue 7625).
  """
  use GenServer
  alias Quiz.{Groups, Quorum, Stray}

  @timeout 1_000

  def start_link(_opts) do
    GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  end

  @doc "Merges a set into `nodes`, and waits for two of them."
  def write(nodes, key, set) do
    Quorum.call(nodes, __MODULE__, {:merge, %{key => set}})
  end

  @doc "Merges a map from keys to sets into one node's replica."
  def merge(node, sets, timeout) do
    Quorum.call_one({__MODULE__, node}, {:merge, sets}, timeout)
  end

  @doc "Returns the union of a key's sets on all connected nodes."
  def read_all(key) do
    nodes = [node() | Node.list()]

    {replies, _unreachable} =
      GenServer.multi_call(nodes, __MODULE__, {:read, key}, @timeout)

    for {_node, set} <- replies,
        item <- set,
        into: MapSet.new(),
        do: item
  end

  @doc "Returns the keys that this node stores."
  def local_keys, do: GenServer.call(__MODULE__, :keys, :infinity)

  @doc """
  Returns this node's sets, and rejects all later writes. A node that
  is about to exit must not count as a copy.
  """
  def close, do: GenServer.call(__MODULE__, :close)

  @impl true
  def init(nil) do
    :ok = :pg.join(Groups, __MODULE__, self())
    {:ok, %{sets: %{}, closed?: false}}
  end

  @impl true
  def handle_call({:merge, _sets}, _from, %{closed?: true} = state) do
    {:reply, {:error, :closed}, state}
  end

  def handle_call({:merge, sets}, _from, state) do
    union = fn _key, ours, theirs -> MapSet.union(ours, theirs) end
    {:reply, :ok, %{state | sets: Map.merge(state.sets, sets, union)}}
  end

  def handle_call({:read, key}, _from, state) do
    {:reply, Map.get(state.sets, key, MapSet.new()), state}
  end

  def handle_call(:keys, _from, state) do
    {:reply, Map.keys(state.sets), state}
  end

  def handle_call(:close, _from, state) do
    {:reply, state.sets, %{state | closed?: true}}
  end

  def handle_call(request, _from, state) do
    Stray.reject(request, state)
  end

  @impl true
  def handle_cast(message, state), do: Stray.ignore(message, state)
end
