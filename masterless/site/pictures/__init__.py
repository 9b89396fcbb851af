"""Chooses the page's picture, and draws it as SVG."""
