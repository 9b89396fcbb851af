"""The dashboard's views at the scale of a projector, with large tiles and few details."""
