"""The adapter for Apache CouchDB clusters."""
