# Lists the dependencies of a project that hasn't been compiled, for `old_version.py`. Each line is
# `@ KIND PATH COMMIT`, separated by tabs. Mix knows the dependencies of a dependency only once it
# has that dependency's files.
defmodule Mix.Tasks.Masterless.Dependencies do
  use Mix.Task

  def run(_arguments) do
    lockfile = Path.expand(Mix.Project.config()[:lockfile])
    print("lock", lockfile, "")
    print("directory", Mix.Project.deps_path(), "")
    {lock, _} = if File.exists?(lockfile), do: Code.eval_file(lockfile), else: {%{}, []}
    sources = Mix.Project.deps_scms()

    for {name, path} <- Mix.Project.deps_paths() do
      case {sources[name], lock[name]} do
        {Mix.SCM.Path, _} -> print("path", path, "")
        {Mix.SCM.Git, {:git, _url, commit, _options}} -> print("fetched", path, commit)
        _ -> print("fetched", path, "")
      end
    end
  end

  defp print(kind, path, commit), do: IO.puts("\n@\t#{kind}\t#{path}\t#{commit}")
end
