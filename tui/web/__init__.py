"""The web version of the dashboard, which lets viewers watch a cluster in a browser."""
