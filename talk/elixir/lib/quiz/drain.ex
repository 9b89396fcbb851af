defmodule Quiz.Drain do
  @moduledoc """
  Moves a node's rooms and answers to other nodes before it stops.

  A drain needs a peer. If it reaches none, it retries for at most 20
  seconds, logs how many answers it couldn't hand over, and lets the
  node exit. No drain can help during a lasting netsplit, so never
  deploy during one.
  """
  require Logger
  alias Quiz.{Failover, Placement, Replica}

  @limit_ms 20_000
  @attempt_ms 5_000
  @retry_ms 250

  @doc "Drains this node, which then accepts no rooms or answers."
  def run do
    deadline = now() + @limit_ms
    Placement.leave()
    send_rooms_home()
    answers = Replica.close()
    hand_over(answers, deadline)
  end

  # The replicas have the answers too, so a slow room can stay behind.
  defp send_rooms_home do
    work = &Failover.send_rooms_home/0
    task = Task.Supervisor.async_nolink(Quiz.Tasks, work)
    Task.yield(task, @attempt_ms) || Task.shutdown(task, :brutal_kill)
  end

  defp hand_over(sets, deadline) do
    timeout = min(@attempt_ms, max(deadline - now(), 0))
    left = Map.drop(sets, send_to_replicas(sets, timeout))

    cond do
      count_answers(left) == 0 ->
        :ok

      now() + @retry_ms >= deadline ->
        log_failure(left)

      true ->
        Process.sleep(@retry_ms)
        hand_over(left, deadline)
    end
  end

  # Returns the keys that at least one other node has stored.
  defp send_to_replicas(sets, timeout) do
    peers = Placement.reachable()

    peers
    |> Enum.map(fn peer ->
      Task.async(fn ->
        owned = owned_by(peer, peers, sets)

        case Replica.merge(peer, owned, timeout) do
          :ok -> Map.keys(owned)
          {:error, _reason} -> []
        end
      end)
    end)
    |> Task.await_many(:infinity)
    |> Enum.concat()
  end

  defp owned_by(peer, peers, sets) do
    Map.filter(sets, fn {{_module, room}, _set} ->
      peer in Placement.replicas(room, peers)
    end)
  end

  defp log_failure(sets) do
    Logger.error(
      "The drain could not hand over #{count_answers(sets)} " <>
        "answers, because no other node accepted them in time. " <>
        "They are lost unless another node already has a copy."
    )

    Logger.flush()
  end

  defp count_answers(sets) do
    sets |> Map.values() |> Enum.map(&MapSet.size/1) |> Enum.sum()
  end

  defp now, do: System.monotonic_time(:millisecond)
end
