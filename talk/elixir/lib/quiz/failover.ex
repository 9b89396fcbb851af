defmodule Quiz.Failover do
  @moduledoc """
  Restarts the rooms of a failed node from their replicas.

  Every node runs this process, and starts the missing rooms that it
  has a replica of. All nodes compute the same home for a room, so no
  election is needed. In a netsplit, both sides do this.

  The check is repeated every second, because a start can fail and a
  room can exceed its restart limit. It also repairs the names of
  this node's rooms.
  """
  use GenServer
  alias Quiz.{GlobalName, MergingRoom, Placement, Replica}
  alias Quiz.{Rooms, SafeRoom}

  def start_link(_opts) do
    GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  end

  @impl true
  def init(nil) do
    :ok = :net_kernel.monitor_nodes(true)
    Process.send_after(self(), :check, 1_000)
    {:ok, nil}
  end

  @impl true
  def handle_info({:nodedown, _node}, state) do
    # Let :global release the names of the failed node first.
    :global.sync()
    start_missing_rooms()
    {:noreply, state}
  end

  def handle_info({:nodeup, _node}, state), do: {:noreply, state}

  def handle_info(:check, state) do
    GlobalName.repair(
      Rooms.local(SafeRoom) ++ Rooms.local(MergingRoom)
    )

    start_missing_rooms()
    Process.send_after(self(), :check, 1_000)
    {:noreply, state}
  end

  defp start_missing_rooms do
    for {module, room} <- Replica.local_keys(),
        :global.whereis_name(room) == :undefined do
      module.open(room, Placement.home(room))
    end
  end
end
