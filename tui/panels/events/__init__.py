"""The event log: its rows, their grouping under recovery stages, and the Events panel."""
