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

  test "the replicas don't depend on the order of the nodes" do
    assert [_, _, _] = replicas = Placement.replicas("room-7", @five)
    assert Placement.replicas("room-7", Enum.reverse(@five)) == replicas
  end
end
