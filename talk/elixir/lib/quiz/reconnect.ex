defmodule Quiz.Reconnect do
  @moduledoc """
  Connects to every configured member, and retries once per second.

  Erlang connects to a node only when it has a message for that node.
  The quiz sends messages only to connected nodes, so without this
  process a netsplit would never heal.

  Set `config :quiz, reconnect: false` if something else connects the
  nodes, such as libcluster or a test.
  """
  use GenServer
  alias Quiz.{Placement, Stray}

  @period_ms 1_000

  def start_link(_opts) do
    GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  end

  @impl true
  def init(nil) do
    if Application.get_env(:quiz, :reconnect, true) do
      send(self(), :connect)
      {:ok, nil}
    else
      :ignore
    end
  end

  # An attempt can take seven seconds (`net_setuptime`), so each one
  # has a task, and an unreachable member doesn't delay the others.
  @impl true
  def handle_info(:connect, state) do
    for member <- Placement.members() -- [node() | Node.list()] do
      Task.Supervisor.start_child(Quiz.Tasks, Node, :connect, [member])
    end

    Process.send_after(self(), :connect, @period_ms)
    {:noreply, state}
  end

  def handle_info(message, state), do: Stray.ignore(message, state)

  @impl true
  def handle_cast(message, state), do: Stray.ignore(message, state)

  @impl true
  def handle_call(request, _from, state) do
    Stray.reject(request, state)
  end
end
