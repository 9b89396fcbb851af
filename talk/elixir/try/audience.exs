# Each node has 100 viewers. Count the packets that n1 sends to other nodes for one question.
join(n)
clear(n)

for name <- Map.keys(n), _ <- 1..100 do
  viewer = on(n, name, :erlang, :spawn, [:timer, :sleep, [:infinity]])
  on(n, name, :pg, :join, [Quiz.Groups, "room-7", viewer])
end

until(fn -> length(on(n, :n1, :pg, :get_members, [Quiz.Groups, "room-7"])) == 300 end)

for way <- [:send_to_each, :broadcast] do
  {before, _} = sent(n, :n1)
  on(n, :n1, Quiz.Audience, way, ["room-7", "A or B?"])
  Process.sleep(200)
  {packets, _} = sent(n, :n1)
  {way, packets - before}
end
