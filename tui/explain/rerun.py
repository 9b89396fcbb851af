"""Plans the replay of the user's history on the three designs, and words its table.

The live cluster outranks its own replay. If the two disagree about a write, the cell has the live
result, and the table is called one sample.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from cluster.config import SECOND, ArchitectureName, TimeUs
from cluster.experiments.compare.rerun import COMPARED_DESIGNS, Fate, WriteOutcome
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted
from cluster.util.printable import printable_text, truncate_label
from cluster.values.action_history import (
    ACTIONS_MAX,
    RECOVERY_US,
    ActionHistory,
    Omission,
    SentRequest,
)
from cluster.values.fault_actions import FaultAction
from cluster.values.faults import FAULTS
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NOBODY, NodeId
from tui.compare_state import RerunState
from tui.draw.frame import ColourRole, StyledSpan
from tui.explain.cart_texts import FATE_ROLES

NODE_COUNTS: Final = range(3, 10)
_REPORT_DELAY_US: Final = 2 * SECOND
"""Time within which the view shows that a fault has ended."""
_NO_HISTORY: Final = "M works only on the Python nodes of the demo, sim and the talk."
_OMISSIONS: Final[dict[Omission, str]] = {
    "schedule": "M can't repeat the random faults of --faults.",
    "crash": "M can't repeat this run, because a node exited without your command.",
    "steps": "M can't repeat step mode, because other designs send other messages.",
    "too-long": f"M repeats at most {ACTIONS_MAX} actions. End all faults to start a new list.",
}
_LABEL_CHARS: Final = 12
Result = Literal[Fate, "saved"]
"""A write of the live cluster is only `saved` while it might still be lost."""


def rerun_refusal(history: ActionHistory | None, view: ClusterView, now: TimeUs) -> str:
    """Return the reason why the history can't be replayed, or an empty string."""
    if history is None:
        return _NO_HISTORY
    if history.cluster.nodes not in NODE_COUNTS:
        return f"M needs a cluster of {NODE_COUNTS[0]} to {NODE_COUNTS[-1]} nodes."
    if history.omission is not None:
        return _OMISSIONS[history.omission]
    if _has_foreign_fault(history, view, now):
        return "M can't repeat this run, because another program has injected a fault."
    if reason := _unsupported_action(history):
        return reason
    if not history.faults:
        return "Inject a fault first. M then repeats it and your writes with a master."
    if not history.writes:
        return "Write a key first. M then repeats it and your faults with a master."
    return ""


def _unsupported_action(history: ActionHistory) -> str:
    writes = [sent.request for _, sent in history.writes]
    if any(write.verb == "remove" for write in writes):
        return "M can't judge a remove, because a set doesn't show which one took effect."
    keys = {write.key for write in (*history.earlier_writes, *writes)}
    for fault in history.faults:
        if fault.order in ("drain", "undrain"):
            return "M can't repeat a drain, because designs with a master have none."
        if fault.key and fault.key not in keys:
            return "M can't corrupt that key, because another client wrote it."
    return ""


def _has_foreign_fault(history: ActionHistory, view: ClusterView, now: TimeUs) -> bool:
    if any(fault.row.affects_network for fault in history.active):
        return False
    changed_at = max((at for at, _ in history.actions), default=0)
    is_reported = any(
        FAULTS[each.kind].affects_network for each in view.incident_log.cluster.faults
    )
    return is_reported and now - changed_at > _REPORT_DELAY_US


def plan_rerun(history: ActionHistory, view: ClusterView, now: TimeUs) -> RerunState:
    """Return a table without results. The first victim is the first master. The other master is that
    of the live cluster, or else a node without a fault.
    """
    names = history.cluster.names
    victims = _victims(history)
    live_master = _master_before_faults(history, view)
    spared = (name for name in names if name not in victims)
    candidates = dict.fromkeys((*victims[:1], live_master, *spared, *names))
    first, second, *_ = (name for name in candidates if name in names)
    is_settled = 0 < history.calm_since <= now - RECOVERY_US
    live_fates = tuple(_live_fates(history, view, is_settled=is_settled))
    return RerunState(history, now, (first, second), live_master, live_fates)


def _victims(history: ActionHistory) -> list[NodeId]:
    names = history.cluster.names
    return [name for fault in history.faults for name in fault.nodes if name in names]


def _master_with_reason(state: RerunState, master: NodeId) -> str:
    """Return a node's name, and why `plan_rerun` has chosen it as a master."""
    victims = _victims(state.history)
    if master in victims[:1]:
        return f"{master}, your first victim"
    if master == state.live_master:
        return f"{master}, as in the live cluster"
    return f"{master}, another victim" if master in victims else f"{master}, a node that you spared"


def _master_before_faults(history: ActionHistory, view: ClusterView) -> NodeId:
    at = next(at for at, action in history.actions if isinstance(action, FaultAction))
    earlier = [span.node for span in view.masters.terms if span.began <= at]
    return earlier[-1] if earlier else NOBODY


def _live_fates(
    history: ActionHistory, view: ClusterView, *, is_settled: bool
) -> Iterator[Fate | None]:
    """Yield the fate of each put that the audit of the live disks has established."""
    starts = [at for at, _ in history.writes]
    for (at, sent), end in zip(history.writes, (*starts[1:], view.at + 1), strict=True):
        audited = (each for each in view.clients.own_writes if each.key == sent.request.key)
        write = next((each for each in audited if at <= each.began < end), None)
        if write is None or sent.request.verb != "put":
            yield None
        elif write.fate == "lost":
            yield "lost"
        else:
            yield "kept" if is_settled and write.fate != "missing" else None


class Cell(NamedTuple):
    result: Result
    reason: str
    role: ColourRole
    is_live: bool = False


def row_of(state: RerunState, design: ArchitectureName, master: NodeId) -> list[Cell] | None:
    """Return one cell for each write, or None if the design's simulation hasn't finished."""
    outcome = state.outcomes.get(state.run_id(design, master))
    if outcome is None:
        return None
    writes = [sent for _, sent in state.history.writes]
    is_live = design == state.history.cluster.architecture and (
        design == "masterless" or master == state.live_master
    )
    cells = []
    for sent, replayed, live_fate in zip(writes, outcome.writes, state.live_fates, strict=True):
        differs = sent.answer != replayed.answer or live_fate not in (None, replayed.fate)
        if is_live and differs:
            cells.append(_live_cell(live_fate or sent.answer, replayed))
        else:
            cells.append(_replayed_cell(sent, replayed, writes))
    return cells


def _live_cell(result: Result, replayed: WriteOutcome) -> Cell:
    role = "warn" if result == "saved" else FATE_ROLES[result]
    return Cell(result, f"live; {replayed.fate} in the replay", role, is_live=True)


def _replayed_cell(sent: SentRequest, outcome: WriteOutcome, writes: list[SentRequest]) -> Cell:
    cell = Cell(outcome.fate, "“saved”", FATE_ROLES[outcome.fate])
    if outcome.answer == "refused":
        return cell._replace(reason="not written")
    if outcome.answer == "unknown":
        effect = "but applied" if outcome.is_applied else "not applied"
        return cell._replace(reason=f"no answer, {effect}")
    if not outcome.is_applied:
        loss = "the value is back" if sent.request.verb == "delete" else "gone"
        return cell._replace(reason=f"“saved”, but {loss}")
    if outcome.replaced_by is not None:
        return cell._replace(reason=f"until {write_label(writes[outcome.replaced_by].request)}")
    if outcome.is_duplicated:
        return cell._replace(reason="but counted twice", role="warn")
    if not outcome.is_readable:
        return cell._replace(reason="on disk, but unreadable", role="warn")
    return cell


def write_label(request: KeyRequest, *, names_key: bool = False) -> str:
    """Return a write in a few characters, such as "jam", "cart = jam" or "delete"."""
    key, value = (
        truncate_label(printable_text(text), _LABEL_CHARS) for text in (request.key, request.value)
    )
    if names_key:
        return request.row.arrow.format(key=key, value=value)
    return request.row.arrow.format(key="", value=value).strip().removeprefix("= ") or '""'


def action_texts(history: ActionHistory) -> list[str]:
    """Return each fault and each write in words, and how the replay ends."""
    texts = []
    for _, action in history.actions:
        if isinstance(action, FaultAction):
            texts.append(action.text)
        elif action.request.is_write:
            verb = "write " if action.request.verb in ("put", "lww") else ""
            texts.append(verb + write_label(action.request))
    return [*texts, "then every fault ends"] if history.active else texts


def shown_writes(state: RerunState, preferred: int, most: int) -> list[int]:
    """Return the indexes of the columns. The latest writes that some design didn't keep come first,
    and further writes fill up to `preferred` columns.
    """
    rows = [row for row in _rows(state, state.masters[0]) if row is not None]
    indexes = range(len(state.history.writes))
    harmed = [index for index in indexes if any(row[index].result != "kept" for row in rows)]
    ranked = [index for index in indexes if index not in harmed] + harmed
    return sorted(ranked[-min(most, max(preferred, len(harmed))) :])


def _rows(state: RerunState, master: NodeId) -> list[list[Cell] | None]:
    return [row_of(state, design, master) for design in COMPARED_DESIGNS]


def _results(row: list[Cell] | None) -> tuple[Result, ...]:
    return tuple(cell.result for cell in row or ())


def table_notes(state: RerunState, shown: list[int]) -> list[StyledSpan]:
    """Return the sentences below the table, most important first."""
    rows = _rows(state, state.masters[0])
    master, other_master = (_master_with_reason(state, name) for name in state.masters)
    writes = state.history.writes
    notes: list[StyledSpan] = []
    if is_one_sample(state):
        notes.append(
            ("This table is one sample: the replay differed from the live cluster.", "warn")
        )
    if None not in rows and len(set(map(_results, rows))) == 1:
        notes.append(("The designs don't differ for these actions.", "title"))
    notes.append((f"The master is {master}.", "muted"))
    if None not in rows and None not in (others := _rows(state, state.masters[1])):
        pairs = zip(COMPARED_DESIGNS, rows, others, strict=True)
        changed = [design for design, row, other in pairs if _results(row) != _results(other)]
        if changed:
            text = f"With master {other_master}, the result of {' and '.join(changed)} changes."
            notes.append((text, "title"))
        else:
            notes.append((f"With master {other_master}, the result is the same.", "muted"))
    details = []
    if hidden := [index for index in range(len(writes)) if index not in shown]:
        are_kept = all(row and row[index].result == "kept" for row in rows for index in hidden)
        fate = ", which every design kept" if are_kept else ""
        details.append(f"The table omits {counted(len(hidden), 'write')}{fate}.")
    if any(sent.request.w or sent.request.r for _, sent in writes):
        details.append("Only masterless uses your quorums.")
    return [*notes, (" ".join(details), "muted")] if details else notes


def is_one_sample(state: RerunState) -> bool:
    rows = (row or () for master in state.masters for row in _rows(state, master))
    return any(cell.is_live for row in rows for cell in row)
