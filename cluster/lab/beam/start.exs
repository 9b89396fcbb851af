# Runs on each node after Mix has loaded the project's configuration, and starts the applications.
port = String.to_integer(System.fetch_env!("PORT"))
generated_port = 4000
deploy? = System.fetch_env!("MASTERLESS_DEPLOY") == "true"

project_apps = Map.keys(Mix.Project.apps_paths() || %{Mix.Project.config()[:app] => "."})
loaded_apps = for {app, _, _} <- Application.loaded_applications(), do: app

all_endpoints =
  for app <- Enum.uniq(Enum.sort(project_apps) ++ loaded_apps),
      {module, config} <- Enum.sort(Application.get_all_env(app)),
      is_atom(module) and Keyword.keyword?(config) and Code.ensure_loaded?(module),
      {:behaviour, [Phoenix.Endpoint]} in module.module_info(:attributes),
      do: {app, module, config}

endpoints =
  Enum.filter(all_endpoints, fn {_, _, config} ->
    config[:server] != false and is_list(config[:http] || config[:https])
  end)

# Only one endpoint can have PORT. An endpoint that already reads it comes first.
port_of = fn config -> (config[:http] || [])[:port] end
reading_port = [port, to_string(port), {:system, "PORT"}]
endpoints = Enum.sort_by(endpoints, fn {_, _, config} -> port_of.(config) not in reading_port end)

for {{app, module, config}, index} <- Enum.with_index(endpoints) do
  own_port = if index == 0, do: port, else: 0
  http = List.keystore(config[:http] || [], :port, 0, {:port, own_port})

  changes =
    cond do
      # Under `mix run`, this endpoint would not listen. Its asset watchers and its code reloader
      # stay off, because all nodes share the project's directory and its build.
      !config[:server] and !Application.get_env(:phoenix, :serve_endpoints) ->
        http = List.keystore(http -- [:inet6], :ip, 0, {:ip, {127, 0, 0, 1}})
        [http: http, https: false, watchers: [], reloadable_apps: []]

      port_of.(config) == generated_port ->
        [http: http]

      true ->
        []
    end

  Application.put_env(app, module, Keyword.merge(config, changes), persistent: true)
end

Application.put_env(:phoenix, :serve_endpoints, true, persistent: true)
System.argv([])

if deploy? do
  for {app, module, _} <- all_endpoints do
    config = Keyword.put(Application.fetch_env!(app, module), :reloadable_apps, [])
    Application.put_env(app, module, config, persistent: true)
  end

  Code.require_file("no_reloading.exs", __DIR__)
end

# Every version runs in the same directory, so a node finds its files again after an upgrade.
File.cd!(System.fetch_env!("MASTERLESS_PROJECT"))

if file = System.get_env("MASTERLESS_FILE_USES") do
  Code.require_file("file_uses.exs", __DIR__)
  apply(Masterless.FileUses, :start, [file])
end

Mix.Task.rerun("app.start", ["--no-compile", "--no-deps-check"])
if System.get_env("MASTERLESS_ERRORS"), do: apply(Masterless.Errors, :check_after_start, [])

# The launcher waits for the zero byte. The search path finds `iex` without a version manager.
search_path = [Path.expand("../../bin:", :code.lib_dir(:elixir)), System.fetch_env!("PATH")]
File.write!(System.fetch_env!("MASTERLESS_READY"), [search_path, 0])
