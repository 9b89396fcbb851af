defmodule Workload do
  def write(id), do: Desk.book(id)
  def read(id), do: Desk.booked?(id)
end
