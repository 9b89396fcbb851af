# A `:logger` handler that copies a node's errors to a file for `errors.py`, wherever and however the
# application logs them. Each record is `MICROSECONDS KIND TEXT`, followed by a zero byte.
#
#   error, error:CALLER                    a logged error, with a hash of the function that logged it
#   stop                                   a deliberate `{:stop, reason}` from `init/1`, which is no error
#   level, filter, otp-reports, overflow   a reason why the file lacks errors
#
# Some crashes, such as those in `init/1`, appear only as SASL reports. Logger's primary filter drops
# those by default, so a filter before it copies them. That filter never changes or stops an event.
defmodule Masterless.Errors do
  @message_lines_max 14
  @text_lines_max 42
  @frames_max 12
  @line_chars_max 400
  @bytes_max 16 * 1024 * 1024
  # Another process logs the crashes of these modules' processes.
  @reported_by_parent [:application_master, :cowboy_stream_h]
  @init_result_handlers [{:gen_server, :init_it, 6}, {:gen_statem, :init_result, 8}]
  @bad_return_tags [:bad_return_value, :bad_return_from_init]

  # Mix can remove Logger from the code path, so its translator is loaded first.
  def start(file) do
    Code.ensure_loaded(Logger.Translator)
    :persistent_term.put(__MODULE__, {file, :atomics.new(1, [])})
    add_handler()
    :sys.install(:application_controller, {&before_application_start/3, nil})
  end

  # Mix restarts Logger just before the application, and the newest filter runs first.
  defp before_application_start(state, event, _name) do
    with {:in, {_call, _from, {:start_application, _app, _type}}} <- event, do: put_filter_first()
    state
  end

  defp put_filter_first do
    if not match?([{:masterless, _} | _], :logger.get_primary_config().filters) do
      :logger.remove_primary_filter(:masterless)
      :logger.add_primary_filter(:masterless, {&__MODULE__.copy_sasl_report/2, nil})
    end
  end

  # An application can remove all handlers while it starts, and can discard events before any handler.
  def check_after_start do
    add_handler()
    put_filter_first()
    %{level: level, filters: all_filters} = :logger.get_primary_config()
    filters = Keyword.delete(all_filters, :masterless)
    modules = for {_id, {filter, _config}} <- filters, do: inspect(Function.info(filter)[:module])
    if not Enum.all?(modules, &String.starts_with?(&1, "Logger.")), do: append("filter", "")
    if :logger.compare_levels(level, :error) == :gt, do: append("level", "")

    if Keyword.has_key?(filters, :logger_translator) and
         Application.get_env(:logger, :handle_otp_reports) == false,
       do: append("otp-reports", "")
  end

  defp add_handler, do: :logger.add_handler(:masterless, __MODULE__, %{level: :notice})

  def log(%{meta: meta} = event, _config),
    do: if(not sasl_report?(meta) and not from_other_node?(meta), do: copy(event))

  def copy_sasl_report(%{meta: meta} = event, _config) do
    if sasl_report?(meta) and new_information?(event.msg) and not from_other_node?(meta) do
      if stop = describe_init_stop(event.msg), do: append("stop", stop), else: copy(event)
    end

    :ignore
  end

  # If `init/1` returns `{:stop, reason}`, the behaviour itself exits. A raise or an exit inside
  # `init/1` has another innermost frame.
  defp describe_init_stop({:report, %{label: {:proc_lib, :crash}, report: [process | _]}}) do
    with {_, {module, :init, _arguments}} <- List.keyfind(process, :initial_call, 0),
         {_, {:exit, reason, [{behaviour, function, arity, _} | _]}} <- List.keyfind(process, :error_info, 0),
         true <- {behaviour, function, arity} in @init_result_handlers,
         false <- match?({tag, _} when tag in @bad_return_tags, reason) do
      "#{inspect(module)}.init/1 returned {:stop, #{outline(reason)}}"
    else
      _ -> nil
    end
  end

  defp describe_init_stop(_message), do: nil

  # Only a tag is kept, because the rest of a reason can contain the application's values.
  defp outline(tag) when is_atom(tag), do: inspect(tag)
  defp outline(reason) when is_atom(elem(reason, 0)), do: "{#{inspect(elem(reason, 0))}, ...}"
  defp outline(_reason), do: "..."

  # Runs in the process that logs, so a record is written even if the node is killed afterwards.
  defp copy(%{level: level, meta: meta} = event) do
    with text when is_binary(text) <- format_safely(event),
         true <- :logger.compare_levels(level, :error) != :lt or reports_crash?(text) do
      if reports_crash?(text), do: Process.put(__MODULE__, :has_logged_crash)
      append(error_kind(meta), shorten("[#{level}] #{text}"))
    end
  end

  # The line is omitted, because it differs between versions.
  defp error_kind(%{mfa: {module, function, _arity}}), do: "error:#{:erlang.phash2({module, function})}"
  defp error_kind(_meta), do: "error"

  # OTP also sends an event to the node of its process's group leader.
  defp from_other_node?(meta), do: is_pid(meta[:pid]) and node(meta.pid) != node()

  defp sasl_report?(%{domain: [:otp, :sasl | _]}), do: true
  defp sasl_report?(meta), do: match?(%{domain: [:supervisor_report | _]}, meta)

  # A crash report repeats the error that its process might have logged. A supervisor repeats the
  # errors of its children, unless it reports that it has reached its restart limit.
  defp new_information?({:report, %{label: {:proc_lib, :crash}, report: [process | _]}}) do
    case List.keyfind(process, :initial_call, 0) do
      {_, {module, _function, _arguments}} when module in @reported_by_parent -> false
      _ -> Process.get(__MODULE__) == nil
    end
  end

  defp new_information?(message), do: match?({:report, %{label: {:supervisor, :shutdown}}}, message)

  defp reports_crash?(text),
    do: text =~ ~r/\*\* \([\w.]+[ )]|^Application \w+ exited: (?!:?stopped)/

  # OTP removes a handler that raises an exception.
  defp format_safely(event) do
    case translate(event) do
      :skip -> nil
      :none -> to_text(:logger_formatter.format(event, %{template: [:msg], single_line: false}))
      translation -> to_text(elem(translation, 1))
    end
  catch
    _kind, _reason -> inspect(event.msg)
  end

  # Since Elixir 1.15, a running Logger has translated OTP's reports before any handler gets them.
  defp translate(%{msg: {:string, _}}), do: :none
  defp translate(%{msg: {:report, %{elixir_translation: text}}}), do: {:ok, text}

  defp translate(%{msg: message, level: level}) do
    {kind, data} =
      case message do
        {:report, %{label: label, report: data} = all} when map_size(all) == 2 -> {:report, {label, data}}
        {:report, %{label: {:error_logger, _}, format: format, args: args}} -> {:format, {format, args}}
        {:report, report} -> {:report, {:logger, report}}
        format_and_arguments -> {:format, format_and_arguments}
      end

    level = if level == :notice, do: :info, else: level
    translators = Application.get_env(:logger, :translators, [{Logger.Translator, :translate}])

    Enum.find_value(translators, :none, fn {module, function} ->
      with :none <- apply(module, function, [:info, level, kind, data]), do: nil
    end)
  end

  defp to_text(chardata), do: IO.chardata_to_string(chardata)

  # Messages and stack frames have separate limits, because the first frame identifies the error, and
  # since Elixir 1.19, a message can print a value over any number of lines.
  defp shorten(text) do
    lines = text |> String.replace(<<0>>, "") |> String.split("\n", trim: true)
    {kept, _counts} = Enum.flat_map_reduce(lines, %{message: 0, text: 0, frames: 0}, &keep_line/2)
    Enum.map_join(kept, "\n", &String.slice(&1, 0, @line_chars_max))
  end

  defp keep_line(line, counts) do
    position = if String.starts_with?(String.trim_leading(line), "** ("), do: 0, else: counts.message

    cond do
      stack_frame?(line) ->
        kept = if counts.frames < @frames_max, do: [line], else: []
        {kept, %{counts | message: 0, frames: counts.frames + 1}}

      position < @message_lines_max and counts.text < @text_lines_max ->
        {[line], %{counts | message: position + 1, text: counts.text + 1}}

      true ->
        {[], counts}
    end
  end

  defp stack_frame?(line), do: line =~ ~r/^ +(\(\w+ [\w.+-]+\) )?[\w\/.-]+\.(exs?|erl):\d+: /

  defp append(kind, text) do
    {file, written} = :persistent_term.get(__MODULE__)
    total = :atomics.add_get(written, 1, byte_size(text))

    cond do
      total <= @bytes_max -> write(file, kind, text)
      total - byte_size(text) <= @bytes_max -> write(file, "overflow", "")
      true -> :ok
    end
  end

  defp write(file, kind, text),
    do: :file.write_file(file, "#{System.os_time(:microsecond)} #{kind} #{text}\0", [:append, :raw])
end
