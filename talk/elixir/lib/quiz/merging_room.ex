defmodule Quiz.MergingRoom do
  @moduledoc """
  A room with a sloppy quorum, which stays available in a netsplit.

  The replicas are chosen from the reachable nodes, so every side with
  at least two nodes accepts answers. The state is a grow-only set of
  `{player, choice}`, and duplicate rooms merge by union. If a player
  submits different choices, the set keeps all of them (siblings).

  Every write sends the whole set, which also repairs replicas that
  missed earlier writes. Large states need deltas instead.

  A room can miss an acknowledged answer: a replica might be too slow
  to reply during a failover, or the room's node might fail just after
  a handoff. Each room therefore also compares its set with the
  replicas every five seconds (anti-entropy).

  An acknowledged answer is in the memory of at least two nodes. It
  is lost if both stop before either has reached a third node. In a
  netsplit, that includes graceful restarts (see `Quiz.Drain`).

  A room on a frozen or unreachable node returns `:try_again` until
  the other nodes disconnect from it. That takes 45 to 75 seconds by
  default, so this design needs a `net_ticktime` of a few seconds.
  All nodes must change it together, as the README describes.
  """
  use GenServer
  alias Quiz.{Groups, Placement, Replica, Rooms, Stray}

  @anti_entropy_ms 5_000

  def start_link(room), do: Rooms.start_room(__MODULE__, room)

  @doc """
  Submits an answer. Returns `:got_it`, or `:try_again` if the outcome
  is unknown. One node might have stored the answer even then, so
  retry with the same choice.
  """
  def answer(room, player, choice) do
    Rooms.call(__MODULE__, room, {:answer, player, choice})
  end

  @doc """
  Returns the set of `{player, choice}`, or `:try_again`.

  Also reads the replicas (read repair). The set can be incomplete
  while all nodes that store an answer are slow or unreachable.
  An unknown room has no answers, and reading it doesn't create it.
  """
  def answers(room) do
    with %MapSet{} = known <- known_answers(room) do
      stored = Replica.read_all({__MODULE__, room})

      if not MapSet.subset?(stored, known),
        do: Rooms.call(__MODULE__, room, {:merge, stored})

      MapSet.union(known, stored)
    end
  end

  defp known_answers(room) do
    with :not_running <-
           Rooms.call_if_running(__MODULE__, room, :answers),
         do: MapSet.new()
  end

  @impl true
  def init(room) do
    :pg.monitor(Groups, Replica)
    Process.send_after(self(), :anti_entropy, @anti_entropy_ms)
    {:ok, {room, MapSet.new()}, {:continue, :repair}}
  end

  @impl true
  def handle_continue(:repair, {room, answers}) do
    stored = Replica.read_all({__MODULE__, room})
    answers = MapSet.union(answers, stored)
    replicate(room, answers)
    {:noreply, {room, answers}}
  end

  @impl true
  def handle_call({:answer, player, choice}, _from, {room, answers}) do
    updated = MapSet.put(answers, {player, choice})

    case replicate(room, updated) do
      {:ok, _acks} -> {:reply, :got_it, {room, updated}}
      {:error, :no_quorum} -> {:reply, :try_again, {room, answers}}
    end
  end

  def handle_call(:answers, _from, {_room, answers} = state) do
    {:reply, answers, state}
  end

  def handle_call(:hand_off, _from, {room, answers} = state) do
    case Rooms.call(__MODULE__, room, {:merge, answers}) do
      :ok -> {:stop, :normal, :ok, state}
      :try_again -> {:reply, :try_again, state}
    end
  end

  def handle_call({:merge, theirs}, _from, {room, ours}) do
    merged = MapSet.union(ours, theirs)
    {:reply, :ok, {room, merged}, {:continue, :repair}}
  end

  def handle_call(request, _from, state) do
    Stray.reject(request, state)
  end

  @impl true
  def handle_cast({:merge, theirs}, {room, ours}) do
    merged = MapSet.union(ours, theirs)
    {:noreply, {room, merged}, {:continue, :repair}}
  end

  # Only a room that is registered with Quiz.GlobalName receives this.
  def handle_cast({:merge_into, winner}, {_room, answers} = state) do
    GenServer.cast(winner, {:merge, answers})
    {:stop, :normal, state}
  end

  def handle_cast(message, state), do: Stray.ignore(message, state)

  # A failed node might have held a replica, or a duplicate room that
  # hadn't merged yet. A new node might have answers from a netsplit.
  @impl true
  def handle_info({_ref, event, Replica, _pids}, state)
      when event in [:join, :leave] do
    {:noreply, state, {:continue, :repair}}
  end

  # A task waits for the replicas, so a slow one doesn't delay players.
  def handle_info(:anti_entropy, {room, answers} = state) do
    server = self()

    Task.Supervisor.start_child(Quiz.Tasks, fn ->
      stored = Replica.read_all({__MODULE__, room})

      if MapSet.subset?(stored, answers),
        do: replicate(room, answers),
        else: GenServer.cast(server, {:merge, stored})
    end)

    Process.send_after(self(), :anti_entropy, @anti_entropy_ms)
    {:noreply, state}
  end

  def handle_info(message, state), do: Stray.ignore(message, state)

  defp replicate(room, answers) do
    replicas = Placement.replicas(room, Placement.reachable())
    Replica.write(replicas, {__MODULE__, room}, answers)
  end
end
