"""The members, their partitions and the earlier incidents, with which plain output starts."""

from __future__ import annotations

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.incident_summary import fault_label, headline, summary
from cluster.observe.wording.layout import format_table, format_time
from cluster.observe.wording.older_failures import missing_history_texts
from cluster.util.glyphs import GlyphSet
from cluster.values.snapshot import RingTable
from masterless.cli.text.ownership import ownership_table
from masterless.cli.text.status import table_lines
from masterless.cli.text.status_report import build_status
from tui.explain.ring_state import ring_state
from tui.scene import Scene


def opening_lines(view: ClusterView, now: int, glyphs: GlyphSet, width: int) -> list[str]:
    """Return the table of the members and, if they have partitions, a picture of those."""
    scene, lines = Scene(view, now, glyphs=glyphs), member_lines(view, now)
    if (ring := _partitioned_ring(scene)) is not None:
        lines += ownership_table(scene, ring, width)
    return lines


def _partitioned_ring(scene: Scene) -> RingTable | None:
    """Return the ring of masterless nodes that divide the keys among themselves, or None."""
    is_partitioned = architecture_of(scene.view) in ("masterless", "primary")
    return ring_state(scene).table if is_partitioned and engine_info(scene.view) is None else None


def member_lines(view: ClusterView, now: int) -> list[str]:
    """Return a table of the members and their partitions. An external system, and a cluster without
    a ring, have the table of `status`, which shows their shares or roles.
    """
    scene = Scene(view, now)
    ring, table = ring_state(scene), _partitioned_ring(scene)
    if table is None:
        return table_lines(build_status(view, now)) if view.nodes else []
    rows = [["node", "state", "partitions"]]
    for name, state in ring.states.items():
        owned = sorted(ring.owned.get(name, ()))
        partitions = f"{len(owned)} of {table.partitions}"
        if owned and ring.has_slices:
            partitions += ": " + " ".join(f"#{number}" for number in owned)
        rows.append([name, state.label, partitions])
    return format_table(rows)


def earlier_incident_lines(view: ClusterView, now: int) -> list[str]:
    """Return one line for each incident of a view that includes the nodes' history."""
    lines = missing_history_texts(view, now)[:1]
    states = node_states(view, now)
    for incident in incident_accounts(view, now):
        label = "Earlier incident at" if incident.ended else "Open incident since"
        text = headline(incident, now, states)
        if incident.restarted and not incident.fault:
            # Without its table, "restarted: declared dead" would read backwards.
            outcome = summary(incident, now, states)
            text = f"{incident.subject} went down and {fault_label(incident)}: {outcome}"
        lines.append(f"{label} {format_time(incident.began)}: {text}.")
    return lines or [
        "The responding nodes remember no node failure. `incidents` lists all trouble."
    ]
