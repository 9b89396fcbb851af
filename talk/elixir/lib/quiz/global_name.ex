defmodule Quiz.GlobalName do
  @moduledoc """
  A `:via` registry that uses `:global` with a conflict resolver, for
  applications that must keep `:global`. The quiz doesn't need it,
  because `Quiz.Rooms` computes where a room runs.

  When a netsplit heals and two processes have the same name, the
  loser receives the cast `{:merge_into, winner}` and isn't killed.

  The resolver must not wait for either process. If a resolver
  crashes, for example because a call to a busy process times out,
  `:global` removes the name from both processes.

  A resolver doesn't solve everything. The winners collect on the
  nodes that sort first, a frozen node blocks every registration, and
  the nodes can still disagree about a name after a pause or a heal.
  """

  def register_name(name, pid) do
    :global.register_name(name, pid, &__MODULE__.resolve/3)
  end

  def resolve(_name, pid1, pid2) do
    [winner, loser] = Enum.sort_by([pid1, pid2], &node/1)
    GenServer.cast(loser, {:merge_into, winner})
    winner
  end

  defdelegate whereis_name(name), to: :global
  defdelegate unregister_name(name), to: :global
  defdelegate send(name, message), to: :global
end
