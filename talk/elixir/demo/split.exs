# Splits five nodes into n1, n2, n3 and n4, n5. Both sides receive answers, and the script counts the
# answers that remain after the netsplit heals.
# Argument: number of runs.
import Cluster

[runs] = System.argv() |> Enum.map(&String.to_integer/1)
names = [:n1, :n2, :n3, :n4, :n5]

one = fn n, room ->
  until(fn ->
    match?([pid] when is_pid(pid), Enum.uniq(for name <- names, do: where(n, name, room)))
  end)
end

for run <- 1..runs do
  n = start(names, apart())
  cut(n, [:n4, :n5])
  # The result must not depend on which side opens the room first.
  order = if rem(run, 2) == 0, do: [:n1, :n4], else: [:n4, :n1]
  for name <- order, do: {:ok, _} = open(n, name, {Quiz.Room, "room-7"})
  {left, right} = {answer(n, :n1, "room-7", 4), answer(n, :n4, "room-7", 10)}
  t = now()
  join(n)
  one.(n, "room-7")
  took = ms(t)
  Process.sleep(1_000)
  kept = Enum.count(ask(n, :n1, "room-7", :answers))
  say("Quiz.Room #{run}: acknowledged by n1 #{left} of 4, by n4 #{right} of 10")
  say("  one room after #{took} ms, on #{node(where(n, :n1, "room-7"))}, with #{kept} of 14")
  stop(n)
end

for module <- [Quiz.SafeRoom, Quiz.MergingRoom], run <- 1..runs do
  n = start(names, apart())
  room = {module, "room-7"}
  cut(n, [:n4, :n5])
  {left, right} = {answer(n, :n1, room, 4), answer(n, :n4, room, 10)}
  t = now()
  join(n)
  took = until(fn -> at_home?(n, room) end, t)
  kept = Enum.count(on(n, :n1, module, :answers, ["room-7"]))
  say("#{inspect(module)} #{run}: acknowledged by n1 #{left} of 4, by n4 #{right} of 10")
  say("  one room after #{took} ms, on #{home(n, "room-7")}, with #{kept} of 14")
  stop(n)
end

# A standby takes over one second after :nodedown, when the master is killed or only cut off.
for what <- [:killed, :cut], run <- 1..runs do
  n = start(names, apart())
  {:ok, _} = open(n, :n1, {Quiz.Room, :master})
  for name <- [:n4, :n5], do: {:ok, _} = open(n, name, Quiz.Standby)
  t = now()
  if what == :killed, do: signal(n, :n1, "KILL"), else: cut(n, [:n4, :n5])
  first = node_of(n, :n1)
  again = until(fn -> (pid = where(n, :n4, :master)) && node(pid) != first end, t)
  say("master #{what}, #{run}: another one after #{again} ms")

  if what == :cut do
    acknowledged = answer(n, :n1, :master, 4) + answer(n, :n4, :master, 10)
    join(n)
    one.(n, :master)

    say(
      "  both masters acknowledged #{acknowledged}; kept #{Enum.count(ask(n, :n4, :master, :answers))}"
    )
  end

  stop(n)
end
