# The players of the talk's final design, as a file for `masterless mix --workload`.
defmodule Workload do
  alias Quiz.{MergingRoom, Placement, Rooms}

  @reuse_ms 3_000

  def write(player) do
    with :got_it <- MergingRoom.answer(room(player), player, :b), do: :ok
  end

  def read(player) do
    {player, :b} in recent_answers(room(player)) or {player, :b} in fetch_answers(room(player))
  end

  # Every room runs exactly once, on the node that the hash selects among all connected nodes.
  def masterless_invariant do
    nodes = [node() | Node.list()]

    misplaced =
      for room <- Enum.map(1..12, &room/1),
          running = Enum.filter(nodes, &:erpc.call(&1, Rooms, :whereis, [MergingRoom, room])),
          home = Placement.home(room, nodes),
          running != [home],
          do: {room, home: home, running: running}

    if misplaced == [], do: :ok, else: {:error, misplaced}
  end

  defp room(player), do: "room-#{rem(player, 12) + 1}"

  # A room returns all its answers at once, so the reads of an audit share a recent reply. The reply
  # expires before a cluster can settle after the next fault, so it can't hide a loss.
  defp recent_answers(room) do
    case :persistent_term.get({__MODULE__, room}, nil) do
      {expiry, answers} -> if now_ms() < expiry, do: answers, else: []
      nil -> []
    end
  end

  defp fetch_answers(room) do
    %MapSet{} = answers = MergingRoom.answers(room)
    :persistent_term.put({__MODULE__, room}, {now_ms() + @reuse_ms, answers})
    answers
  end

  defp now_ms, do: System.monotonic_time(:millisecond)
end
