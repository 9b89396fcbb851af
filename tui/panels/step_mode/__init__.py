"""The screen of step mode, which the Messages tab, the tutorial and the site show."""
