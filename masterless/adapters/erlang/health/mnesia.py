"""Diagnoses Mnesia: which reads and writes fail or hang, and how to recover without losing data.

If a node doesn't load its tables from the side that is kept after a split, an operator must call
`mnesia:set_master_nodes/1` on it before starting Mnesia. A node that has no schema on disk also
needs `mnesia:change_config(extra_db_nodes, NODES)` after the start.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence, Set
from itertools import combinations
from typing import Final, NamedTuple

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.findings import CandidateFinding, connected_components
from cluster.util.grammar import join_spaced, joined, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.commands import ShellSyntax, shell_language_of
from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.readers.stopped_applications import MNESIA, TOOLS
from masterless.adapters.erlang.replies import (
    MnesiaLock,
    MnesiaTable,
    NodeStates,
    UnreachableNodes,
    format_term,
)

_EXPORT_FIRST: Final = "export each side's data, because rejoining keeps only one side's writes"
_START_AGAIN: Final = "start Mnesia again where you stopped it"
NAMED_TABLES_MAX: Final = 3
LOCKED_US: Final = 2_500_000
"""Microseconds that a transaction can block others before it is reported."""
_AdviceVariants = tuple[Sequence[str], str, str]


class _Diagnosis(NamedTuple):
    """The cause of a Mnesia problem and the recommended action. Both depend on which nodes store
    the affected tables.
    """

    subcode: str
    cause: str = ""
    steps: Sequence[str] = ()
    short_step: str = ""
    first_step: str = ""


# --- hung nodes that are still connected -----------------------------------------------------------


def find_hanging_operations(states: NodeStates, stuck: frozenset[NodeId]) -> Iterator[Finding]:
    """Yield a finding if Mnesia operations hang because a node with table replicas is stuck.

    A write waits for every node that has a replica. A node without a replica reads from a node that
    has one.
    """
    running = _filter_mnesia_nodes(states)
    hung = stuck.intersection(n for s in running.values() for n in s.mnesia_nodes)
    if not hung:
        return
    tables = _all_tables(running)
    writes = {name for name, table in tables.items() if table.copies & hung}
    reads = {name for s in running.values() for name, source in s.reads.items() if source in hung}
    if tables and not writes:
        return
    table_suffix = "" if len(writes) == len(tables) else f" to {_format_tables(writes)}"
    if not reads:
        impact = f"Mnesia writes{table_suffix} hang"
    elif reads == writes:
        impact = f"Mnesia reads and writes{table_suffix} hang"
    else:
        impact = f"Mnesia writes{table_suffix} and reads of {_format_tables(reads)} hang"
    paused = f"{with_verb(sorted(hung), 'is', 'are')} {silence_causes()}"
    pronoun = _it_or_them(hung)
    memory_only = {
        name for name in writes if _would_lose_table(tables[name], hung, tables[name].copies)
    }
    if memory_only:
        cause = f"{paused}; resume {pronoun} with SIGCONT"
        steps = [f"terminating {pronoun} would lose {_format_tables(memory_only)}"]
    else:
        cause = paused
        steps = [f"resume {pronoun} with SIGCONT", f"alternatively, terminate {pronoun}"]
    yield Finding(
        "queries-refused" if reads else "writes-refused",
        impact,
        cause,
        tuple(sorted(hung)),
        short_cause=paused if memory_only else "",
        subcode="waits-for-only-copy" if memory_only else "waits-for-stuck-node",
    ).with_steps(steps)


def find_blocking_locks(states: NodeStates, hung: frozenset[NodeId]) -> Iterator[CandidateFinding]:
    """Yield a candidate finding for each transaction whose locks block other transactions.

    A transaction keeps its locks until it ends, and waiting for a lock has no timeout.
    """
    if any(find_hanging_operations(states, hung)):
        # The stuck node is the root cause, because transactions that wait for it keep their locks.
        return
    locks_by_holder: dict[tuple[NodeId, str, int], list[MnesiaLock]] = {}
    for state in states.values():
        if (lock := state.lock) is not None:
            locks_by_holder.setdefault((lock.node, lock.holder, lock.number), []).append(lock)
    for (node, holder, number), locks in sorted(locks_by_holder.items()):
        waiting = sum(lock.waiting for lock in locks)
        impact = f"Transactions on {_format_tables({lock.table for lock in locks})} hang"
        wait = "is waiting" if waiting == 1 else "are waiting"
        cause = f"{waiting:,} {wait} for a lock held by {holder} on {node}"
        steps = ["inspect that process", "alternatively, kill it to abort its transaction"]
        finding = Finding(
            "queries-refused", impact, cause, (node,), subcode="lock-held"
        ).with_steps(steps)
        yield CandidateFinding(finding, LOCKED_US, object_id=number)


# --- partitioned databases -------------------------------------------------------------------------


def find_mnesia_partitions(states: NodeStates) -> Iterator[Finding]:
    """Report a Mnesia split brain, in which groups of nodes accept writes independently of each
    other. Each affected schema gets one finding.
    """
    running = _filter_mnesia_nodes(states)
    if len({state.mnesia_nodes for state in running.values()}) < 2:
        return
    for schema in connected_components(
        running, lambda x, y: y in running[x].schema or x in running[y].schema
    ):
        sides = connected_components(
            schema, lambda x, y: y in running[x].mnesia_nodes or x in running[y].mnesia_nodes
        )
        if len(sides) < 2:
            continue
        linked = all(
            any(y in running[x].connected for x in first_side for y in second_side)
            for first_side, second_side in combinations(sides, 2)
        )
        side_list = " | ".join(map(join_spaced, sides))
        rejoin = _diagnose_partition(running, sides)
        first, *rest = rejoin.steps
        condition = "" if linked else "once the sides are connected, "
        impact = f"Mnesia is split into {side_list}, and each side has its own data"
        yield Finding(
            "data-diverges",
            impact,
            nodes=tuple(name for side in sides for name in side),
            short_step=_EXPORT_FIRST,
            subcode=rejoin.subcode if linked else f"{rejoin.subcode}-disconnected",
        ).with_steps([_EXPORT_FIRST, f"{condition}{first}", *rest])


def check_unjoined_schemas(states: NodeStates) -> Iterator[Finding]:
    """Yield a notice for connected nodes of one application whose Mnesia schemas never joined.

    The schemas must have a table name in common, or one of them must be empty. Even then, they can
    be local on purpose, so the finding is not an alarm.

    To join b to a, export the tables of b, and stop its Mnesia. On b, then call
    `mnesia:delete_schema([node()])`, which deletes its tables, start Mnesia, and call
    `mnesia:change_config(extra_db_nodes, [a])`.
    """
    running = {n: s for n, s in _filter_mnesia_nodes(states).items() if not s.applications.starting}
    nodes: set[NodeId] = set()
    tables: set[str] = set()
    for (first, a), (second, b) in combinations(running.items(), 2):
        is_peer = second in a.connected and a.applications.runs ^ b.applications.runs <= TOOLS
        expected = {*a.tables} & {*b.tables} if a.tables and b.tables else {*a.tables, *b.tables}
        if is_peer and expected and a.schema.isdisjoint(b.schema):
            nodes |= {first, second}
            tables |= expected
    if nodes:
        yield Finding(
            "not-connected",
            f"Mnesia does not replicate {_format_tables(tables)} between {joined(sorted(nodes))}",
            "their schemas are separate, which is correct only for local data",
            tuple(sorted(nodes)),
            alarm=False,
            short="Mnesia's schemas are separate",
            subcode="mnesia-never-joined",
        )


def _diagnose_partition(running: NodeStates, sides: list[list[NodeId]]) -> _Diagnosis:
    """Return advice on how to reunite a split Mnesia cluster. The advice preserves any table
    that exists on only one side of the partition.
    """
    tables = _all_tables(running)
    up = frozenset(name for state in running.values() for name in state.mnesia_nodes)
    memory_only: list[set[str]] = []
    for side in sides:
        side_nodes = frozenset(name for node in side for name in running[node].mnesia_nodes)
        memory_only.append(
            {name for name, table in tables.items() if _would_lose_table(table, side_nodes, up)}
        )
    lost = set[str]().union(*memory_only)
    if not lost:
        stop = "stop Mnesia on all nodes except those on the side to keep"
        return _Diagnosis("mnesia-split", "", [stop, _START_AGAIN])
    if all(memory_only):
        dumps = [
            f"run {dump}"
            for side, names in zip(sides, memory_only, strict=True)
            for dump in _table_dump_commands(running, side, {name: tables[name] for name in names})
        ]
        steps = [*dumps, "stop Mnesia on all sides but one", _START_AGAIN]
        return _Diagnosis("mnesia-split-needs-dump", "", steps)
    stop = f"stop Mnesia on all sides that lack {_format_tables(lost)}"
    return _Diagnosis("mnesia-split-only-copy", "", [stop, _START_AGAIN])


def _table_dump_commands(
    running: NodeStates, nodes: list[NodeId], tables: dict[str, MnesiaTable]
) -> Iterator[str]:
    """Yield instructions for saving in-memory tables to disk.

    Each instruction names a `dump_tables` call and the node to run it on.
    """
    names_by_node: dict[NodeId, list[str]] = {}
    for name, table in sorted(tables.items()):
        names_by_node.setdefault(min(table.copies.intersection(nodes) or nodes), []).append(name)
    for node, names in names_by_node.items():
        shell = shell_language_of(running[node])
        yield f"{shell.format_call('mnesia', 'dump_tables', shell.format_atom_list(names))} on {node}"


def _would_lose_table(
    table: MnesiaTable, stopped: frozenset[NodeId], live: frozenset[NodeId]
) -> bool:
    """Return whether stopping `stopped` would lose the table's data.

    This is the case if those nodes keep the table only in memory, and no other node in `live` has a
    replica.
    """
    copies = table.copies & live
    return bool(copies) and copies <= stopped and copies <= table.memory


# --- unavailable tables ----------------------------------------------------------------------------


def find_unavailable_tables(states: NodeStates, stuck: frozenset[NodeId]) -> Iterator[Finding]:
    """Report Mnesia tables that a node can neither read nor write. The usual cause is that the
    newest replica is on an unavailable node.
    """
    running = _filter_mnesia_nodes(states)
    tables = _all_tables(running)
    refused_by_node = {name: state.refused for name, state in running.items() if state.refused}
    tables_by_holders: dict[tuple[NodeId, ...], set[str]] = {}
    for name in frozenset[str]().union(*refused_by_node.values()) & {*tables}:
        copies = tables[name].copies & {*running}
        if holders := tuple(
            sorted(node for node in copies if name not in refused_by_node.get(node, ()))
        ):
            tables_by_holders.setdefault(holders, set()).add(name)
    for holders, names in sorted(tables_by_holders.items()):
        where = sorted(node for node, refused in refused_by_node.items() if refused & names)
        impact = f"Reads and writes of {_format_tables(names)} fail on {joined(where)}"
        cause = f"only {with_verb(holders, 'has', 'have')} {_it_or_them(names)}"
        yield Finding("queries-refused", impact, cause, tuple(where), subcode="table-on-other-side")
        refused_by_node = {node: refused - names for node, refused in refused_by_node.items()}
    for missing, names in _tables_by_missing_nodes(running, refused_by_node).items():
        observers = sorted(node for node, refused in refused_by_node.items() if refused & names)
        yield _unavailable_tables_finding(states, names, observers, list(missing), stuck)


def _tables_by_missing_nodes(
    running: NodeStates, failing: Mapping[NodeId, Set[str]]
) -> dict[tuple[NodeId, ...], set[str]]:
    """Group the tables that fail on some node by the absent nodes that have their copies."""
    tables, missing = _all_tables(running), _missing_replica_nodes(running)
    groups: dict[tuple[NodeId, ...], set[str]] = {}
    for name in sorted(set[str]().union(*failing.values())):
        holders = (node for node in missing if name not in tables or node in tables[name].copies)
        groups.setdefault(tuple(holders), set()).add(name)
    return groups


def _unavailable_tables_finding(
    states: NodeStates,
    names: set[str],
    observers: list[NodeId],
    missing: list[NodeId],
    stuck: frozenset[NodeId],
) -> Finding:
    """Describe tables that fail on `observers`, and whose copies are on the `missing` nodes.

    After a restart, Mnesia loads a table only when a node with its latest data is available. Until
    then, operations on the table fail with `no_exists`.
    """
    running = _filter_mnesia_nodes(states)
    tables = _all_tables(running)
    where = "" if len(observers) == len(running) else f" on {joined(observers)}"
    impact = f"Reads and writes of {_format_tables(names)} fail{where}"
    hung = [name for name in missing if name in stuck]
    if missing:
        stopped = [name for name in missing if name in states and name not in hung]
        memory_only = {
            name
            for name in names & {*tables}
            if tables[name].copies <= tables[name].memory & {*missing}
        }
        shell = shell_language_of(states[stopped[0]] if stopped else None)
        diagnosis = _diagnose_unavailable_tables(
            missing, hung, stopped, len(names), memory_only, shell
        )
    else:
        diagnosis = _Diagnosis("tables-loading", "Mnesia has not loaded a copy yet")
    start = () if hung else tuple(missing)
    return Finding(
        "queries-refused",
        impact,
        diagnosis.cause,
        tuple(missing or observers),
        must_start=start,
        short_step=diagnosis.short_step,
        first_step=diagnosis.first_step,
        subcode=diagnosis.subcode,
    ).with_steps(diagnosis.steps)


def _diagnose_unavailable_tables(
    unavailable: list[NodeId],
    hung: list[NodeId],
    stopped: list[NodeId],
    table_count: int,
    memory_only: set[str],
    shell: ShellSyntax,
) -> _Diagnosis:
    """Return advice on how to bring back the nodes that have the newest replicas of unavailable
    tables.

    `unavailable` lists all those nodes. `hung` lists the ones that are unresponsive, and `stopped` the
    ones that run without Mnesia. `memory_only` contains the tables that existed only in the memory
    of these nodes.
    """
    copies = "its newest copy" if table_count == 1 else "their newest copies"
    if memory_only and hung:
        cause = f"{with_verb(hung, 'is', 'are')} hung with the only copy of {_format_tables(memory_only)}"
        step = f"resume {_it_or_them(hung)} with SIGCONT, and do not terminate {_it_or_them(hung)}"
        return _Diagnosis("only-copy-stuck", cause, [step])
    if memory_only:
        cause = f"{_format_tables(memory_only)} {'was' if len(memory_only) == 1 else 'were'} only in memory there"
        start = f"start {'Mnesia on ' if unavailable == stopped else ''}{joined(unavailable)}"
        return _Diagnosis(
            "only-copy-lost", cause, [start, f"repopulate {_format_tables(memory_only)}"]
        )
    if unavailable == stopped:
        have = "has" if len(stopped) == 1 else "have"
        start = f"start Mnesia on {joined(stopped)} ({shell.format_call('mnesia', 'start')})"
        return _Diagnosis("newest-copy-stopped", "", [f"{start}, which {have} {copies}"], start)
    gone = [name for name in unavailable if name not in hung and name not in stopped]
    if len(unavailable) == 1 and gone:
        return _Diagnosis("newest-copy-down", f"{unavailable[0]} has {copies}", ["start it"])
    if unavailable == gone:
        cause = "their newest copies are on nodes that are down"
        return _Diagnosis("newest-copy-down", cause, [f"start {joined(unavailable)}"])
    subcode = "newest-copy-stuck" if hung else "newest-copy-down-or-stopped"
    return _Diagnosis(subcode, "", *_replica_recovery_advice(gone, hung, stopped))


def _replica_recovery_advice(
    down: list[NodeId], hung: list[NodeId], stopped: list[NodeId]
) -> _AdviceVariants:
    """Return advice on how to bring table replicas back online, as the fields `steps`,
    `short_step` and `first_step`.
    """
    steps = [f"start {joined(down)}"] if down else []
    steps += [f"start Mnesia on {joined(stopped)}"] if stopped else []
    if not hung:
        return steps, steps[0] if len(steps) > 1 else "", ""
    hang = "it is hung" if len(hung) == 1 else "they are hung"
    restart = f"kill and restart {joined(hung)}"
    short = ", ".join([*steps, restart])
    steps.append(f"kill {joined(hung)}, because {hang}; SIGCONT would split Mnesia")
    steps.append(f"start {joined(hung)} again")
    return steps, short, f"{short}, because {hang}"


def find_tables_without_majority(states: NodeStates, stuck: frozenset[NodeId]) -> Iterator[Finding]:
    """Report Mnesia tables that reject writes because too few replicas are running. This affects
    only tables that require a majority.
    """
    running = _filter_mnesia_nodes(states)
    tables_by_node: dict[NodeId, set[str]] = {}
    for node, state in running.items():
        for name, table in state.tables.items():
            reachable = len(table.copies & state.mnesia_nodes)
            if table.majority and 2 * reachable <= len(table.copies) and name not in state.refused:
                tables_by_node.setdefault(node, set()).add(name)
    for missing, names in _tables_by_missing_nodes(running, tables_by_node).items():
        observers = sorted(node for node, failing in tables_by_node.items() if failing & names)
        where = "" if len(observers) == len(running) else f" on {joined(observers)}"
        hung = [name for name in missing if name in stuck]
        stopped = [name for name in missing if name in states and name not in hung]
        gone = [name for name in missing if name not in hung and name not in stopped]
        steps, short_step, first_step = _replica_recovery_advice(gone, hung, stopped)
        yield Finding(
            "writes-refused",
            f"Writes to {_format_tables(names)} fail{where}",
            f"too few of {'its' if len(names) == 1 else 'their'} copies are reachable",
            missing or tuple(observers),
            must_start=() if hung else missing,
            short_step=short_step,
            first_step=first_step,
            subcode="no-table-majority",
        ).with_steps(steps)


def _filter_mnesia_nodes(states: NodeStates) -> NodeStates:
    return {name: state for name, state in states.items() if state.mnesia_nodes}


def _all_tables(running: NodeStates) -> dict[str, MnesiaTable]:
    """Return all tables by name. Every node in a schema knows all of the schema's tables."""
    return {name: table for state in running.values() for name, table in state.tables.items()}


def _format_tables(tables: Set[str]) -> str:
    """Format table names as a list, or as a count if there are many."""
    if len(tables) > NAMED_TABLES_MAX:
        return f"{len(tables)} tables"
    *most, last = (format_term(Atom(name)) for name in sorted(tables))
    return f"{', '.join(most)} and {last}" if most else last


def _it_or_them(names: Collection[str]) -> str:
    return "it" if len(names) == 1 else "them"


def _missing_replica_nodes(states: NodeStates) -> list[NodeId]:
    """Return the nodes in Mnesia's schema on which Mnesia is not running."""
    schema = {name for state in states.values() if state.mnesia_nodes for name in state.schema}
    return sorted(schema.difference(n for state in states.values() for n in state.mnesia_nodes))


def find_missing_replicas(states: NodeStates, unreachable: UnreachableNodes) -> Iterator[Finding]:
    """Yield findings for nodes that have table replicas but no longer run Mnesia. Stuck and dead
    nodes come first.
    """
    refused = (
        *find_unavailable_tables(states, unreachable.hung),
        *find_tables_without_majority(states, unreachable.hung),
    )
    missing = {*_missing_replica_nodes(states)}.difference(*(finding.nodes for finding in refused))
    still = f"{joined(sorted(states))} still {'responds' if len(states) == 1 else 'respond'}"
    if silent := sorted(missing & unreachable.hung):
        impact = f"{with_verb(silent, 'is', 'are')} {silence_causes()}; {still}"
        pronoun = _it_or_them(silent)
        yield Finding(
            "copies-missing",
            impact,
            nodes=tuple(silent),
            short_step=f"kill and restart {pronoun}",
            subcode="copy-holder-stuck",
        ).with_steps(
            [f"kill {pronoun}, because SIGCONT would split Mnesia", f"start {pronoun} again"]
        )
    if gone := sorted(missing & unreachable.down_members - unreachable.hung):
        possessive = "its" if len(gone) == 1 else "their"
        impact = f"{with_verb(gone, 'is', 'are')} dead; {still}"
        start = f"start {_it_or_them(gone)}"
        yield Finding(
            "copies-missing",
            impact,
            nodes=tuple(gone),
            must_start=tuple(gone),
            next_step=f"{start}; Mnesia expects {possessive} table copies",
            short_step=start,
            subcode="copy-holder-dead",
        )
    if stopped := sorted(missing - unreachable.down_members - unreachable.hung):
        possessive = "its table copies" if len(stopped) == 1 else "their table copies"
        impact = f"Mnesia is not running on {joined(stopped)}"
        yield Finding(
            "copies-missing",
            impact,
            f"the schema expects {possessive}",
            tuple(stopped),
            subcode="copy-holder-stopped",
        )


def find_stopped_mnesia(states: NodeStates) -> Iterator[Finding]:
    """Yield findings for nodes on which Mnesia has stopped.

    While Mnesia runs elsewhere, `find_missing_replicas` covers the nodes in its schema. A node
    outside that schema is assumed to have been removed on purpose, unless Mnesia crashed on it.
    """
    runs = any(state.mnesia_nodes for state in states.values())
    missed = {*_missing_replica_nodes(states)}
    down = {
        name: state.applications
        for name, state in sorted(states.items())
        if not state.mnesia_nodes and name not in missed
        if not runs or MNESIA in state.applications.crashed
    }
    refused = "Mnesia reads and writes fail"
    if with_schema := [name for name, applications in down.items() if applications.schema_kept]:
        cause = "it has stopped" if runs else "it is not running on any node"
        location = f" on {joined(with_schema)}" if runs else ""
        yield Finding(
            "queries-refused",
            f"{refused}{location}",
            cause,
            tuple(with_schema),
            next_step=f"run {shell_language_of(states[with_schema[0]]).format_call('mnesia', 'start')} on {joined(with_schema)}",
            subcode="mnesia-stopped" if runs else "mnesia-stopped-everywhere",
        )
    if lost := [
        name
        for name, applications in down.items()
        if name not in with_schema
        and MNESIA in applications.crashed.union(applications.stopped, applications.left_code)
    ]:
        stopped = "it has stopped"
        yield Finding(
            "queries-refused",
            f"{refused} on {joined(lost)}",
            f"{stopped} and stored nothing on disk",
            tuple(lost),
            next_step="recreate its tables",
            short_cause=stopped,
            subcode="mnesia-stopped-without-schema",
        )


DIAGNOSES: Final = (
    Diagnosis(
        "data-diverges",
        ("mnesia-split", "mnesia-split-disconnected"),
        "affected",
        "Mnesia is split, and the sides diverge.",
    ),
    Diagnosis(
        "data-diverges",
        ("mnesia-split-only-copy", "mnesia-split-only-copy-disconnected"),
        "affected",
        "Mnesia is split, and restarting the wrong side would lose a table that is only in memory.",
    ),
    Diagnosis(
        "data-diverges",
        ("mnesia-split-needs-dump", "mnesia-split-needs-dump-disconnected"),
        "affected",
        "Mnesia is split, and every side has a table that is only in its memory.",
    ),
    Diagnosis(
        "not-connected",
        ("mnesia-never-joined",),
        "none",
        "Connected nodes have separate schemas.",
    ),
    Diagnosis(
        "queries-refused",
        ("mnesia-stopped", "mnesia-stopped-everywhere"),
        "affected",
        "Mnesia has stopped on some nodes, or on all nodes.",
    ),
    Diagnosis(
        "queries-refused",
        ("mnesia-stopped-without-schema",),
        "affected",
        "Mnesia has stopped on a node that stored nothing on disk.",
    ),
    Diagnosis(
        "queries-refused",
        ("tables-loading",),
        "affected",
        "Mnesia has not loaded a copy of some tables yet.",
    ),
    Diagnosis(
        "queries-refused",
        (
            "newest-copy-down",
            "newest-copy-stopped",
            "newest-copy-stuck",
            "newest-copy-down-or-stopped",
        ),
        "affected",
        "Tables wait for the node with the newest copy, which is down, has stopped Mnesia, or "
        "is hung.",
    ),
    Diagnosis(
        "queries-refused",
        ("only-copy-stuck", "only-copy-lost"),
        "affected",
        "The only copy of a table is in the memory of a hung node, or was lost with its node.",
    ),
    Diagnosis(
        "queries-refused",
        ("waits-for-stuck-node", "waits-for-only-copy"),
        "affected",
        "Transactions wait for a hung node. With `waits-for-only-copy`, it has the only copy "
        "of a table in memory.",
    ),
    Diagnosis(
        "queries-refused",
        ("table-on-other-side",),
        "affected",
        "All copies of a table are on another side of a split.",
    ),
    Diagnosis(
        "queries-refused",
        ("lock-held",),
        "affected",
        "A transaction holds a lock that others are waiting for.",
    ),
    Diagnosis(
        "writes-refused",
        ("waits-for-stuck-node", "waits-for-only-copy"),
        "affected",
        "Transactions wait for a hung node. With `waits-for-only-copy`, it has the only copy "
        "of a table in memory.",
    ),
    Diagnosis(
        "writes-refused",
        ("no-table-majority",),
        "affected",
        "A table that requires a majority has too few reachable copies.",
    ),
    Diagnosis(
        "copies-missing",
        ("copy-holder-dead", "copy-holder-stopped", "copy-holder-stuck"),
        "affected",
        "A node with a copy of some tables is dead, has stopped Mnesia, or is hung.",
    ),
)
