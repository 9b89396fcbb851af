"""The subcommands of `masterless`, grouped into modules by topic."""
