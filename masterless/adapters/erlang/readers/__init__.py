"""Readers that request and parse one kind of data on an Erlang node."""
