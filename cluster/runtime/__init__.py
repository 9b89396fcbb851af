"""The runtime that connects a node to asyncio, UDP, TCP and the disk."""
