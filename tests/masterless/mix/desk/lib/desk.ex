defmodule Desk do
  @moduledoc """
  Finds its own peers, and stores bookings in a shared database through the node with the lowest
  name. A test makes a new version by listing changes in `Desk.Change`.
  """
  use Application
  import Desk.Change

  def start(_type, _args) do
    log = String.to_charlist(path("#{node()}.log"))
    :ok = :logger.add_handler(:file, :logger_std_h, %{config: %{file: log}})
    check_schema()
    if made?(:lock_file), do: File.touch!(path("lock"))
    if made?(:global_name), do: Agent.start(fn -> nil end, name: {:global, {:meter, node()}})
    Supervisor.start_link([Desk.Server, {Task, &discover/0}], strategy: :one_for_one)
  end

  def prep_stop(state) do
    if File.exists?(path("lock")) and not made?(:lock_file) do
      {:ok, task} = Task.start(fn -> raise "unknown lock" end)
      monitor = Process.monitor(task)
      receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
    end

    state
  end

  def book(id) do
    if rem(id, 3) == 0 and not made?(:migration), do: check_old_column()
    if made?(:init_stop), do: {:error, :full} = GenServer.start(Desk.Server, :full)
    GenServer.abcast(Desk.Server, {if(made?(:notification), do: :stored, else: :saved), id})
    GenServer.call(coordinator(), {if(made?(:sends_call), do: :reserve, else: :book), id})
  end

  def booked?(id), do: GenServer.call(coordinator(), {:booked?, id})

  def path(name), do: Path.join(System.fetch_env!("DATABASE"), "#{name}")

  defp coordinator, do: {Desk.Server, Enum.min([node() | Node.list()])}

  defp check_old_column, do: if(File.exists?(path("migrated")), do: File.read!(path("old-column")))

  defp check_schema do
    cond do
      made?(:schema) -> File.touch!(path("schema-2"))
      File.exists?(path("schema-2")) -> raise "unknown schema"
      true -> :ok
    end
  end

  # Each node announces its group, and stays connected only to the nodes of that group.
  defp discover do
    group = if made?(:own_group), do: "green", else: "blue"
    File.write!(path("#{node()}.group"), group)
    variable = if made?(:misspelt_variable), do: "MASTERLES_NODES", else: "MASTERLESS_NODES"

    for peer <- String.split(System.get_env(variable, ""), ",", trim: true) do
      case File.read(path("#{peer}.group")) do
        {:ok, ^group} -> Node.connect(String.to_atom(peer))
        {:ok, other} when other != "" -> Node.disconnect(String.to_atom(peer))
        _unknown -> :ok
      end
    end

    Process.sleep(500)
    leads? = System.get_env("LEADER") && not made?(:no_leader)
    if leads?, do: Agent.start(fn -> nil end, name: {:global, :leader})
    discover()
  end
end

defmodule Desk.Server do
  use GenServer
  import Desk.Change

  def start_link(_), do: GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  def init(:full), do: {:stop, :full}
  def init(state), do: {:ok, state}

  def handle_call({:booked?, id}, _from, state) do
    case File.read(Desk.path(id)) do
      {:ok, row} -> {:reply, decode(row, made?(:row_format)), state}
      {:error, :enoent} -> {:reply, false, state}
    end
  end

  def handle_call({verb, id}, _from, state) do
    :ok = accept(verb, made?(:accepts_call))
    {:reply, File.write(Desk.path(id), if(made?(:row_format), do: "2", else: "1")), state}
  end

  def handle_cast({event, _id}, state) do
    Task.start(fn -> notify(event, made?(:notification)) end)
    {:noreply, state}
  end

  defp accept(:book, _new?), do: :ok
  defp accept(:reserve, true), do: :ok

  defp decode("1", _new?), do: true
  defp decode("2", true), do: true

  defp notify(:saved, _new?), do: :ok
  defp notify(:stored, true), do: :ok
end
