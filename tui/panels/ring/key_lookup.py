"""The panel "Where does a key live?": the steps from a key to its replicas, and the quorums."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from cluster.observe.health.absences import down_or_unreachable
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import (
    PartitionLocation,
    format_slot_range,
    hash_tag,
    hint_fallback_nodes,
    write_and_read_quorums,
)
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.system import traits_of
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import Frame, StyledText, StyledVariants
from tui.draw.panel import Box, RemainingBox, TextVariants, first_fitting, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.ring_state import (
    down_owner_by_fallback_node,
    owners_on_other_netsplit_sides,
    ring_state,
    shorten,
    table_labels,
)
from tui.pictures.node_box import KEY_MARK, NodeBox, text_and_fill_colours
from tui.scene import Scene

TITLE: Final = "Where does a key live?"
_FALLBACKS_MAX: Final = 3
_HEADING_WIDTH: Final = 11
_ARROW: Final = " ─▶ "
_Condition = Literal["usual", "degraded", "failing"]
_ROLES: Final[dict[_Condition, str]] = {"usual": "muted", "degraded": "warn", "failing": "bad"}
_WITH_MASTER: Final = {
    "single": "The master stores every key, so its failure stops the cluster.",
    "primary": "The master forwards each request to the one worker that stores the key.",
    "failover": "Every node stores every key, and the master orders the writes.",
    "majority": "Every node stores every key. A write succeeds once a majority has it.",
}


class _Badge(NamedTuple):
    text: str
    role: str = "title"
    fill: str = "bar.bg"
    node: NodeId | None = None


class _LookupStep(NamedTuple):
    heading: str
    chips: list[_Badge]
    derived: bool = True
    """Whether the step is computed from the previous one, which an arrow shows."""
    can_omit_chips: bool = False

    @property
    def width(self) -> int:
        return max(len(self.heading), sum(text_width(chip.text) + 1 for chip in self.chips) - 1)


def paint_lookup_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    location: PartitionLocation | None,
    legend: Sequence[StyledText] = (),
) -> None:
    state = ring_state(scene)
    ring = state.table
    offer = ["/ find a key", "/ key"] if ring is not None and scene.takes_keys else []
    title = first_fitting([TITLE, "Key"], box.width - 4)
    inner = paint_panel(frame, box, title, status=offer, legend=legend)
    if inner.width < 20 or inner.height < 1:
        return
    if ring is None or location is None:
        _paint_first_text_that_fits(frame, inner, ([_explain_missing_ring(scene)], "muted"))
        return
    steps = _key_lookup_steps(scene, ring, location, inner.width - _HEADING_WIDTH - 4)
    spare_row = inner.height >= 9
    across = _fit_steps_in_row(steps, inner.width)
    if not across and location.key and inner.height >= 7:
        # A long key gets a row of its own, and the mark stands for it in the steps.
        mark = steps[0]._replace(chips=[_Badge(f" {KEY_MARK} ", "badge", "accent")])
        if across := _fit_steps_in_row([mark, *steps[1:]], inner.width):
            _paint_badges(frame, inner.x, inner.y, steps[0].chips, inner.right)
            spare_row = True
    if across and inner.height >= 4:
        rest = inner.split_top(spare_row)[1]
        _paint_steps_horizontally(frame, rest, across)
        rest = rest.split_top(3 if rest.height >= 7 else 2)[1]
    else:
        rest = _paint_steps_vertically(frame, inner, steps)
    note, condition = _describe_partition_state(scene, ring, location)
    rules = _placement_terms_and_meanings(scene, ring, location)
    fits = all(len(term) + len(text) + 2 <= rest.width for term, text in rules)
    if rules and fits and len(rules) < rest.height:
        for y, (term, text) in enumerate(rules, start=rest.y):
            frame.text(frame.text(rest.x, y, term, "title", bold=True) + 2, y, text)
        rest = rest.split_top(len(rules) + (rest.height > len(rules) + 1))[1]
    elif condition == "usual" and state.has_ring and not ring.led:
        note = _quorum_settings_text(scene) or note
    _paint_first_text_that_fits(frame, rest, (note, _ROLES[condition]))


def has_warning(scene: Scene, ring: RingTable, location: PartitionLocation) -> bool:
    """Return whether the panel warns about the state of a partition."""
    _, condition = _describe_partition_state(scene, ring, location)
    return condition != "usual"


def _paint_first_text_that_fits(frame: Frame, box: Box, note: StyledVariants) -> None:
    """Draw the first of several alternative sentences that fits in the box after wrapping."""
    variants, role = note
    wrapped = (wrap(text, box.width) for text in variants)
    frame.write_lines(box.x, box.y, next((w for w in wrapped if len(w) <= box.height), []), role)


def _explain_missing_ring(scene: Scene) -> str:
    if missing := unavailable_reason(scene.view, "ring"):
        return missing
    reported = any(node.ring is not None and node.ring.owners for node in scene.view.nodes.values())
    return "Every member stores every key." if reported else "No node has reported its ring yet."


def _key_lookup_steps(
    scene: Scene, ring: RingTable, location: PartitionLocation, key_width: int
) -> list[_LookupStep]:
    state = ring_state(scene)
    labels = table_labels(scene, 0)

    def chip(name: NodeId) -> _Badge:
        condition = state.conditions[name]
        symbol = " " if state.conditions[name] == "up" else state.states[name].glyph(scene.glyphs)
        return _Badge(
            f"{symbol}{labels[name]} ", *text_and_fill_colours(NodeBox(name, "", condition)), name
        )

    steps: list[_LookupStep] = []
    if location.key:
        key = _Badge(
            f" {KEY_MARK} {shorten(escape_key(location.key), key_width)} ", "badge", "accent"
        )
        function, digits = ("CRC16", 4) if traits_of(scene.view.nodes).crc16_slots else ("hash", 8)
        steps += [
            _LookupStep("key", [key]),
            _LookupStep(function, [_Badge(f" {location.hash:0{digits}x} ")]),
        ]
    replicas = [chip(name) for name in location.replicas]
    if not ring.slots:
        steps.append(_LookupStep("partition", [_Badge(f" {location.partition} ")]))
    elif location.slot is not None:
        steps.append(_LookupStep("slot", [_Badge(f" {location.slot} ")]))
    else:
        steps.append(
            _LookupStep("slots", [_Badge(f" {format_slot_range(ring, location.partition)} ")])
        )
    if ring.led:
        steps.append(_LookupStep("master", replicas[:1] or [_Badge(" none ", "badge", "bad")]))
        return (
            [*steps, _LookupStep("replicas", replicas[1:], derived=False)]
            if replicas[1:]
            else steps
        )
    steps.append(_LookupStep("replicas", replicas))
    if state.has_ring and (spare := hint_fallback_nodes(ring, location.partition)):
        active = down_owner_by_fallback_node(state, location)
        colours = {True: ("badge", "warn"), False: ("muted", "bar.bg")}
        chips = [_Badge(chip(n).text, *colours[n in active], n) for n in spare[:_FALLBACKS_MAX]]
        steps.append(_LookupStep("fallbacks", chips, derived=False, can_omit_chips=True))
    return steps


def _fit_steps_in_row(steps: list[_LookupStep], width: int) -> list[_LookupStep]:
    """Fit the steps that lead from a key to its replicas into one row. Fallback nodes are omitted
    if necessary. Return an empty list if the steps still don't fit.
    """
    last = steps[-1]
    for count in range(len(last.chips), 0, -1):
        fitted = [*steps[:-1], last._replace(chips=last.chips[:count])]
        gaps = sum(len(_ARROW) if step.derived else 2 for step in fitted[1:])
        if gaps + sum(step.width for step in fitted) <= width:
            return fitted
        if not last.can_omit_chips:
            break
    return []


def _paint_badges(frame: Frame, x: int, y: int, badges: list[_Badge], max_x: int) -> None:
    for index, chip in enumerate(badges):
        more = f"+{len(badges) - index}"
        if x + text_width(chip.text) + (len(more) + 1 if index < len(badges) - 1 else 0) > max_x:
            frame.text(x, y, first_fitting([more], max_x - x), "muted")
            return
        frame.text(x, y, chip.text, chip.role, bg=chip.fill, bold=chip.role != "muted")
        if chip.node is not None:
            frame.add_hitbox(x, y, text_width(chip.text), 1, chip.node)
        x += text_width(chip.text) + 1


def _paint_steps_horizontally(frame: Frame, box: Box, steps: list[_LookupStep]) -> None:
    x = box.x
    for index, step in enumerate(steps):
        if index:
            x = frame.text(x, box.y + 1, _ARROW if step.derived else "  ", "muted")
        frame.text(x, box.y, step.heading, "muted")
        _paint_badges(frame, x, box.y + 1, step.chips, box.right)
        x += step.width


def _paint_steps_vertically(frame: Frame, box: Box, steps: list[_LookupStep]) -> RemainingBox:
    """Draw a step per row, with arrows between them if there is room. Return the remaining rows."""
    pitch = 2 if box.height > 2 * len(steps) else 1
    x = box.x + _HEADING_WIDTH
    for index, step in enumerate(steps[: box.height]):
        y = box.y + index * pitch
        if index and pitch == 2 and step.derived:
            frame.text(x + 1, y - 1, "↓", "faint")
        frame.text(box.x, y, step.heading, "muted")
        _paint_badges(frame, x, y, step.chips, box.right)
    return box.split_top(len(steps) * pitch)[1]


def _placement_terms_and_meanings(
    scene: Scene, ring: RingTable, location: PartitionLocation
) -> list[tuple[str, str]]:
    """Return the terms that decide where a key is stored, each with its meaning."""
    if ring.slots and traits_of(scene.view.nodes).crc16_slots:
        rules = [("slot", f"The key's CRC16 modulo {ring.slots:,}.")]
        tag = hash_tag(location.key)
        if tag != location.key:
            label = shorten(escape_key(tag), 16)
            return [*rules, (" tag", f"Only the hash tag {{{label}}} is hashed.")]
        return [*rules, (" tag", "Keys with the same {tag} share a slot.")]
    write, read = write_and_read_quorums(scene.view)
    if not ring_state(scene).has_ring or not write:
        return []
    write, read = scene.quorums.w or write, scene.quorums.r or read
    wanted = assess(scene.view, scene.now).health.wanted
    stored = f"Each key is stored on {counted(wanted, 'node')}."
    if ring.replicas < wanted:
        stored = f"Each key has only {ring.replicas} of {wanted} replicas."
    return [
        (f"N = {wanted}", stored),
        (f"W = {write}", f"A write succeeds once it is on {counted(write, 'disk')}."),
        (f"R = {read}", f"A read waits for {counted(read, 'node')} and merges the versions."),
    ]


def _quorum_settings_text(scene: Scene) -> TextVariants:
    write, read = write_and_read_quorums(scene.view)
    wanted = assess(scene.view, scene.now).health.wanted
    figures = f"N = {wanted}   W = {scene.quorums.w or write}   R = {scene.quorums.r or read}"
    return [figures] if write else []


def _describe_partition_state(
    scene: Scene, ring: RingTable, location: PartitionLocation
) -> tuple[list[str], _Condition]:
    """Describe the current state of a key's partition. Return the sentence in several lengths, and
    the condition.
    """
    state = ring_state(scene)
    down = [name for name in location.replicas if state.conditions[name] == "down"]
    subject = f"{with_verb(down, 'is', 'are')} {down_or_unreachable(scene.view, scene.now, down)}"
    if ring.led:
        return _describe_slot_state(ring, location, down)
    assessment = assess(scene.view, scene.now)
    if location.partition in assessment.unreachable and not assessment.is_external:
        return [
            "No reachable replica has this partition's data.",
            "The data is missing.",
        ], "failing"
    if not state.has_ring:
        if down:
            return [f"{subject}."], "degraded"
        return [_WITH_MASTER.get(architecture_of(scene.view), "")], "usual"
    stored_on = {*location.replicas, *owners_on_other_netsplit_sides(state, location)}
    sides = [side for side in state.membership.network_groups if not stored_on.isdisjoint(side)]
    if len(sides) > 1:
        short = "The split divides the replicas."
        if others := owners_on_other_netsplit_sides(state, location):
            short = f"The other ring uses {joined(others)}."
            return [f"{short} The sides can diverge until the split heals.", short], "degraded"
        return [f"{short} They can diverge until it heals.", short], "degraded"
    if state.membership.network_groups:
        return ["The replicas are on one side."], "degraded"
    if not any(location.partition in side.writable for side in assessment.sides):
        return ["Too few nodes can store a write."], "failing"
    if active := list(down_owner_by_fallback_node(state, location)):
        keeps = with_verb(active, "keeps", "keep")
        long = f"{subject}, so {keeps} the writes as hints (a sloppy quorum)."
        return [long, f"{subject}; {keeps} hints.", f"{subject}."], "degraded"
    if down:
        return [f"{subject}, and no fallback is up.", f"{subject}."], "degraded"
    if len(ring.members) == len(location.replicas):
        return ["Every node is a replica, so there is no fallback."], "usual"
    return ["If a replica is down, the first fallback keeps its writes."], "usual"


def _describe_slot_state(
    ring: RingTable, location: PartitionLocation, down: list[NodeId]
) -> tuple[list[str], _Condition]:
    """Describe the state of a partition that consists of hash slots. Return the sentence in several
    lengths, and the condition.

    The partition table records one master per partition, the one that owns most of its slots. The
    description is therefore inexact where two slot ranges meet.
    """
    if not location.replicas:
        return ["Some of these slots have no master."], "failing"
    if location.replicas[0] in down:
        return [f"The master {down[0]} is down.", "The master is down."], "failing"
    neighbours = ring.owners[max(0, location.partition - 1) : location.partition + 2]
    others = {ring.members[row[0]] for row in neighbours if row} - {location.replicas[0]}
    slots = format_slot_range(ring, location.partition)
    if others:
        other = joined(sorted(others))
        long = f"Some of slots {slots} may belong to {other}."
        return [long, f"Or on {other}: a range ends here."], "degraded"
    long = f"This is the master of most or all of slots {slots}."
    return [long, f"Master of slots {slots}."], "usual"
