# Broadcasts a question to 300 viewers on three nodes, with one message per viewer or per node.
import Cluster

n = start([:n1, :n2, :n3])

viewers =
  quote do
    defmodule Quiz.Viewers do
      @moduledoc false
      def start(count) do
        seen = :counters.new(1, [])
        :persistent_term.put(:seen, seen)

        for _ <- 1..count do
          spawn(fn ->
            Quiz.Audience.join("room-7")
            watch(seen)
          end)
        end
      end

      defp watch(seen) do
        receive do
          _ -> :counters.add(seen, 1, 1)
        end

        watch(seen)
      end

      def seen, do: :counters.get(:persistent_term.get(:seen), 1)
    end
  end

for name <- Map.keys(n) do
  on(n, name, Code, :eval_quoted, [viewers])
  on(n, name, Quiz.Viewers, :start, [100])
end

until(fn -> length(on(n, :n1, :pg, :get_members, [Quiz.Groups, "room-7"])) == 300 end)
seen = fn -> Enum.sum(for name <- Map.keys(n), do: on(n, name, Quiz.Viewers, :seen, [])) end

for size <- [100, 10_000], way <- [:send_to_each, :broadcast], run <- 1..3 do
  question = {:question, String.duplicate("?", size)}
  Process.sleep(1_000)
  before = seen.()
  {p0, b0} = sent(n, :n1)
  {us, _} = on(n, :n1, :timer, :tc, [Quiz.Audience, way, ["room-7", question]])
  until(fn -> seen.() - before == 300 end)
  {p1, b1} = sent(n, :n1)

  say(
    "#{way}, #{size} bytes, #{run}: 300 delivered; to others #{p1 - p0} packets, " <>
      "#{b1 - b0} bytes; sender busy #{us} us"
  )
end

stop(n)
