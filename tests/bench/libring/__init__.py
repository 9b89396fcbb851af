"""A drill that restarts nodes with the real libring while masterless inspects them."""
