# Kills or drains one of three nodes while players submit answers to twelve rooms.
# Arguments: kill or drain, number of runs.
import Cluster

[how, runs] = System.argv()
rooms = for i <- 1..12, do: "room-#{i}"

for run <- 1..String.to_integer(runs) do
  n = start([:n1, :n2, :n3])

  for room <- rooms, do: 20 = answer(n, :n1, {Quiz.MergingRoom, room}, 20)
  here = length(on(n, :n3, Quiz.Rooms, :local, []))

  answer = fn room, player -> on(n, :n1, Quiz.MergingRoom, :answer, [room, player, :b]) end

  t = now()

  shutdown =
    Task.async(fn ->
      if how == "drain", do: on(n, :n3, Quiz, :prep_stop, [nil])
      signal(n, :n3, "KILL")
      ms(t)
    end)

  # Submit answers to each room in turn for three seconds.
  results =
    Stream.iterate(0, &(&1 + 1))
    |> Stream.take_while(fn _ -> ms(t) < 3_000 end)
    |> Enum.map(fn i ->
      {room, began} = {Enum.at(rooms, rem(i, 12)), now()}
      {room, "late #{i}", answer.(room, "late #{i}"), ms(began), ms(t)}
    end)

  rejected = for {_, _, reply, _, at} <- results, reply != :got_it, do: at

  lost =
    Enum.sum(
      for room <- rooms do
        stored = on(n, :n1, Quiz.MergingRoom, :answers, [room])
        late = for {^room, player, :got_it, _, _} <- results, do: player
        early = for i <- 1..20, do: "player #{i} at n1"
        Enum.count(early ++ late, &({&1, :b} not in stored))
      end
    )

  say("#{how} #{run}: #{here} rooms were on n3, which exited after #{Task.await(shutdown)} ms")

  say(
    "  #{length(results)} answers, rejected #{length(rejected)}, the last after " <>
      "#{Enum.max(rejected, fn -> 0 end)} ms; slowest #{results |> Enum.map(&elem(&1, 3)) |> Enum.max()} ms; " <>
      "acknowledged answers lost: #{lost}"
  )

  stop(n)
end
