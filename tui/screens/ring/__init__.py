"""The Ring tab."""
