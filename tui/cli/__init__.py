"""The command line: the parser, the subcommands and the layout of their output."""
