defmodule Quiz.Room do
  @moduledoc """
  A room under Horde. Duplicates merge their answers after a netsplit,
  but a room that restarts on another node is empty.
  """
  use GenServer, restart: :transient

  def open(room) do
    Horde.DynamicSupervisor.start_child(Quiz.Rooms, {Quiz.Room, room})
  end

  def start_link(room) do
    case GenServer.start_link(__MODULE__, room, name: via(room)) do
      {:error, {:already_started, _pid}} -> :ignore
      result -> result
    end
  end

  def answer(room, player, choice) do
    GenServer.call(via(room), {:answer, player, choice})
  end

  def answers(room), do: GenServer.call(via(room), :answers)

  defp via(room), do: {:via, Horde.Registry, {Quiz.Names, room}}

  @impl true
  def init(_room) do
    Process.flag(:trap_exit, true)
    {:ok, MapSet.new()}
  end

  @impl true
  def handle_call({:answer, player, choice}, _from, answers) do
    {:reply, :got_it, MapSet.put(answers, {player, choice})}
  end

  def handle_call(:answers, _from, answers) do
    {:reply, answers, answers}
  end

  @impl true
  def handle_cast({:merge, theirs}, ours) do
    {:noreply, MapSet.union(ours, theirs)}
  end

  @impl true
  def handle_info({:EXIT, _, {:name_conflict, _, _, winner}}, set) do
    GenServer.cast(winner, {:merge, set})
    {:stop, :normal, set}
  end

  def handle_info({:EXIT, _pid, reason}, set),
    do: {:stop, reason, set}
end
