"""The Recovery tab, and the Recovery panel of the Overview."""
