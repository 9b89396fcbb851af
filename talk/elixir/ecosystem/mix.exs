# The quiz with libraries instead of our own modules. Unlike the
# parent project, it needs `mix deps.get`.
defmodule HordeQuiz.MixProject do
  use Mix.Project

  def project do
    [
      app: :horde_quiz,
      version: "0.1.0",
      elixir: "~> 1.14",
      start_permanent: Mix.env() == :prod,
      deps: [{:horde, "~> 0.10"}, {:libcluster, "~> 3.5"}]
    ]
  end

  def application do
    [extra_applications: [:logger], mod: {Quiz, []}]
  end
end
