"""The rows around every screen: tabs, verdict, timeline, prompt and footer."""
