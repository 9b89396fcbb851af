"""The adapter for Apache Cassandra."""
