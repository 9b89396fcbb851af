defmodule Quiz.Rooms do
  @moduledoc """
  Starts the replicated rooms, each under a supervisor of its own.

  As with `Quiz.RoomSupervisor`, a room that keeps crashing exceeds
  only its own restart limit. The supervisor also exits when its room
  stops normally, after a handoff or a merge.
  """
  use Supervisor, restart: :temporary

  @doc "Starts a room on `node`. Returns `:ignore` if it's running."
  def start(node, room, child) do
    spec = {__MODULE__, Supervisor.child_spec(child, id: room)}

    case DynamicSupervisor.start_child({__MODULE__, node}, spec) do
      {:ok, supervisor} ->
        [{_id, pid, _, _}] = Supervisor.which_children(supervisor)
        {:ok, pid}

      {:error, {:shutdown, {_, _id, {:already_started, _pid}}}} ->
        :ignore

      error ->
        error
    end
  catch
    :exit, reason -> {:error, reason}
  end

  @doc "Returns this node's rooms of one module, as `{room, pid}`."
  def local(module) do
    for {_id, supervisor, _type, [__MODULE__]} <-
          children(__MODULE__),
        {room, pid, _type, [^module]} <- children(supervisor),
        is_pid(pid),
        do: {room, pid}
  end

  def start_link(child), do: Supervisor.start_link(__MODULE__, child)

  @impl true
  def init(child) do
    room = Supervisor.child_spec(child, restart: :transient)

    flags = %{
      intensity: 3,
      period: 5,
      auto_shutdown: :any_significant
    }

    {:ok, {flags, [Map.put(room, :significant, true)]}}
  end

  defp children(supervisor) do
    Supervisor.which_children(supervisor)
  catch
    :exit, _reason -> []
  end
end
