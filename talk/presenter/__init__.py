"""The presenter view, for a browser or a terminal, and the audience's web page."""
