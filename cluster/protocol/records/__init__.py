"""The record of one key or room: its versions, typed values and receipts, and how two copies merge."""
