defmodule Quiz.SyncWatchdog do
  @moduledoc """
  Reconnects a node with which `:global` fails to synchronize.

  When a paused node resumes, `:global` sometimes never finishes the
  exchange of names. The duplicate rooms then don't merge, and
  `:global.sync/0` blocks. A new connection starts a new exchange.
  """
  use GenServer
  require Logger

  def start_link(_opts), do: GenServer.start_link(__MODULE__, nil)

  # The state maps each new node to the task that waits for :global.
  @impl true
  def init(nil) do
    :ok = :net_kernel.monitor_nodes(true)
    {:ok, %{}}
  end

  @impl true
  def handle_info({:nodeup, node}, tasks) do
    {:ok, task} = Task.start(fn -> :global.sync() end)
    timeout = Application.get_env(:quiz, :sync_timeout_ms, 10_000)
    Process.send_after(self(), {:check, node, task}, timeout)
    {:noreply, Map.put(tasks, node, task)}
  end

  def handle_info({:nodedown, node}, tasks) do
    {:noreply, Map.delete(tasks, node)}
  end

  def handle_info({:check, node, task}, tasks) do
    if tasks[node] == task and Process.alive?(task) do
      Logger.warning(":global is out of sync; reconnecting #{node}")
      Node.disconnect(node)
      :timer.apply_after(1_000, Node, :connect, [node])
    end

    Process.exit(task, :kill)
    {:noreply, tasks}
  end
end
