defmodule Shop.MixProject do
  use Mix.Project

  def project do
    deps = deps(System.get_env("PHOENIX_SOURCES"))
    [app: :shop, version: "0.1.0", deps: deps, listeners: [Phoenix.CodeReloader]]
  end

  def application, do: [mod: {Shop, []}, extra_applications: [:logger]]

  defp deps(nil), do: [{:phoenix, "~> 1.8"}, {:phoenix_live_view, "~> 1.1"}, {:jason, "~> 1.4"}]

  defp deps(sources) do
    for name <- File.ls!(sources),
        do: {String.to_atom(name), path: Path.join(sources, name), override: true}
  end
end
