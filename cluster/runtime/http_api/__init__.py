"""A node's HTTP API, and the internal clients for its HTTP and gossip ports."""
