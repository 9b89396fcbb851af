defmodule Orders do
  @moduledoc """
  Stores orders in a shared database, and announces each one to a random node. Every version logs an
  exception when it starts, and rejects a tenth of the orders. The tests change `Orders.Protocol`.
  """
  use Application

  def start(_type, _args) do
    spawn(fn -> raise "the metrics server is not configured" end)
    Supervisor.start_link([Orders.Listener], strategy: :one_for_one)
  end

  def place(id) when rem(id, 10) == 0, do: {:error, :sold_out}

  def place(id) do
    listener = {Orders.Listener, Enum.random([node() | Node.list()])}
    with :ok <- Orders.Protocol.announce(listener, id), do: File.touch(row(id))
  end

  def placed?(id), do: File.exists?(row(id))

  defp row(id), do: Path.join(System.fetch_env!("DATABASE"), "#{id}")
end

defmodule Orders.Listener do
  use GenServer

  def start_link(_), do: GenServer.start_link(__MODULE__, nil, name: __MODULE__)
  def init(state), do: {:ok, state}
  def handle_call(order, _from, state), do: {:reply, Orders.Protocol.accept(order), state}

  def handle_cast(order, state) do
    spawn(fn -> Orders.Protocol.accept(order) end)
    {:noreply, state}
  end
end
