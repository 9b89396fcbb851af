defmodule Quiz do
  @moduledoc """
  The quiz on libcluster and Horde.

  libcluster connects the nodes, and reconnects them after a
  netsplit. Horde places the rooms, and restarts the rooms of a failed
  node. Neither library replicates a room's answers.
  """
  use Application

  @impl true
  def start(_type, _args) do
    Supervisor.start_link(children(), strategy: :one_for_one)
  end

  defp children do
    # The timeout is the interval between attempts to connect.
    config = [hosts: hosts(), timeout: 1_000]
    topology = [strategy: Cluster.Strategy.Epmd, config: config]

    [
      # Replaces our calls to Node.connect/1
      {Cluster.Supervisor, [[quiz: topology]]},
      # Replaces :global and Quiz.GlobalName
      {Horde.Registry,
       name: Quiz.Names, keys: :unique, members: :auto},
      # Replaces Quiz.Placement and Quiz.Failover
      {Horde.DynamicSupervisor,
       name: Quiz.Rooms, strategy: :one_for_one, members: :auto}
    ]
  end

  defp hosts, do: Enum.map(1..3, &:"n#{&1}@127.0.0.1")
end
