defmodule PlacementTest do
  use ExUnit.Case, async: true
  alias Quiz.Placement

  @five [:a, :b, :c, :d, :e]
  @rooms for i <- 1..10_000, do: "room-#{i}"

  test "a sixth node takes a sixth of the rooms, and no other room moves" do
    moved =
      for room <- @rooms,
          home = Placement.home(room, [:f | @five]),
          home != Placement.home(room, @five),
          do: home

    assert Enum.uniq(moved) == [:f]
    assert length(moved) == 1_649
  end

  test "modulo hashing moves five of six rooms" do
    assert Enum.count(@rooms, &(rem(:erlang.phash2(&1), 5) != rem(:erlang.phash2(&1), 6))) ==
             8_341
  end

  test "the twelve rooms keep the homes on which released decks depend" do
    nodes = for i <- 1..5, do: :"n#{i}@127.0.0.1"
    homes = for i <- [3, 1, 1, 2, 1, 3, 1, 2, 2, 5, 1, 2], do: :"n#{i}@127.0.0.1"
    assert Enum.map(1..12, &Placement.home("room-#{&1}", nodes)) == homes
  end

  test "nodes whose atoms have equal hashes all get rooms, but uneven shares" do
    nodes = for i <- 1..6, do: :"node#{i}@host#{i}.example.com"
    assert length(Enum.uniq_by(nodes, &:erlang.phash2/1)) == 2

    counts = Enum.frequencies_by(@rooms, &Placement.home(&1, nodes))
    percentages = for node <- nodes, do: round(Map.get(counts, node, 0) / 100)
    assert Enum.min_max(percentages) == {11, 34}
  end

  test "the replicas don't depend on the order of the nodes" do
    assert [_, _, _] = replicas = Placement.replicas("room-7", @five)
    assert Placement.replicas("room-7", Enum.reverse(@five)) == replicas
  end
end
