"""Text and JSON output of `compare` and `pair`.

`compare` prints one table per fault schedule, laid out to be readable on a projector. The injected
faults are listed above the table. Each row shows one architecture's availability over time and its
metrics, and a verdict for each architecture follows the table.
"""

from __future__ import annotations

from textwrap import wrap
from typing import Any, Final

import msgspec

from cluster.analysis.availability import OutcomeCounts
from cluster.config import SECOND
from cluster.experiments.compare.results import (
    ArchitectureResult,
    Comparison,
    all_safety_violations,
    format_duration,
    format_success_rate,
)
from cluster.experiments.pairs.model import (
    BOUNDS,
    AssertionResult,
    ExperimentDefinition,
    ExperimentRecord,
    Metric,
)
from cluster.util.percentages import format_percent
from cluster.util.quantities import number
from tui.draw.axis import TimeAxis
from tui.explain.compare_conclusion import outage_text
from tui.pictures.outcome_strip import outcome_symbol, strip_of_buckets

CHART_WIDTH_RANGE: Final = (16, 72)
"""Minimum and maximum width of an availability chart, in columns."""
LEVELS: Final = "▂▃▄▅▆"
"""Bar characters for the fraction of requests that succeeded, from almost none to all."""
LOST_WRITES: Final = outcome_symbol("lost", "block")[0]
ALL_FAILED: Final = outcome_symbol("failed", "block")[0]
"""Symbol for an interval in which every request failed."""
NO_REQUESTS: Final = "·"
INDENT: Final = 2
NAME: Final = 11
COLUMN_HEADINGS: Final = (
    "reads\nin fault",
    "writes\nin fault",
    "total\noutage",
    "lost",
    "stale",
    "2 masters",
    "moved",
    "register",
)
"""Column headings: success rates of reads and of writes during the fault, longest total outage,
lost acknowledged writes, stale reads, time with two masters, fraction of replicas moved, and whether
the contended keys were linearizable.
"""
LEGEND: Final = (
    f"{LEVELS[-1]} all succeeded  {LEVELS[1]} half  {ALL_FAILED} none  {LOST_WRITES} lost writes  "
    "in fault: share served during the "
    "fault  total outage: longest time in which no node served a request  "
    "lost: lost/acknowledged writes  moved: share of the replicas, counted for each move  "
    "register: whether the few contended keys were linearizable"
)
_DEPENDENT_WRITES_NOTE: Final = (
    "Each write follows a read. If a node rejects the read, its client writes without a context."
)
_ONE_RUN_NOTE: Final = "These figures come from one run of each design. They vary with --seed."


def format_legend(width: int) -> str:
    paragraphs = LEGEND, _DEPENDENT_WRITES_NOTE, _ONE_RUN_NOTE
    return "\n".join(line for text in paragraphs for line in _wrap("  ", text, width))


def comparison_text(comparison: Comparison, width: int) -> list[str]:
    """Format one comparison as lines of text. The lines can exceed `width` if it is less than 80."""
    rows = [_metric_cells(row) for row in comparison.rows]
    headings = _heading_rows()
    columns = [max(map(len, column)) for column in zip(*headings, *rows, strict=True)]
    available = width - INDENT - NAME - sum(columns) - 2 * len(columns)
    beside = available >= CHART_WIDTH_RANGE[0]
    cells = min(available if beside else width - INDENT - NAME, CHART_WIDTH_RANGE[1])
    upper, lower = (_format_row(row, columns, beside_chart=beside) for row in headings)
    table = [("", _format_time_axis(comparison, cells), lower)]
    table += [
        (
            row.architecture,
            availability_chart(
                row.service_timeline, comparison.lasting_us, cells, row.measures.lost_buckets
            ),
            _format_row(figures, columns, beside_chart=beside),
        )
        for row, figures in zip(comparison.rows, rows, strict=True)
    ]
    lines = [
        *_wrap("", f"{comparison.schedule}: {comparison.about}", width),
        f"  seed {comparison.seed}, {comparison.rate_per_s:g} operations per second, "
        + ("real processes" if comparison.real else "simulated"),
        "",
        *(f"  {mark.at_us / SECOND:6.1f} s  {mark.text}" for mark in comparison.marks),
        "",
    ]
    if beside:
        lines.append(f"  {'':<{NAME + cells}}{upper}")
        lines += [f"  {name:<{NAME}}{chart}{figures}" for name, chart, figures in table]
    else:
        lines += [f"  {name:<{NAME}}{chart}" for name, chart, _ in table]
        lines += ["", f"  {'':<{NAME}}{upper}"]
        lines += [f"  {name:<{NAME}}{figures}" for name, _, figures in table]
    lines.append("")
    for row in comparison.rows:
        lines += _wrap(f"  {row.architecture:<{NAME}}", row.verdict, width)
        if row.master not in ("", "n1"):
            note = (
                f"({row.master} was the master in this run, so the fault was injected into it "
                "instead of n1.)"
            )
            lines += _wrap(f"  {'':{NAME}}", note, width)
    return [line.rstrip() for line in lines]


def _heading_rows() -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the headings in two rows, because one row doesn't fit in 80 columns."""
    parts = [heading.rpartition("\n") for heading in COLUMN_HEADINGS]
    return tuple(upper for upper, _, _ in parts), tuple(lower for _, _, lower in parts)


def _wrap(prefix: str, text: str, width: int) -> list[str]:
    return wrap(text, max(width, 40), initial_indent=prefix, subsequent_indent=" " * len(prefix))


def _format_row(cells: tuple[str, ...], column_widths: list[int], *, beside_chart: bool) -> str:
    gap = "  " if beside_chart else " "
    line = gap.join(f"{cell:>{width}}" for cell, width in zip(cells, column_widths, strict=True))
    return gap + line if beside_chart else line


def _metric_cells(result: ArchitectureResult) -> tuple[str, ...]:
    measures = result.measures
    lost = f"{measures.lost_count:,}/{measures.acknowledged:,}"
    if measures.unread:
        lost += f" +{measures.unread:,}?"
    return (
        format_success_rate(result.reads_during),
        format_success_rate(result.writes_during),
        outage_text(result) or "none",
        lost,
        f"{measures.stale_count:,}",
        format_duration(measures.dual_master_us) if result.reigns else "-",
        format_percent(result.moved_replicas_fraction, 1),
        result.single.answer,
    )


def availability_chart(
    buckets: tuple[OutcomeCounts, ...],
    duration_us: int,
    width: int,
    lost_buckets: tuple[int, ...] = (),
) -> str:
    """Return a bar chart of availability over time, with one character per equal interval."""
    axis = TimeAxis(0, width, 0, duration_us)
    strip = strip_of_buckets(axis, buckets, bucket_us=0, lost_buckets=lost_buckets)
    return "".join(strip.bar(column, 1, "block")[0] or NO_REQUESTS for column in range(width))


def _format_time_axis(comparison: Comparison, width: int) -> str:
    """Return the time axis, with ▼ where a fault starts and ▲ where it ends."""
    axis = [" "] * width
    for mark in comparison.marks:
        cell = min(mark.at_us * width // comparison.lasting_us, width - 1)
        axis[cell] = "▼" if mark.harm else "▲"
    return "".join(axis)


# --- JSON output ---------------------------------------------------------------------------------


def comparisons_json(comparisons: list[Comparison]) -> dict[str, Any]:
    """Return the JSON document for all comparisons. Times are in seconds since the workload
    started.
    """
    violations = [
        violation for comparison in comparisons for violation in all_safety_violations(comparison)
    ]
    return {
        "fine": not violations,
        "broken": violations,
        "schedules": [_comparison_json(comparison) for comparison in comparisons],
    }


def _comparison_json(comparison: Comparison) -> dict[str, Any]:
    return {
        "schedule": comparison.schedule,
        "about": comparison.about,
        "seed": comparison.seed,
        "real": comparison.real,
        "lasting_s": comparison.lasting_us / SECOND,
        "operations_per_s": comparison.rate_per_s,
        "bucket_s": comparison.bucket_us / SECOND,
        "fault_s": [at / SECOND for at in comparison.hurt_us],
        "marks": [
            {"at_s": mark.at_us / SECOND, "text": mark.text, "begins": mark.harm}
            for mark in comparison.marks
        ],
        "architectures": [_architecture_json(row) for row in comparison.rows],
    }


def _architecture_json(row: ArchitectureResult) -> dict[str, Any]:
    measures = row.measures
    outage = measures.longest_outage
    return {
        "architecture": row.architecture,
        "master": row.master,
        "verdict": row.verdict,
        "answered": _outcome_counts_json(measures.total),
        "answered_meanwhile": _outcome_counts_json(row.during),
        "reads_meanwhile": _outcome_counts_json(row.reads_during),
        "writes_meanwhile": _outcome_counts_json(row.writes_during),
        "longest_outage_s": outage.duration_us / SECOND,
        "longest_outage_began_s": outage.began / SECOND,
        "writes_acknowledged": measures.acknowledged,
        "writes_lost": measures.lost_count,
        "writes_unreadable": measures.unread,
        "reads": measures.reads,
        "stale_reads": measures.stale_count,
        "values_from_nowhere": measures.unexplained_count,
        "dual_master_s": measures.dual_master_us / SECOND,
        "reigns": [
            {"node": r.node, "term": r.term, "from_s": r.began / SECOND, "to_s": r.ended / SECOND}
            for r in row.reigns
        ],
        "discarded": [
            {"at_s": d.at / SECOND, "node": d.node, "count": d.count, "master": d.master}
            for d in row.discards
        ],
        "terms_with_writes": row.commit_terms,
        "terms_with_two_masters": list(row.split_terms),
        "places_moved": row.moved.replicas_moved,
        "places": row.moved.replicas,
        "places_moved_share": round(row.moved_replicas_fraction, 4),
        "one_register": {
            "answer": row.single.answer,
            "keys": row.single.keys,
            "operations": row.single.operations,
            "anomaly": row.single.anomaly,
            "sentence": row.single.sentence,
        },
        "asked_meanwhile": msgspec.to_builtins(row.asked),
        "settled_s": None if row.settled_us is None else row.settled_us / SECOND,
        "messages": row.messages,
        "availability": [
            None if bucket.success_rate is None else round(bucket.success_rate, 4)
            for bucket in row.outcome_timeline
        ],
    }


def _outcome_counts_json(bucket: OutcomeCounts) -> dict[str, Any]:
    success_rate = bucket.success_rate
    return {
        "tried": bucket.attempted_count,
        "ok": bucket.ok,
        "failed": bucket.failed,
        "maybe": bucket.maybe,
        "share": None if success_rate is None else round(success_rate, 4),
    }


BAR: Final = 32
"""Width of the longest bar, in columns."""
VARIANT_LABELS: Final = {"wrong": "don't", "right": "do"}


def format_experiment_list(experiments: list[ExperimentDefinition]) -> list[str]:
    lines: list[str] = []
    for pair in experiments:
        lines += [f"{pair.name:<18}{pair.dont}", f"{'':<18}{pair.do}"]
    return lines


def format_experiment(record: ExperimentRecord) -> list[str]:
    cited: list[str] = []
    for row in record.quoted:
        cited += [f"  not measured here: {row.name}: {row.value}", f"      from {row.source}"]
    passed = sum(claim.held for claim in record.claims)
    verdict = (
        "all checks passed" if record.passed else f"{passed} of {len(record.claims)} checks passed"
    )
    return [
        f"{record.name} · pair {record.number} · seed {record.seed}",
        "",
        f"  {record.dont}",
        f"  {record.do}",
        "",
        *(
            f"  {VARIANT_LABELS[step.way]:<5} {step.at_us / SECOND:7.2f} s  {step.text}"
            for step in record.steps
        ),
        "",
        *_format_experiment_metrics(record),
        *cited,
        "",
        *(line for claim in record.claims for line in _format_assertion(claim)),
        "",
        f"  {verdict}",
    ]


def _format_experiment_metrics(record: ExperimentRecord) -> list[str]:
    """Format the metrics of an experiment that compares a wrong design with a right one. Metrics
    that exist for both designs come first, and are drawn as pairs of bars.
    """
    right = {figure.name: figure for figure in record.right}
    lines: list[str] = []
    shared: set[str] = set()
    for figure in record.wrong:
        other = right.get(figure.name)
        if other is not None:
            shared.add(figure.name)
            maximum = max(figure.value, other.value)
            lines += [
                f"  {figure.name}",
                _format_metric_bar("wrong", figure, maximum),
                _format_metric_bar("right", other, maximum),
            ]
    for variant, figures in (("wrong", record.wrong), ("right", record.right)):
        lines += [
            f"  {VARIANT_LABELS[variant]:<5}  {figure.name}: {number(figure.value)} {figure.unit}".rstrip()
            for figure in figures
            if figure.name not in shared
        ]
    return lines


def _format_metric_bar(design_label: str, metric: Metric, maximum: float) -> str:
    cells = round(BAR * metric.value / maximum) if maximum > 0 else 0
    if metric.value > 0:
        cells = max(1, cells)
    return f"    {VARIANT_LABELS[design_label]:<5}  {'█' * cells:<{BAR}}  {number(metric.value)} {metric.unit}".rstrip()


def _format_assertion(result: AssertionResult) -> list[str]:
    sign = "✓" if result.held else "✗ FAILED:"
    bound = f"{BOUNDS[result.relation]} {number(result.bound)}"
    measured = f"{number(result.measured)} {result.unit}".rstrip()
    return [
        f"  {sign} {result.text}",
        f"      {measured} ({bound}; {result.of:,} {result.of_what})",
    ]


def experiments_json(records: list[ExperimentRecord]) -> dict[str, Any]:
    rows = [{**msgspec.to_builtins(record), "fine": record.passed} for record in records]
    return {"fine": all(record.passed for record in records), "pairs": rows}
