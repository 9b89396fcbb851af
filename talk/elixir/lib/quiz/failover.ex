defmodule Quiz.Failover do
  @moduledoc """
  Keeps every room running at its computed home.

  A failure, a restart, a heal and a drain all change the list of
  reachable nodes, and therefore some homes. Every node then hands
  off the rooms that belong elsewhere, and starts the missing rooms
  that it has a replica of. No election is needed. In a netsplit,
  both sides do this.

  The check is repeated every second, because nodes learn of a change
  at different times, and because a handoff or a start can fail. It
  sends one request per room, so raise `:check_ms` for many rooms.
  """
  use GenServer
  alias Quiz.{Groups, Placement, Replica, Rooms, Stray}

  @period_ms 1_000
  @hand_off_ms 15_000

  def start_link(_opts) do
    GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  end

  @doc "Hands off this node's rooms whose home is another node."
  def send_rooms_home do
    for {room, pid} <- Rooms.local(),
        Placement.home(room) != node() do
      hand_off(pid)
    end
  end

  @impl true
  def init(nil) do
    :pg.monitor(Groups, Replica)
    schedule_check()
    {:ok, nil}
  end

  @impl true
  def handle_info(:check, state) do
    place_rooms()
    schedule_check()
    {:noreply, state}
  end

  def handle_info({_ref, event, Replica, _pids}, state)
      when event in [:join, :leave] do
    place_rooms()
    {:noreply, state}
  end

  def handle_info(message, state), do: Stray.ignore(message, state)

  @impl true
  def handle_cast(message, state), do: Stray.ignore(message, state)

  @impl true
  def handle_call(request, _from, state) do
    Stray.reject(request, state)
  end

  defp schedule_check do
    period_ms = Application.get_env(:quiz, :check_ms, @period_ms)
    Process.send_after(self(), :check, period_ms)
  end

  defp place_rooms do
    send_rooms_home()
    start_missing_rooms()
  end

  defp start_missing_rooms do
    for {module, room} <- Replica.local_keys() do
      Rooms.open(module, room, Placement.home(room))
    end
  end

  defp hand_off(pid) do
    GenServer.call(pid, :hand_off, @hand_off_ms)
  catch
    :exit, _reason -> :try_again
  end
end
