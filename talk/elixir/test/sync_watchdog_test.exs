defmodule Quiz.SyncWatchdogTest do
  use ExUnit.Case
  import Cluster

  @tag timeout: 180_000
  test "a node is reconnected if :global doesn't synchronize with it" do
    nodes = start([:n1, :n2], apart())
    on_exit(fn -> stop(nodes) end)
    cut(nodes, :n2)

    on(nodes, :n1, Application, :put_env, [:quiz, :sync_timeout_ms, 1_000])
    on(nodes, :n2, :sys, :suspend, [:global_name_server])
    assert on(nodes, :n1, Node, :connect, [node_of(nodes, :n2)])
    until(fn -> seen(nodes, :n1) == [] end)

    on(nodes, :n2, :sys, :resume, [:global_name_server])
    until(fn -> seen(nodes, :n1) != [] end)
    assert on(nodes, :n1, :global, :sync, []) == :ok
  end
end
