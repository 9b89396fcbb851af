"""The panels that explain consistent hashing: a key's address, the scores, and what a join moves.

The owners in these panels come from the ring that the nodes report. The option `before=5` compares
that ring with the one that its first five members would compute, and `without=n2` with the one that
the nodes would compute after n2 left. `rows=5` limits a table of scores to five partitions.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from cluster.config import RingConfig
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement_rule import Ranking, partition_ranking
from cluster.observe.view.model import ClusterView
from cluster.protocol.store.ring import build_ring, key_hash, partition_of, rendezvous_score_percent
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import Frame
from tui.draw.panel import Box, dim_legend_entries, first_fitting, fit, paint_panel
from tui.panels.ownership.score_bars import paint_score_bars
from tui.scene import Scene

WIDE_PANELS: Final = ("modulo", "scores", "ranking", "moves")
"""The panels that replace the cluster picture. `ranking` is `scores` with the winners marked."""
_FORMULA: Final = "score = hash(partition, node)"
_LABEL_WIDTH: Final = 11
_BAND_ROWS: Final = 3
_SCORE_WIDTH: Final = 6
_MOVE_WIDTH: Final = len(" moved n1 → n2")
_COLUMN_MAX: Final = 4
"""Maximum number of cells for one partition in the diagram of a join."""
PartitionOwners = Sequence[Sequence[NodeId]]
"""The replicas of each partition, in order of preference."""


def paint_key_hash_panel(frame: Frame, scene: Scene, box: Box, options: Mapping[str, str]) -> None:
    """Draw the hash and the partition of the view's key, below those of the key `beside`."""
    inner = paint_panel(frame, box, "From key to partition")
    if (ring := most_common_ring(scene.view.nodes, scene.now)) is None or inner.height < 3:
        return
    frame.text(
        inner.x, inner.y, fit("key    hash        position  partition", inner.width), "muted"
    )
    for y, key in enumerate(filter(None, (options.get("beside"), options.get("key"))), inner.y + 1):
        number, partition = key_hash(key.encode()), partition_of(key.encode(), ring.partitions)
        text = f"{key:<6} {number:#010x}  {number / 2**32:>8.0%}  {partition:>9}"
        frame.text(inner.x, y, fit(text, inner.width), "title")


def hashing_panel_size(
    scene: Scene, panel_name: str, options: Mapping[str, str], width_max: int
) -> tuple[int, int]:
    """Return the width and the height that one of the `WIDE_PANELS` needs."""
    if (ring := most_common_ring(scene.view.nodes, scene.now)) is None:
        return 0, 0
    if panel_name in ("scores", "ranking"):
        width = _LABEL_WIDTH + _SCORE_WIDTH * len(ring.members) + _MOVE_WIDTH
        has_bars = _ranking_of_one_key(scene, ring, options) is not None
        return width + 4, (len(ring.members) + 2 if has_bars else _score_rows(ring, options) + 3)
    width = min(width_max - 4, _LABEL_WIDTH + _COLUMN_MAX * max(16, ring.partitions))
    rows = 1 + _BAND_ROWS * len(_partition_ranges_per_row(ring.partitions, width))
    return width + 4, 2 * rows + (4 if panel_name == "moves" else 1)


def paint_hashing_panel(
    frame: Frame, scene: Scene, box: Box, panel_name: str, options: Mapping[str, str]
) -> None:
    """Draw one of the `WIDE_PANELS`."""
    if (ring := most_common_ring(scene.view.nodes, scene.now)) is None:
        return
    count = int(text) if (text := options.get("before", "")).isdecimal() else 0
    members = ring.members[: count or None]
    before = build_ring(members, ring.partitions, ring.replicas, RingConfig().load_slack).owners
    after: PartitionOwners = [[ring.members[index] for index in owners] for owners in ring.owners]
    if (gone := options.get("without")) in ring.members and len(ring.members) > ring.replicas:
        rest = tuple(member for member in ring.members if member != gone)
        after = build_ring(rest, ring.partitions, ring.replicas, RingConfig().load_slack).owners
    sheet = Frame(box.width, box.height)
    if panel_name in ("scores", "ranking"):
        key = options.get("key", "")
        reveals_outcome = panel_name == "ranking"
        if ranking := _ranking_of_one_key(scene, ring, options):
            _paint_scores_of_key(sheet, scene, key, ranking, reveals_outcome=reveals_outcome)
        else:
            _paint_hash_scores(sheet, ring, key, before, after if reveals_outcome else ())
    else:
        title = "Which node has each partition?"
        inner = paint_panel(sheet, Box(0, 0, *box[2:]), title, status=("one column = 1 partition",))
        sizes = len(members), max(len(members) + 1, len(ring.members))
        modulo = [[[NodeId(f"n{p % n + 1}")] for p in range(ring.partitions)] for n in sizes]
        needed = 1 + _BAND_ROWS * len(_partition_ranges_per_row(ring.partitions, inner.width))
        rows = needed if inner.height >= needed * (1 + (panel_name == "moves")) else 1 + _BAND_ROWS
        if options.get("join") == "hidden":
            modulo.pop()
        upper = inner.split_top(rows)[0] if panel_name == "moves" else inner
        _paint_partition_moves(sheet, scene, upper, "modulo placement", sizes, *modulo)
        if panel_name == "moves":
            lower = inner.split_top(rows + min(2, max(0, inner.height - 2 * rows)))[1]
            _paint_partition_moves(
                sheet, scene, lower.split_top(rows)[0], "consistent hashing", sizes, before, after
            )
    frame.paste(sheet, box.x, box.y)


def _score_rows(ring: RingTable, options: Mapping[str, str]) -> int:
    """Return the number of partitions that a table of scores shows if it has enough room."""
    text = options.get("rows", "")
    return min(int(text), ring.partitions) if text.isdecimal() else ring.partitions


def _ranking_of_one_key(
    scene: Scene, ring: RingTable, options: Mapping[str, str]
) -> Ranking | None:
    """Return the scores for the key's partition, unless the panel compares whole rings."""
    if "key" not in options or {"before", "without"} & options.keys():
        return None
    partition = partition_of(options["key"].encode(), ring.partitions)
    return partition_ranking(scene.view, ring, partition)


def _paint_scores_of_key(
    frame: Frame, scene: Scene, key: str, ranking: Ranking, *, reveals_outcome: bool
) -> None:
    partition = f"partition {ranking.partition}"
    inner = paint_panel(
        frame,
        Box(0, 0, frame.width, frame.height),
        "Scores",
        status=[f"{key} is in {partition}", partition],
        status_role="accent",
        legend=dim_legend_entries(_FORMULA),
    )
    paint_score_bars(frame, scene, inner, ranking, reveals_outcome=reveals_outcome)


def _partition_ranges_per_row(partition_count: int, width: int) -> list[slice]:
    """Divide the partitions into runs that each fit on one line."""
    columns = max(1, width - _LABEL_WIDTH)
    return [slice(first, first + columns) for first in range(0, partition_count, columns)]


def _paint_partition_moves(
    frame: Frame,
    scene: Scene,
    box: Box,
    title: str,
    node_counts: tuple[int, int],
    *tables: PartitionOwners,
) -> None:
    """Draw the first replica of each partition before and after a join, and mark the changes.

    With only one table, the result of the join is left open.
    """
    if box.height < 4:
        return
    rows = [[owners[0] for owners in table] for table in tables]
    old, new = rows[0], rows[-1]
    moved = [a != b for a, b in zip(old, new, strict=True)]
    joined = set(new) - set(old)
    needed = sum(name in joined for name in new)
    x = frame.text(box.x, box.y, f"{title}: ", "title", bold=True)
    count = f"{sum(moved)} of {len(moved)} move"
    summaries = (f"{count}, {needed} of them to the new node", f"{count}, {needed} to the new node")
    summary = first_fitting(summaries, box.right - x) or count
    if len(rows) == 1:
        summary = "how many move?"
    frame.text(x, box.y, fit(summary, box.right - x), "warn")
    left, bands = box.x + _LABEL_WIDTH, _partition_ranges_per_row(len(moved), box.width)
    if box.height <= _BAND_ROWS * len(bands):
        bands = _partition_ranges_per_row(len(moved), box.width - len(" +99 more"))[:1]
        frame.text_right(box.right, box.y + 3, f"+{sum(moved[bands[0].stop :])} more", "warn")
    column = max(1, min(_COLUMN_MAX, (box.width - _LABEL_WIDTH) // len(moved)))
    pitch = 2 if box.height > 2 * _BAND_ROWS * len(bands) else 1
    for index, band in enumerate(bands):
        top = box.y + pitch * (1 + index * _BAND_ROWS)
        for y, size, names in zip((top, top + pitch), node_counts, (*rows, ()), strict=False):
            frame.text(box.x, y, f"{size} nodes", "muted")
            for x, name in zip(range(left, box.right, column), names[band], strict=False):
                label = name if len(name) < column else name[-1]
                colour = f"owner{_node_colour_index(scene.view, name)}"
                frame.text(x, y, label.ljust(min(column, 2)), "badge", bg=colour, bold=True)
        frame.text(box.x, top + 2 * pitch, "moved", "muted")
        marks = "".join(("▲" if each else "").ljust(column) for each in moved[band])
        frame.text(left, top + 2 * pitch, marks, "warn")


def _skips_a_node(members: Iterable[NodeId], partition: int, owners: Sequence[NodeId]) -> bool:
    """Return whether a node isn't a replica of a partition although it outscores one."""
    scores = {name: rendezvous_score_percent(partition, name) for name in members}
    lowest = min(scores[name] for name in owners)
    return any(score > lowest for name, score in scores.items() if name not in owners)


def _paint_hash_scores(
    frame: Frame, ring: RingTable, key: str, before: PartitionOwners, after: PartitionOwners
) -> None:
    """Draw each node's score for the key's partition and the following ones. The replicas in `after`
    are marked, unless it is empty.
    """
    marks = [("[ ]", "good"), (" replica  ", "muted")]
    first = partition_of(key.encode(), ring.partitions)
    shown = [(first + row) % ring.partitions for row in range(frame.height - 3)][: ring.partitions]
    remaining = {name for owners in after for name in owners}
    if after and any(_skips_a_node(remaining, partition, after[partition]) for partition in shown):
        marks += [("( )", "warn"), (" node is full", "muted")]
    box = Box(0, 0, frame.width, frame.height)
    is_excerpt = len(shown) < ring.partitions
    subtitle = f"of {len(shown)} of the {ring.partitions} partitions" if is_excerpt else _FORMULA
    inner = paint_panel(frame, box, "Scores", subtitle=subtitle, legend=[marks] if after else ())
    left = inner.x + _LABEL_WIDTH
    frame.text(inner.x, inner.y, "partition", "muted")
    header = "".join(f" {name:<5}" for name in ring.members)
    frame.text(left, inner.y, fit(header, inner.right - left), "title", bold=True)
    for row, partition in enumerate(shown):
        y = inner.y + 1 + row
        label = fit(f"{partition:>2} {'' if row else key}", _LABEL_WIDTH - 1)
        frame.text(inner.x, y, label, "muted" if row else "accent")
        scores = {name: rendezvous_score_percent(partition, name) for name in ring.members}
        owners = after[partition] if after else ()
        lowest = min((scores[name] for name in owners), default=100)
        x = left
        for name, score in list(scores.items())[: max(0, inner.right - left) // _SCORE_WIDTH]:
            if name in owners:
                x = frame.text(x, y, f"[{score:>2}]  ", "good", bold=True)
            elif after and name not in remaining:
                x = frame.text(x, y, " --   ", "faint")
            elif score > lowest:
                x = frame.text(x, y, f"({score:>2})  ", "warn")
            else:
                x = frame.text(x, y, f" {score:>2}   ", "muted" if after else "")
        gained = [name for name in owners if name not in before[partition]]
        lost = [name for name in before[partition] if name not in owners]
        moves = ", ".join(f"{a} → {b}" for a, b in zip(lost, gained, strict=False))
        if moves:
            texts = (f"moved {moves}", moves, moves.replace(" → ", "→"), "moved")
            frame.text(x + 1, y, first_fitting(texts, inner.right - x - 1), "warn")


def _node_colour_index(view: ClusterView, name: NodeId) -> int:
    """Return the number of a node's colour, from 0 to 7. The theme calls that colour `owner{hue}`.
    The colours repeat after eight nodes.
    """
    return list(view.nodes).index(name) % 8 if name in view.nodes else 7
