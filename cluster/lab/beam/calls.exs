# Loads and calls the user's workload. `driver.exs` copies this module to the application's nodes.
# Each public function returns `{status, text}`.
defmodule Masterless.Calls do
  @compile {:no_warn_undefined, [Workload, {Code, :with_diagnostics, 1}]}
  @text_max 1_000

  # Runs a function in its own process, like a web request. The process prints to the node's log,
  # and exits normally, so that the processes linked to it keep running.
  def isolated(module, function, arguments, timeout_ms) do
    caller = self()

    {pid, monitor} =
      spawn_monitor(fn ->
        Process.group_leader(self(), Process.whereis(:user))
        send(caller, {self(), apply_safely(module, function, arguments)})
      end)

    receive do
      {^pid, reply} -> reply
      {:DOWN, ^monitor, _, _, reason} -> {exit_status(reason), describe(:exit, reason, [])}
    after
      timeout_ms ->
        Process.exit(pid, :kill)
        {:timeout, "did not return in #{div(timeout_ms, 1000)} s"}
    end
  end

  def write(id) do
    case Workload.write(String.to_integer(id)) do
      :ok -> {:ok, ""}
      {:ok, _} -> {:ok, ""}
      {:error, :timeout} = other -> {:timeout, returned(other)}
      other -> {:error, returned(other)}
    end
  end

  def read(id) do
    mark_as_audit()

    case Workload.read(String.to_integer(id)) do
      true -> {:ok, ""}
      false -> {:absent, ""}
      {:error, :timeout} = other -> {:timeout, returned(other)}
      other -> {:error, returned(other)}
    end
  end

  def invariant do
    mark_as_audit()

    case Workload.masterless_invariant() do
      :ok -> {:ok, ""}
      other -> {:error, returned(other)}
    end
  end

  # The runtime copies this token to the process's messages, and to the messages that those cause.
  # The decoder recognizes the audit's traffic by it. No trace flag is set, so nothing is traced.
  defp mark_as_audit,
    do: :seq_trace.set_token(:label, {:masterless_audit, System.os_time(:microsecond)})

  def peers, do: {:ok, Enum.join(Node.list(), " ")}

  # Compiles the source of a file, and lists the functions of `Workload`.
  def load(source, file) do
    if match?([_ | _], :code.which(Workload)) do
      {:error, "#{file}: the project has its own module Workload, which this file would replace"}
    else
      with :ok <- compile(source, file), do: list_functions(file)
    end
  end

  defp list_functions(file) do
    if :erlang.module_loaded(Workload) do
      functions = for {name, arity} <- Workload.__info__(:functions), do: "#{name}/#{arity}"
      {:ok, Enum.join(functions, " ")}
    else
      {:error, "#{file}: the file must define a module named Workload"}
    end
  end

  # Since Elixir 1.15, the reason for a compile error is in the diagnostics, not in the exception.
  defp compile(source, file) do
    Code.ensure_loaded(Code)

    if function_exported?(Code, :with_diagnostics, 1) do
      {result, diagnostics} = Code.with_diagnostics(fn -> compile_source(source, file) end)

      case Enum.find(diagnostics, &(&1.severity == :error)) do
        nil -> result
        %{position: {line, _column}, message: message} -> compile_error(file, line, message)
        %{position: line, message: message} -> compile_error(file, line, message)
      end
    else
      compile_source(source, file)
    end
  end

  defp compile_source(source, file) do
    Code.compile_string(source, file)
    :ok
  catch
    :error, %{line: line, description: description} ->
      compile_error(file, line, description)

    kind, reason ->
      message = Exception.format_banner(kind, reason, __STACKTRACE__)
      compile_error(file, line_in(__STACKTRACE__, file), message)
  end

  defp compile_error(file, line, message) when line in [nil, 0],
    do: {:error, "#{file}: #{shorten(message)}"}

  defp compile_error(file, line, message), do: {:error, "#{file}:#{line}: #{shorten(message)}"}

  defp apply_safely(module, function, arguments) do
    apply(module, function, arguments)
  catch
    :exit, reason -> {exit_status(reason), describe(:exit, reason, __STACKTRACE__)}
    kind, reason -> {:error, describe(kind, reason, __STACKTRACE__)}
  end

  # `GenServer.call` exits with `{:timeout, call}`, which each caller in a chain wraps again.
  defp exit_status(:timeout), do: :timeout
  defp exit_status({reason, _call}), do: exit_status(reason)
  defp exit_status(_reason), do: :unknown

  # The second line of the text has the number of the workload's line that failed, a space, and the
  # application's `FILE:LINE`. Either can be empty.
  # The third line is the first line without the application's values.
  defp describe(kind, reason, stacktrace) do
    lines = for {Workload, _, _, location} <- stacktrace, do: location[:line]
    banner = Exception.format_banner(kind, reason, stacktrace)
    private = outline_banner(kind, Exception.normalize(kind, reason, stacktrace))
    locations = "#{List.first(lines)} #{application_line(inner_frames(reason) ++ stacktrace)}"
    "failed with #{shorten(banner)}\n#{locations}\nfailed with #{shorten(private)}"
  end

  # The reason has the stack trace of a server that crashed in a call, or of a remote call.
  defp inner_frames({_error, [{_module, _function, _arity, _location} | _] = frames}), do: frames
  defp inner_frames({:exception, error, frames}), do: inner_frames({error, frames})
  defp inner_frames({reason, _call}), do: inner_frames(reason)
  defp inner_frames(_reason), do: []

  # Returns the innermost line of the project, or else that of a dependency.
  defp application_line(frames) do
    lines =
      for {module, _, _, location} when is_atom(module) and is_list(location) <- frames,
          location[:file] && location[:line] && built_by_mix?(module),
          do: {dependency?(module), "#{location[:file]}:#{location[:line]}"}

    {_, line} = List.keyfind(lines, false, 0) || List.first(lines, {false, ""})
    line
  end

  defp built_by_mix?(module) do
    file = to_string(:code.which(module))
    installations = [:code.lib_dir(), Path.dirname(:code.lib_dir(:elixir))]
    installed? = String.starts_with?(Path.expand(file), Enum.map(installations, &Path.expand/1))
    Path.extname(file) == ".beam" and not installed?
  end

  defp dependency?(module) do
    source = if :erlang.module_loaded(module), do: module.module_info(:compile)[:source]
    "deps" in Path.split(to_string(source))
  end

  defp outline_banner(:error, %module{}), do: "** (#{inspect(module)})"
  defp outline_banner(kind, reason), do: "** (#{kind}) #{outline(reason)}"

  defp outline(term) when is_atom(term), do: inspect(term)
  defp outline(%module{}), do: "%#{inspect(module)}{}"

  defp outline(term) when tuple_size(term) > 0,
    do: "{#{outline(elem(term, 0))}#{String.duplicate(", _", tuple_size(term) - 1)}}"

  defp outline(_term), do: "_"

  defp line_in(stacktrace, file) do
    Enum.find_value(stacktrace, fn entry ->
      location = elem(entry, tuple_size(entry) - 1)
      Path.basename(location[:file] || "") == Path.basename(file) && location[:line]
    end)
  end

  defp returned(value),
    do: "returned #{shorten(inspect(value, limit: 10))}\n\nreturned #{shorten(outline(value))}"

  defp shorten(text) do
    text |> String.slice(0, @text_max) |> String.split() |> Enum.join(" ")
  end
end
