defmodule Quiz.SingletonRoom do
  @moduledoc """
  A `Quiz.Room` that doesn't start if its name is already registered.

  Without `:ignore`, the supervisor retries the failed start until it
  exceeds `max_restarts`, which stops all other rooms on the node.

  `:ignore` leaves no standby. If the node that has the name dies,
  the room stays down until something starts it again.
  """

  def child_spec(room) do
    %{id: room, start: {__MODULE__, :start_link, [room]}}
  end

  def start_link(room) do
    case GenServer.start_link(Quiz.Room, room, name: {:global, room}) do
      {:error, {:already_started, _pid}} -> :ignore
      result -> result
    end
  end
end
