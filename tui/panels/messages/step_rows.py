"""Gives the steps of a picture their rows. An empty `DiagramRow` is a blank row."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.observe.view.node_labels import with_labels
from tui.explain.write_steps import (
    DiagramRow,
    Remark,
    has_client,
    is_counted_copy,
    most_important,
    shorter_forms,
)
from tui.panels.cards.columns import ColumnLayout
from tui.panels.messages.step_labels import (
    is_hint_arrow,
    remark_label,
    spans_of,
    with_remark_on_arrow,
)

BLANK: Final = DiagramRow()
_TALL_FROM: Final = 18
"""Rows from which the steps are three rows apart, instead of at most two."""
OPERATION_ROWS: Final = 10
"""Rows of a forwarded write in full detail."""


def condensed(
    layout: ColumnLayout, steps: tuple[DiagramRow, ...], rows: int
) -> tuple[DiagramRow, ...]:
    """Return the most detailed form of the steps that has at most `rows` rows, or else the shortest."""
    drawn: tuple[DiagramRow, ...] = ()
    for form in shorter_forms(steps):
        drawn = with_own_rows(layout, form)
        if len(drawn) <= rows:
            break
    return drawn


def fitted(
    layout: ColumnLayout, steps: tuple[DiagramRow, ...], rows: int
) -> tuple[DiagramRow, ...]:
    """Return at most `rows` rows, without blank ones."""
    return most_important(condensed(layout, steps, rows), rows)


def most_detailed(
    layout: ColumnLayout,
    steps: tuple[DiagramRow, ...],
    brief_steps: tuple[DiagramRow, ...],
    rows: int,
) -> tuple[DiagramRow, ...]:
    """Return all steps of a stage if they fit, and otherwise its example with those that fit too."""
    for form in _shrinking_forms(steps, brief_steps):
        if len(with_own_rows(layout, form)) <= rows:
            return form
    return brief_steps


def _shrinking_forms(
    steps: tuple[DiagramRow, ...], example: tuple[DiagramRow, ...]
) -> Iterator[tuple[DiagramRow, ...]]:
    yield _one_arrow_per_row(steps)
    yield steps
    if all(step in steps for step in example):
        further = [step for step in steps if step not in example]
        for count in reversed(range(len(further))):
            yield tuple(step for step in steps if step not in further[count:])


def _one_arrow_per_row(steps: tuple[DiagramRow, ...]) -> tuple[DiagramRow, ...]:
    """Give each of a node's messages its own row. In one row, they can be misread as a relay."""
    rows: list[DiagramRow] = []
    for step in steps:
        if len({link.source for link in step.links}) == 1 < len(step.links):
            rows += [step._replace(links=(link,)) for link in step.links]
        else:
            rows.append(step)
    return tuple(rows)


def spread(steps: Sequence[DiagramRow], rows: int) -> tuple[DiagramRow, ...]:
    """Put blank rows above and between the steps, if there is room for them."""
    if not steps:
        return ()
    spacing = max(1, min(2 + (rows >= _TALL_FROM), (rows + 1) // len(steps)))
    spaced = [row for step in steps for row in (*[BLANK] * (spacing - 1), step)][spacing - 1 :]
    return (BLANK, *spaced) if len(spaced) < rows else tuple(spaced)


def _with_column_labels(layout: ColumnLayout, step: DiagramRow) -> DiagramRow:
    """Return a step that names the nodes as their columns do. A client's arrow names a key instead."""
    columns = {each.nodes[0]: each for each in layout.columns if not each.counts_others}
    if has_client([step]) or all(name == each.short_label for name, each in columns.items()):
        return step
    labels: dict[str, str] = {name: each.label for name, each in columns.items()}
    short_labels: dict[str, str] = {name: each.short_label for name, each in columns.items()}

    def shorten(texts: tuple[str, ...]) -> tuple[str, ...]:
        variants: list[str] = []
        for text in texts:
            variants += [with_labels(text, labels), with_labels(text, short_labels)]
        return tuple(dict.fromkeys(variants))

    return step._replace(
        labels=shorten(step.labels),
        note=shorten(step.note),
        remark=step.remark and step.remark._replace(labels=shorten(step.remark.labels)),
        marks=tuple(mark._replace(labels=shorten(mark.labels)) for mark in step.marks),
    )


def with_own_rows(layout: ColumnLayout, steps: Sequence[DiagramRow]) -> tuple[DiagramRow, ...]:
    """Return the rows that the columns can show. The values that arrows changed become one row of
    badges below those arrows.
    """
    rows: list[DiagramRow] = []
    changes: dict[str, Remark] = {}
    for step in steps:
        change = step.remark if step.remark is not None and _is_change(step.remark) else None
        is_repeated = change is not None and change.node in changes
        if is_repeated or (changes and change is None and not _carries_value(step)):
            if step.marks and all(map(_is_change, step.marks)):
                step = step._replace(marks=(*changes.values(), *step.marks))
            else:
                rows.append(DiagramRow(marks=tuple(changes.values())))
            changes = {}
        if change is not None:
            changes[change.node] = change._replace(is_decision=True)
            step = step._replace(remark=None)
        rows += _rows_of(layout, _with_column_labels(layout, step))
    return (*rows, DiagramRow(marks=tuple(changes.values()))) if changes else tuple(rows)


def _is_change(remark: Remark) -> bool:
    """Return whether a remark says what an arrow changed at its receiver."""
    return remark.meaning is not None and remark.meaning.kind in ("value changed", "followed copy")


def _carries_value(step: DiagramRow) -> bool:
    return bool(step.links) and step.meaning is not None and bool(step.meaning.values)


def _rows_of(layout: ColumnLayout, step: DiagramRow) -> Iterator[DiagramRow]:
    """Yield a step's row, and a further row for a remark that has no place beside the arrow."""
    if step.links and is_counted_copy(step) and not spans_of(layout, step):
        # Both ends are in the column of the remaining nodes, so there is no arrow.
        copy = Remark(step.links[0].source, step.labels, step.role, meaning=step.meaning)
        yield DiagramRow(marks=(copy,))
    if step.remark is None or remark_label(layout, step) is not None:
        if step.marks or step.note or spans_of(layout, step):
            yield step
        return
    mark = DiagramRow(marks=(step.remark,))
    if not spans_of(layout, step):
        yield mark._replace(margin=step.margin)
    elif is_hint_arrow(step) and (merged := with_remark_on_arrow(layout, step, step.remark)):
        yield merged
    elif step.remark.is_decision and step.is_reply:  # The reply reports the decision.
        yield from (mark, step._replace(remark=None))
    else:
        yield from (step._replace(remark=None), mark)
