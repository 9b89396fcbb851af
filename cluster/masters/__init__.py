"""The policies for the four architectures with a master, and for the masterless architecture."""
