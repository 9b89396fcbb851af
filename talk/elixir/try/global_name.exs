# Both sides of a netsplit register room-7 with :global. The resolver stops one room without a kill.
join(n)
clear(n)
cut(n, :n1)
options = [name: {:via, Quiz.GlobalName, "room-7"}]

for name <- [:n1, :n2],
    do: {:ok, _} = on(n, name, GenServer, :start, [Quiz.MergingRoom, "room-7", options])

10 = answer(n, :n2, "room-7", 10)
loser = where(n, :n2, "room-7")
join(n)
until(fn -> not on(n, :n2, Process, :alive?, [loser]) end)
until(fn -> MapSet.size(ask(n, :n3, "room-7", :answers)) == 10 end)
on(n, :n1, GenServer, :stop, [{:global, "room-7"}])
