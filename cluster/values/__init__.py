"""The value types that messages, facts and the subsystems of a node share."""
