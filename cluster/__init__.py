"""A masterless cluster: a deterministic core (`cluster.node`) and the drivers that perform its I/O."""

from cluster.compat.name_clash import warn_if_hiding
from cluster.compat.shim import install

warn_if_hiding(__name__)
install()
