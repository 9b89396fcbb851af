"""The labelled values of a node."""

from __future__ import annotations

from typing import NamedTuple

from cluster.observe.details.detail_labels import display_label
from cluster.observe.view.model import NodeView
from cluster.values.snapshot import PORT_LABEL, SHELL_LABEL


class LabelledValue(NamedTuple):
    label: str
    value: str
    role: str = ""


def external_system_fields(node: NodeView) -> list[LabelledValue]:
    """Return the tags and figures that only an external system reports."""
    tags = [LabelledValue(f"tag {key}", value) for key, value in node.tags.items()]
    others = [extra for extra in node.extras if extra[0] not in (PORT_LABEL, SHELL_LABEL)]
    return [*tags, *(LabelledValue(display_label(label), value) for label, value in others)]
