# In a netsplit, only the side with two of the three replicas acknowledges answers.
join(n)
clear(n)
cut(n, :n1)
room = {Quiz.SafeRoom, "room-7"}
{0, 10} = {answer(n, :n1, room, 4), answer(n, :n2, room, 10)}
