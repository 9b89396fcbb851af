"""Control of individual messages in a simulation, and step mode."""
