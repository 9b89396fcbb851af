defmodule Orders.MixProject do
  use Mix.Project
  def project, do: [app: :orders, version: "0.1.0"]
  def application, do: [mod: {Orders, []}, extra_applications: [:logger]]
end
