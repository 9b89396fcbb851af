"""A test that restarts Elixir nodes that use the real libring while masterless inspects them."""
