defmodule Quiz.Placement do
  @moduledoc """
  Places rooms on nodes by rendezvous hashing, a form of consistent
  hashing. Nodes with the same node list compute the same placement.

  **In a new project, hash the node's name as a string.** This module
  hashes its atom, so that the talk's rooms keep their homes. Atoms
  such as `:"node1@host1.example.com"` can have equal hashes. Such
  nodes share one score, and the string only breaks their tie. Six of
  them got 11% to 34% of 10,000 rooms.

  Never change the score of a running cluster. Old and new nodes
  would disagree about the homes and the replicas.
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
    |> Enum.sort_by(&{score(room, &1), &1}, :desc)
    |> Enum.take(3)
  end

  defp score(room, node) do
    tie_breaker = :erlang.phash2({room, Atom.to_string(node)})
    {:erlang.phash2({node, room}), tie_breaker}
  end

  @deprecated "Use replicas/2 instead"
  def owners(room, nodes), do: replicas(room, nodes)

  @doc "Returns the one of `nodes` that runs a room's process."
  def home(room, nodes \\ reachable()) do
    List.first(replicas(room, nodes), node())
  end
end
