"""The sides of a network split: each side's ring, what it accepts, and then their merge."""

from __future__ import annotations

from cluster.observe.state.assessment import Side, assess
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.masters import architecture_of
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted, join_spaced
from cluster.values.key_names import escape_key
from tui.draw.frame import Frame, StyledVariants
from tui.draw.panel import Box, TextVariants, first_fitting, fit
from tui.draw.wrapping import fit_sentence
from tui.explain.filtering import uses_rooms
from tui.scene import Scene


def assessed_sides(scene: Scene) -> tuple[Side, ...]:
    """Return the sides of a split. An external system has none, because it has its own rules."""
    assessment = assess(scene.view, scene.now)
    if assessment.is_external or not assessment.is_split:
        return ()
    return assessment.sides


def _describe_side(scene: Scene, side: Side) -> tuple[str, str]:
    """Describe a side's ring or master, and what the side accepts."""
    service = "accepts writes"
    if not side.writable:
        service = "rejects writes"
    elif side.is_impaired:
        service = "writes can time out"
    elif len(side.writable) < len(side.holders):
        service = "accepts some writes"
    if architecture_of(scene.view) != "masterless" or side.ring is None:
        return f"master {side.master}" if side.master else "no master", service
    return f"ring of {len(side.ring.members)}", service


def _summarize_netsplit_sides(scene: Scene) -> TextVariants:
    """Describe all sides in one row, in several lengths."""
    sides = [(join_spaced(s.nodes), *_describe_side(scene, s)) for s in assessed_sides(scene)]
    separator = f" {SETS[scene.glyphs].upright} "
    return [
        separator.join(f"{nodes}: {ring}, {service}" for nodes, ring, service in sides),
        separator.join(f"{nodes}: {service}" for nodes, _, service in sides),
    ]


def netsplit_summary_line(scene: Scene, incident: IncidentAccount | None, width: int) -> str:
    """Summarize the sides of a current split, or the conflicts of their merge, in one row."""
    if assessed_sides(scene):
        return first_fitting(_summarize_netsplit_sides(scene), width)
    if incident is None or not incident.sides:
        return ""
    conflicts: list[str] = []
    if incident.discarded and not incident.ended:  # Afterwards, the outcome reports the loss.
        conflicts.append(f"{counted(incident.discarded, 'key')} lost acknowledged writes")
    if (keys := incident.sibling_keys) and architecture_of(scene.view) == "masterless":
        conflicts.append(f"{_keys_with_siblings(scene, keys)} got siblings")
    if incident.merged_rooms and uses_rooms(scene):
        conflicts.append("duplicate rooms were merged")
    return fit_sentence(f"Merge: {'; '.join(conflicts)}.", width) if conflicts else ""


def _keys_with_siblings(scene: Scene, keys: tuple[str, ...]) -> str:
    """Name the followed key if it is among the keys. A key of the demo's workload isn't named."""
    followed = escape_key(scene.view.followed.key)
    if followed not in keys and scene.is_own_demo:
        return "other keys" if keys[1:] else "another key"
    first = followed if followed in keys else keys[0]
    return f"{first} and other keys" if keys[1:] else first


def paint_lines(frame: Frame, box: Box, lines: list[StyledVariants]) -> None:
    for y, (variants, role) in enumerate(lines[: box.height], start=box.y):
        text = first_fitting(variants, box.width) or fit(variants[-1], box.width)
        frame.text(box.x, y, text, role, bold=role == "title")
