"""The screen of one node, and the screen of its Erlang applications."""
