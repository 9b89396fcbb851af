# Twelve rooms run on three nodes. When n3 leaves, its rooms move to their new homes.
join(n)
clear(n)
rooms = for i <- 1..12, do: "room-#{i}"
for room <- rooms, do: 5 = answer(n, :n1, {Quiz.MergingRoom, room}, 5)

moved = length(on(n, :n3, Quiz.Rooms, :local, []))
on(n, :n3, Quiz.Placement, :leave, [])
until(fn -> on(n, :n3, Quiz.Rooms, :local, []) == [] end)
until(fn -> length(on(n, :n1, Quiz.Placement, :reachable, [])) == 2 end)
60 = Enum.sum(for room <- rooms, do: MapSet.size(on(n, :n1, Quiz.MergingRoom, :answers, [room])))
"#{moved} rooms moved"
