"""Seeded drills that compare the verdict of `status` with what real clients experience."""
