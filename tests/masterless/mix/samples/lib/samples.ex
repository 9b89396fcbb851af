defmodule Samples do
  @moduledoc """
  Small applications, each in a sound and a broken form. Environment variables select one:

    * `SAMPLE`: the application's module, such as `Owner`
    * `SAMPLE_FORM`: `sound` or `broken`
    * `SAMPLE_NODE`: the number of the node that has the special role or the defect
    * `SAMPLE_DATABASE`: a directory that stands for a database that all nodes share
  """
  use Application

  def start(_type, _args) do
    Supervisor.start_link([Samples.Peers, application()], strategy: :one_for_one)
  end

  def application, do: Module.concat(Samples, System.fetch_env!("SAMPLE"))
  def broken?, do: System.fetch_env!("SAMPLE_FORM") == "broken"
  def chosen_node, do: :"n#{System.fetch_env!("SAMPLE_NODE")}@127.0.0.1"
  def chosen?, do: node() == chosen_node()

  def insert(id), do: File.touch(row(id))

  # Call this in the reader's process. If a single process reads all files, each read waits for an
  # I/O thread in turn, and an audit of 5,000 writes runs out of time on a busy machine.
  def exists?(id), do: File.exists?(row(id), [:raw])

  defp row(id), do: Path.join(System.fetch_env!("SAMPLE_DATABASE"), "#{id}")

  @doc "Defines an application without a process, which reads its writes from the database."
  defmacro __using__(_options) do
    quote do
      def child_spec(_), do: %{id: __MODULE__, start: {Function, :identity, [:ignore]}}
      def read(id), do: Samples.exists?(id)
    end
  end
end

defmodule Samples.Peers do
  @moduledoc "Tracks the peers that are down. In a broken form, they never count as back."
  use GenServer

  def start_link(_), do: GenServer.start_link(__MODULE__, MapSet.new(), name: __MODULE__)
  def any_down?, do: GenServer.call(__MODULE__, :any_down?)

  def init(down) do
    :net_kernel.monitor_nodes(true)
    {:ok, down}
  end

  def handle_call(:any_down?, _from, down), do: {:reply, MapSet.size(down) > 0, down}
  def handle_info({:nodedown, peer}, down), do: {:noreply, MapSet.put(down, peer)}

  def handle_info({:nodeup, peer}, down) do
    {:noreply, if(Samples.broken?(), do: down, else: MapSet.delete(down, peer))}
  end
end
