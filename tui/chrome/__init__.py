"""The rows around every tab: the tab row, verdict, guide strip, timeline, prompt and footer."""
