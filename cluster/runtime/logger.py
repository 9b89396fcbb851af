"""The logger to which a node's modules write. `cluster.runtime.node_log` configures its output."""

from __future__ import annotations

import logging
from typing import Final

LOG: Final = logging.getLogger("masterless")
