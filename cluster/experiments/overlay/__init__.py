"""Broadcast among many peers that each know only a few others."""
