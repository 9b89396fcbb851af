# For each line of node names on standard input, sends a message over every link between those
# nodes. Prints one line with `SENDER,RECEIVER,MILLISECONDS` for each message that arrived in time.
now = fn -> System.monotonic_time(:millisecond) end

for line <- IO.stream() do
  nodes = line |> String.split() |> Enum.map(&String.to_atom/1)
  links = for sender <- nodes, receiver <- nodes -- [sender], do: {sender, receiver}
  {round, start} = {make_ref(), now.()}

  for {sender, receiver} <- links do
    report = [self(), {round, sender, receiver}]
    :erpc.cast(sender, :erpc, :cast, [receiver, :erlang, :send, report])
  end

  arrivals =
    for _ <- links do
      receive do
        {^round, sender, receiver} -> "#{sender},#{receiver},#{now.() - start} "
      after
        max(0, start + 500 - now.()) -> ""
      end
    end

  IO.puts(arrivals)
end
