"""The terminal UI: sources of facts, one fold, and the screens that draw the view."""

from cluster.compat.name_clash import warn_if_hiding
from cluster.compat.shim import install

warn_if_hiding(__name__)
install()
