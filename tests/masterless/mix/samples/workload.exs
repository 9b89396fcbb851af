defmodule Workload do
  def write(id), do: Samples.application().write(id)
  def read(id), do: Samples.application().read(id)

  def masterless_invariant do
    if Samples.application() == Samples.Scheduler, do: one_scheduler(), else: :ok
  end

  defp one_scheduler do
    case Enum.filter([node() | Node.list()], &Samples.Scheduler.active?/1) do
      [_] -> :ok
      nodes -> {:error, {:schedulers, nodes}}
    end
  end
end
