defmodule Quiz.Placement do
  @moduledoc """
  Places rooms on nodes by rendezvous hashing, a form of consistent
  hashing. Nodes with the same node list compute the same placement.
  """

  @doc "Returns the configured members, whether or not they are up."
  def members, do: Application.get_env(:quiz, :members, [node()])

  @doc """
  Returns the connected nodes that run the application, including
  this one. `Node.list/0` also has nodes that are booting or draining.
  """
  def reachable do
    replicas = :pg.get_members(Quiz.Groups, Quiz.Replica)
    running = Enum.map(replicas, &node/1)
    Enum.filter([node() | Node.list()], &(&1 in running))
  end

  @doc "Removes this node from every node's `reachable/0`."
  def leave do
    replicas = :pg.get_local_members(Quiz.Groups, Quiz.Replica)
    :pg.leave(Quiz.Groups, Quiz.Replica, replicas)
  end

  @doc "Returns the three of `nodes` that store a room's replicas."
  def replicas(room, nodes) do
    nodes
    |> Enum.sort_by(&{:erlang.phash2({&1, room}), &1}, :desc)
    |> Enum.take(3)
  end

  @deprecated "Use replicas/2 instead"
  def owners(room, nodes), do: replicas(room, nodes)

  @doc "Returns the one of `nodes` that runs a room's process."
  def home(room, nodes \\ reachable()) do
    List.first(replicas(room, nodes), node())
  end
end
