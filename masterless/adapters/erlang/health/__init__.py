"""Health checks for an Erlang cluster. `checker` runs all of them."""
