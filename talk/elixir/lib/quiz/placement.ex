defmodule Quiz.Placement do
  @moduledoc """
  Places rooms on nodes by rendezvous hashing, a form of consistent
  hashing. Nodes with the same node list compute the same placement.
  """

  @doc "Returns the configured members, whether or not they are up."
  def members, do: Application.get_env(:quiz, :members, [node()])

  @doc """
  Returns this node and the connected nodes that run the application.
  `Node.list/0` also includes nodes that are still booting.
  """
  def reachable do
    replicas = :pg.get_members(Quiz, Quiz.Replica)
    running = Enum.map(replicas, &node/1)
    [node() | Enum.filter(Node.list(), &(&1 in running))]
  end

  @doc "Returns the three of `nodes` that store a room's replicas."
  def owners(room, nodes) do
    nodes
    |> Enum.sort_by(&{:erlang.phash2({&1, room}), &1}, :desc)
    |> Enum.take(3)
  end

  @doc "Returns the one of `nodes` that runs a room's process."
  def home(room, nodes \\ reachable()), do: hd(owners(room, nodes))
end
