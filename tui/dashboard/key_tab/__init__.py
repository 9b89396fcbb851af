"""The controllers that list, inspect, read and write the keys of the store."""
