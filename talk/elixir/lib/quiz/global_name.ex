defmodule Quiz.GlobalName do
  @moduledoc """
  A `:via` registry that uses `:global` with a conflict resolver.

  When a netsplit heals and two processes have the same name, the
  loser receives the cast `{:merge_into, winner}` and isn't killed.

  The resolver must not wait for either process. If a resolver
  crashes, for example because a call to a busy process times out,
  `:global` removes the name from both processes.
  """

  def register_name(name, pid) do
    :global.register_name(name, pid, &__MODULE__.resolve/3)
  end

  def resolve(_name, pid1, pid2) do
    [winner, loser] = Enum.sort_by([pid1, pid2], &node/1)
    GenServer.cast(loser, {:merge_into, winner})
    winner
  end

  @doc """
  Makes all reachable nodes agree on some `{name, pid}` pairs.

  If a name is registered just as a netsplit begins, `:global` can
  leave some nodes with another pid for it, or none, even after the
  heal. The winner is the same as in `resolve/3`.
  """
  def repair(processes) do
    # After a heal, :global is usually about to resolve the conflicts.
    if disputed(processes) != [] and :global.sync() == :ok do
      for {{name, pid}, seen} <- disputed(processes) do
        rivals = Enum.filter(seen, &is_pid/1)
        winner = Enum.min_by([pid | rivals], &{node(&1), &1})

        if winner == pid,
          do:
            :global.re_register_name(name, pid, &__MODULE__.resolve/3),
          else: GenServer.cast(pid, {:merge_into, winner})
      end
    end
  end

  # Pairs each disputed process with the pids that the nodes have.
  defp disputed([]), do: []

  defp disputed(processes) do
    nodes = Quiz.Placement.reachable()
    names = Enum.map(processes, &elem(&1, 0))
    args = [names, &:global.whereis_name/1]
    replies = :erpc.multicall(nodes, Enum, :map, args, 1_000)
    tables = for {:ok, pids} <- replies, do: pids

    processes
    |> Enum.zip(Enum.zip_with(tables, &Enum.uniq/1))
    |> Enum.reject(fn {{_name, pid}, seen} -> seen == [pid] end)
  end

  defdelegate whereis_name(name), to: :global
  defdelegate unregister_name(name), to: :global
  defdelegate send(name, message), to: :global

  @doc "Starts a GenServer with a name in this registry."
  def start_link(module, arg, name) do
    GenServer.start_link(module, arg, name: via(name))
  end

  @doc "Calls a process. Returns `:try_again` if it doesn't reply."
  def call(name, request) do
    GenServer.call(via(name), request)
  catch
    :exit, _reason -> :try_again
  end

  defp via(name), do: {:via, __MODULE__, name}
end
