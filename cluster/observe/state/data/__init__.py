"""Where the data is, and which data is pending, out of reach or lost."""
