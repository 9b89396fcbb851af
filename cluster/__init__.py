"""A masterless cluster: a deterministic core (`cluster.node`) and the drivers that perform its I/O."""

from cluster.compat.shim import install

install()
