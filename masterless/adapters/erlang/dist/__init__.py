"""The Erlang distribution protocol: terms, handshake and connection."""
