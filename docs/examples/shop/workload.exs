defmodule Workload do
  def write(id), do: Shop.call({:add, id})
  def read(id), do: Shop.call({:has, id})
end
