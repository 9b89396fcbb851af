"""Drawing primitives: cells, rasters, colour roles, panels, tables and tiles."""
