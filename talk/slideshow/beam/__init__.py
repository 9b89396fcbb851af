"""Three real BEAM nodes that run the talk's Elixir code (`demo/stage.exs`) for comparison."""
