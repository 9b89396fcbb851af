"""Adapter for Erlang and Elixir clusters."""
