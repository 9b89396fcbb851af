"""The state machine of one node, which connects the protocol with rooms, streams and masters."""
