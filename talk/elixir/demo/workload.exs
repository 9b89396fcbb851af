# The players of the talk's final design, as a file for `masterless mix --workload`.
defmodule Workload do
  alias Quiz.MergingRoom

  def write(player) do
    with :got_it <- MergingRoom.answer(room(player), player, :b), do: :ok
  end

  def read(player) do
    {player, :b} in recent_answers(room(player)) or {player, :b} in fetch_answers(room(player))
  end

  defp room(player), do: "room-#{rem(player, 12) + 1}"

  # A room returns all its answers at once, so the reads of the same second share one reply.
  defp recent_answers(room) do
    {second, answers} = :persistent_term.get({__MODULE__, room}, {nil, []})
    if second == System.monotonic_time(:second), do: answers, else: []
  end

  defp fetch_answers(room) do
    %MapSet{} = answers = stored_answers(room)
    :persistent_term.put({__MODULE__, room}, {System.monotonic_time(:second), answers})
    answers
  end

  # A room opens with its first answer. Until then, it has what it would load from the replicas.
  defp stored_answers(room) do
    case :global.whereis_name(room) do
      :undefined -> Quiz.Replica.read_all({MergingRoom, room})
      _pid -> MergingRoom.answers(room)
    end
  end
end

# Open the rooms one at a time. Concurrent registrations compete for the lock of :global, and can
# take many seconds on a busy machine.
for number <- 1..12, room = "room-#{number}", :global.whereis_name(room) == :undefined do
  Quiz.MergingRoom.open(room, Quiz.Placement.home(room))
end
