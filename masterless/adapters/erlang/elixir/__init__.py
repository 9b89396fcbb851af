"""Inspects the application on an Erlang cluster: Horde, Phoenix.PubSub, libring and its processes."""
