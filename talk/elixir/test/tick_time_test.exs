defmodule TickTimeTest do
  @moduledoc "Checks the README's procedure for lowering `net_ticktime` in a running cluster."
  use ExUnit.Case
  import Cluster

  @moduletag timeout: 180_000
  @transition_s 5

  setup do
    # With `apart/0`, a dropped connection stays down, so a test can't miss it.
    n = start([:n1, :n2, :n3], apart())
    on_exit(fn -> stop(n) end)
    %{n: n}
  end

  test "a node that is deployed with a short tick time drops its healthy peers", %{n: n} do
    n = deploy(n, :n3)
    assert until(fn -> seen(n, :n3) == [] end, now(), 30_000)
  end

  test "no link drops if all running nodes change their tick time first", %{n: n} do
    assert on(n, :n1, :rpc, :multicall, [:net_kernel, :set_net_ticktime, [4, @transition_s]]) ==
             {List.duplicate(:change_initiated, 3), []}

    until(fn ->
      on(n, :n1, :rpc, :multicall, [:net_kernel, :get_net_ticktime, []]) == {[4, 4, 4], []}
    end)

    n = deploy(n, :n3)
    # This is longer than the 15 seconds between two ticks with the old setting.
    Process.sleep(16_000)
    for name <- Map.keys(n), do: assert(length(seen(n, name)) == 2)
  end

  # The new node runs no application, because any traffic would count as a tick.
  defp deploy(n, name) do
    signal(n, name, "KILL")
    until(fn -> Enum.all?(Map.keys(n) -- [name], &(node_of(n, name) not in seen(n, &1))) end)
    n = restart_unbooted(n, name, [net_ticktime: 4] ++ apart())
    on_exit(fn -> stop(Map.take(n, [name])) end)
    n
  end
end
