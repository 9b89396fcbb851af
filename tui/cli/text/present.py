"""The members and the earlier incidents, with which `inspect --plain` starts."""

from __future__ import annotations

from tui.cli.text.layout import format_table, format_time
from tui.cli.text.status import status_text, with_applicable_advice
from tui.cli.text.status_report import build_status
from tui.scene import Scene
from tui.screens.panels.ring_state import ring_state
from tui.status.state.incident_accounts import incident_accounts
from tui.status.state.masters import architecture_of
from tui.status.state.node_states import node_states
from tui.status.state.system import engine_info
from tui.status.text.incident_summary import fault_label, headline, summary
from tui.status.text.older_failures import missing_history_texts
from tui.view.model import ClusterView


def member_lines(view: ClusterView, now: int) -> list[str]:
    """Return a table of the members and their partitions. An external system, and a cluster without
    a ring, have the table of `status`, which shows their shares or roles.
    """
    ring = ring_state(Scene(view, now))
    is_partitioned = architecture_of(view) in ("masterless", "primary")
    if ring.table is None or not is_partitioned or engine_info(view) is not None:
        _verdict, *table = status_text(with_applicable_advice(build_status(view, now), view, now))
        return table
    rows = [["node", "state", "partitions"]]
    for name, state in ring.states.items():
        owned = sorted(ring.owned.get(name, ()))
        partitions = f"{len(owned)} of {ring.table.partitions}"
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
    return lines or ["The history of the responding nodes has no incident."]
