"""Health checks for an Elixir application. `checker` runs all of them."""
