"""The command line: the parser, the subcommands and the layout of their output.

Invariants
----------

- A command that finds its cluster without an address is read-only, and sends no token.
"""
