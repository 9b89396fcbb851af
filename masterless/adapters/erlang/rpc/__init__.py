"""The remote calls and programs that masterless may send to an Erlang node."""
