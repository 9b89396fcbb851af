"""Drawing primitives: cells, rasters, colour roles and shapes. This package doesn't use Textual."""
