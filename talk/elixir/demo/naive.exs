# The players of the talk's first design, as a file for `masterless mix --workload`.
# A `Quiz.Room` has the only copy of its answers, so `mix --check` reports lost writes.
# `workload.exs` has the players of the final design.
defmodule Workload do
  alias Quiz.Room

  def write(player) do
    with :got_it <- Room.answer(open_room(player), player, :b), do: :ok
  end

  def read(player), do: Map.has_key?(Room.answers(open_room(player)), player)

  defp open_room(player) do
    room = "room-#{rem(player, 12) + 1}"

    if :global.whereis_name(room) == :undefined,
      do: DynamicSupervisor.start_child(Quiz.Rooms, {Room, room})

    room
  end
end
