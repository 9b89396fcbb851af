"""Reads and diagnoses the RabbitMQ brokers among the nodes of an Erlang cluster."""
