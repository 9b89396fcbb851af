defmodule Samples.MixProject do
  use Mix.Project
  def project, do: [app: :samples, version: "0.1.0"]
  def application, do: [mod: {Samples, []}, extra_applications: [:logger]]
end
