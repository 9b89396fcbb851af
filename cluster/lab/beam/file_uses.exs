# Lists the paths that a node uses, for `file_uses.py`. Each record is `read`, `write` or `list`, a
# space, a path and a zero byte. The file functions of OTP and Elixir call `:prim_file`, which this
# module traces. A NIF doesn't, so the module also polls the node's open files, if there is a `/proc`.
defmodule Masterless.FileUses do
  @reading [:read_file, :read_file_info, :read_link_info]
  @listing [:list_dir, :list_dir_all]
  @linking [:rename, :make_link]
  @records_max 500_000
  @poll_ms 1_000

  def start(file) do
    tracer =
      spawn(fn ->
        {:ok, output} = :file.open(file, [:append, :raw])
        send(self(), :poll)
        loop(output, MapSet.new())
      end)

    for function <- [:open, :write_file] ++ @reading ++ @listing ++ @linking,
        do: :erlang.trace_pattern({:prim_file, function, :_}, true, meta: tracer)
  end

  defp loop(output, known) do
    uses =
      receive do
        {:trace_ts, caller, :call, {_, function, arguments}, _} when caller != self() ->
          uses_of_call(function, arguments)

        :poll ->
          Process.send_after(self(), :poll, @poll_ms)
          uses_of_descriptors()

        _own_call ->
          []
      end

    new = for use <- uses, use not in known, MapSet.size(known) < @records_max, do: use
    for {access, path} <- new, do: :file.write(output, ["#{access} ", path, 0])
    loop(output, Enum.into(new, known))
  end

  defp uses_of_call(function, arguments) do
    for {access, path} <- accesses(function, arguments), do: {access, IO.chardata_to_string(path)}
  rescue
    _invalid_arguments -> []
  end

  defp accesses(:open, [path, modes]) do
    cond do
      not Enum.any?([:write, :append, :exclusive], &(&1 in modes)) -> [read: path]
      :read in modes -> [read: path, write: path]
      true -> [write: path]
    end
  end

  defp accesses(:write_file, [path | _]), do: [write: path]
  defp accesses(function, [_source, target]) when function in @linking, do: [write: target]
  defp accesses(function, [path | _]) when function in @reading, do: [read: path]
  defp accesses(function, [path | _]) when function in @listing, do: [list: path]

  # The permissions of a descriptor's link are the mode in which its file was opened.
  defp uses_of_descriptors do
    for {:ok, numbers} <- [:prim_file.list_dir("/proc/self/fd")],
        link <- Enum.map(numbers, &"/proc/self/fd/#{&1}"),
        {:ok, [?/ | _] = path} <- [:prim_file.read_link(link)],
        {:ok, info} <- [:prim_file.read_link_info(link)],
        {access, bit} <- [read: 0o400, write: 0o200],
        Bitwise.band(File.Stat.from_record(info).mode, bit) != 0,
        do: {access, List.to_string(path)}
  end
end
