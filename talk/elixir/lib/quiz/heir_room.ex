defmodule Quiz.HeirRoom do
  @moduledoc """
  A room that keeps its answers in an ETS table with an heir. The
  answers survive a crash of the process, but not of the node. It
  needs `config :quiz, earlier_designs: true`.
  """
  use GenServer
  alias Quiz.Stray

  def start_link(room) do
    GenServer.start_link(__MODULE__, room, name: {:global, room})
  end

  @impl true
  def init(room), do: {:ok, Quiz.Heir.claim(room)}

  @impl true
  def handle_call({:answer, player, choice}, _from, table) do
    :ets.insert(table, {player, choice})
    {:reply, :got_it, table}
  end

  def handle_call(:answers, _from, table) do
    {:reply, Map.new(:ets.tab2list(table)), table}
  end

  # `init/1` already has the table that this message announces.
  @impl true
  def handle_info({:"ETS-TRANSFER", _table, _pid, _room}, table) do
    {:noreply, table}
  end

  def handle_info(message, state), do: Stray.ignore(message, state)
end
