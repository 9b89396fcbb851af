defmodule Workload do
  def write(id), do: Orders.place(id)
  def read(id), do: Orders.placed?(id)
end
