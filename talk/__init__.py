"""The talk: slides in Markdown, a real cluster beside them, and claims that are checked on stage."""

from cluster.compat.name_clash import warn_if_hiding
from cluster.compat.shim import install

warn_if_hiding(__name__)
install()
