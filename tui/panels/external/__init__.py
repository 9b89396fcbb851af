"""The panels for an external system's groups, named rings, traffic and named processes."""
