# Both sides of a netsplit run room-7. When the netsplit heals, only the room at its home remains.
join(n)
clear(n)
room = {Quiz.MergingRoom, "room-7"}
4 = answer(n, :n1, room, 4)

# A node on its own has no second replica, so only the other side acknowledges answers.
cut(n, :n1)
{0, 10} = {answer(n, :n1, room, 1), answer(n, :n2, room, 10)}
join(n)
until(fn -> at_home?(n, room) end)
14 = MapSet.size(on(n, :n3, Quiz.MergingRoom, :answers, ["room-7"]))
