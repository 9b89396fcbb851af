"""Connections to nodes: the HTTP transports, TLS, routes, and the causes of their failures."""
