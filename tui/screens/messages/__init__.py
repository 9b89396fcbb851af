"""The Messages tab, and the Messages panel of the Overview."""
