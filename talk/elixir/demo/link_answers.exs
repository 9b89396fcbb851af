# Breaks one link between three nodes of the final design, and counts the refused answers, with and
# without `prevent_overlapping_partitions`. Argument: seconds to answer for.
import Cluster

[seconds] = System.argv() |> Enum.map(&String.to_integer/1)
names = [:n1, :n2, :n3]

for prevent <- [true, false] do
  n = start(names, net_ticktime: 4, prevent_overlapping_partitions: prevent)

  submit = fn name, i ->
    on(n, name, Quiz.MergingRoom, :answer, ["room-#{rem(i, 12)}", {name, i}, :b])
  end

  for i <- 1..12, do: :got_it = submit.(:n3, i)
  break(n, :n1, :n2)
  began = now()

  replies =
    Stream.iterate(13, &(&1 + 1))
    |> Stream.take_while(fn _ -> ms(began) < seconds * 1_000 end)
    |> Enum.flat_map(fn i ->
      Process.sleep(200)
      Enum.map(names, &submit.(&1, i))
    end)

  say(
    "prevent #{prevent}: #{Enum.count(replies, &(&1 != :got_it))} of #{length(replies)} refused"
  )

  stop(n)
end
