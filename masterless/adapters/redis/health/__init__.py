"""Health checks for a Redis cluster. `checker` runs all of them."""
