"""The Recovery tab."""
