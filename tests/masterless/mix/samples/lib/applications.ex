defmodule Samples.Owner do
  @moduledoc "The chosen node has all data. The broken form saves it only in a graceful shutdown."
  use GenServer

  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)
  def write(id), do: GenServer.call({__MODULE__, Samples.chosen_node()}, {:write, id})

  def read(id),
    do: GenServer.call({__MODULE__, Samples.chosen_node()}, {:unsaved?, id}) or Samples.exists?(id)

  def init(unsaved) do
    Process.flag(:trap_exit, true)
    {:ok, unsaved}
  end

  def handle_call({:write, id}, _from, unsaved) do
    if Samples.broken?(),
      do: {:reply, :ok, [id | unsaved]},
      else: {:reply, Samples.insert(id), unsaved}
  end

  def handle_call({:unsaved?, id}, _from, unsaved), do: {:reply, id in unsaved, unsaved}

  def terminate(_reason, unsaved), do: Enum.each(unsaved, &Samples.insert/1)
end

defmodule Samples.Fence do
  @moduledoc "Refuses a fifth of all writes. The chosen node is read-only while a peer is down."
  use Samples

  def write(id) do
    cond do
      Samples.chosen?() and Samples.Peers.any_down?() -> {:error, :read_only}
      :rand.uniform(5) == 1 -> {:error, :busy}
      true -> Samples.insert(id)
    end
  end
end

defmodule Samples.Shards do
  @moduledoc "Only the chosen node accepts writes. One of its shards hangs while a peer is down."
  use Samples

  def write(id) do
    cond do
      not Samples.chosen?() -> {:error, :not_the_leader}
      :erlang.phash2(id, 4) == 0 and Samples.Peers.any_down?() -> Process.sleep(:infinity)
      true -> Samples.insert(id)
    end
  end
end

defmodule Samples.Scheduler do
  @moduledoc "The chosen node runs the scheduler. Its peers run their own while a node is down."
  use Samples

  def write(id), do: Samples.insert(id)

  def active?(node),
    do: node == Samples.chosen_node() or :erpc.call(node, Samples.Peers, :any_down?, [])
end

defmodule Samples.Snapshot do
  @moduledoc "The chosen node serves all calls. In the broken form, it hangs from its start."
  use GenServer
  require Logger

  def start_link(_), do: GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  def write(id), do: GenServer.call({__MODULE__, Samples.chosen_node()}, {:insert, id})

  def read(id),
    do: GenServer.call({__MODULE__, Samples.chosen_node()}, :loaded?) and Samples.exists?(id)

  def init(state), do: {:ok, state, {:continue, :load}}

  def handle_continue(:load, state) do
    if Samples.broken?() and Samples.chosen?() do
      Logger.error("waiting for a snapshot")
      Process.sleep(:infinity)
    end

    {:noreply, state}
  end

  def handle_call({:insert, id}, _from, state), do: {:reply, Samples.insert(id), state}
  def handle_call(:loaded?, _from, state), do: {:reply, true, state}
end
