# Runs on a hidden node, and relays the requests of `driver.py` to the application's nodes.
#
#   TAG TIMEOUT_MS NODE COMMAND ARGUMENT...    a request on standard input
#   @ TAG STATUS TEXT                          its reply on standard output
#
# Arguments and texts are in Base64. Requests run concurrently, so replies can be out of order.
defmodule Masterless.Driver do
  alias Masterless.{Calls, Watcher}

  def run(modules) do
    Enum.each(IO.stream(), fn line ->
      words = line |> String.trim_trailing("\n") |> String.split(" ")
      spawn(fn -> reply(words, modules) end)
    end)
  end

  defp reply([tag, timeout_ms, node, command | encoded], modules) do
    arguments = Enum.map(encoded, &Base.decode64!/1)
    timeout_ms = String.to_integer(timeout_ms)
    {status, text} = execute(command, String.to_atom(node), arguments, timeout_ms, modules)
    IO.write("\n@ #{tag} #{status} #{Base.encode64(text)}\n")
  end

  defp execute(command, node, arguments, timeout_ms, modules) do
    if command == "install" do
      Enum.each(modules, &install(node, &1, timeout_ms))
      {:ok, ""}
    else
      {module, function} = function_for(command)
      :erpc.call(node, Calls, :isolated, [module, function, arguments, timeout_ms], timeout_ms)
    end
  catch
    :error, {:erpc, :timeout} -> {:timeout, "did not return in #{div(timeout_ms, 1000)} s"}
    _kind, _reason -> {:unknown, "lost its connection to the node"}
  end

  defp function_for("load"), do: {Calls, :load}
  defp function_for("write"), do: {Calls, :write}
  defp function_for("read"), do: {Calls, :read}
  defp function_for("invariant"), do: {Calls, :invariant}
  defp function_for("peers"), do: {Calls, :peers}
  defp function_for("watch"), do: {Watcher, :start}
  defp function_for("events"), do: {Watcher, :take_events}
  defp function_for("children"), do: {Watcher, :children}

  defp install(node, {module, code}, timeout_ms) do
    if not :erpc.call(node, :erlang, :module_loaded, [module], timeout_ms),
      do: :erpc.call(node, :code, :load_binary, [module, ~c"masterless", code], timeout_ms)
  end
end

["calls.exs", "watcher.exs"]
|> Enum.flat_map(&Code.require_file(&1, __DIR__))
|> Masterless.Driver.run()
