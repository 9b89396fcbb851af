defmodule Orders.Protocol do
  def announce(listener, id), do: GenServer.call(listener, {:order, id})
  def accept({:order, _id}), do: :ok
end
