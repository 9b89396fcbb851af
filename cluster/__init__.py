"""A masterless cluster: a pure core (`cluster.node`) and what gives it sockets, disks and clocks."""

from cluster.compat.shim import install

install()
