"""The sheets that lie over a tab, such as the help, the history and the start-up progress."""
