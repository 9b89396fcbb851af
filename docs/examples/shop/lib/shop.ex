defmodule Shop do
  @moduledoc "One cart for the whole cluster. A split duplicates it, and `:global` then kills one."
  use Application

  def start(_type, _args) do
    children = [%{id: :pg, start: {:pg, :start_link, []}}, Shop.Display]
    Supervisor.start_link(children, strategy: :one_for_one)
  end

  def call(request) do
    GenServer.start(Shop.Cart, MapSet.new(), name: {:global, :cart})
    GenServer.call({:global, :cart}, request, 2_000)
  end
end

defmodule Shop.Cart do
  use GenServer

  def init(items), do: {:ok, items}

  def handle_call({:add, item}, _from, items) do
    for display <- :pg.get_members(:displays), do: send(display, {:cart_changed, item})
    {:reply, :ok, MapSet.put(items, item)}
  end

  def handle_call({:has, item}, _from, items), do: {:reply, item in items, items}
end

defmodule Shop.Display do
  use GenServer

  def start_link(_),
    do: GenServer.start_link(__MODULE__, nil, name: {:global, {:display, node()}})

  def init(last_item) do
    :pg.join(:displays, self())
    {:ok, last_item}
  end

  def handle_info({:cart_changed, item}, _last_item), do: {:noreply, item}
end
