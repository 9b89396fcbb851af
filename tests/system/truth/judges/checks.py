"""Compares the values that the dashboard displays with the actual state of the simulated cluster.
Each check yields a message for every wrong value in one frame.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from cluster.config import SECOND
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.health.findings import assess_health
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.view.node_labels import NAME
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.wording.incident_summary import stage_count_text_and_verb
from cluster.protocol.store.ring import fixed_master, partition_of
from cluster.values.fault_actions import FaultAction, FaultRequest, toggle_if_repeated
from cluster.values.fault_state import FaultRefusedError
from cluster.values.faults import CUTTING, ORDERS
from cluster.values.members import NodeId
from tests.system.truth.judges.sides_checks import sides_match_links
from tests.system.truth.judges.skip_checks import unneeded_stages
from tests.system.truth.runs.run import Run
from tui.actions.footer import footer_actions
from tui.explain.checks import NO_WRITE_LOST, check_guarantees
from tui.explain.forecast import upcoming_events
from tui.explain.ring_state import ring_state
from tui.explain.stages import displayed_incident, recent_incident, stage_state
from tui.keymap import BY_ACTION, node_to_restart, undo_fault_command
from tui.panels.members.table import summarize_members
from tui.panels.ring.summary import summarise_cluster
from tui.scene import Scene
from tui.tabs.registry import paint_screen

DETECTION_US: Final = 5 * SECOND
"""Maximum time in microseconds for the nodes to detect that a fault has started or ended."""
HINTS_SLACK: Final = 3
"""Tolerance for hint counts, because a node can store and deliver hints between two samples of the
simulator's state.
"""
KEY_PRESS_CHANCE: Final = 0.04
PAINT_CHANCE: Final = 0.12
PAINTED: Final[tuple[ScreenName, ...]] = ("overview", "ring", "recovery")
MISSING_REPLICAS: Final = [("replicas-reduced", f"{n}-missing") for n in ("one", "several")]
Faults = Iterator[str]


def node_states(run: Run, scene: Scene) -> Faults:
    down, is_calm = run.lasting_down(), run.is_calm(DETECTION_US)
    for name, state in ring_state(scene).states.items():
        if name in down and state.word in ("alive", "refusing"):
            yield f"{name} doesn't run, but is shown as {state.word}"
        if is_calm and name in run.truths[-1].running and not state.healthy:
            yield f"{name} is healthy, but is shown as {state.label}"
    sides = run.lasting_split(DETECTION_US)
    shown = ring_state(scene).membership.network_groups
    if sides and not shown:
        yield "the network is split, but no sides are shown"
    if is_calm and shown:
        yield f"the network is whole, but the sides {shown} are shown"


def ring_health(run: Run, scene: Scene) -> Faults:
    state, summary, now = ring_state(scene), summarise_cluster(scene), run.truths[-1].running
    if not state.has_ring:
        return
    owners = {name for node in now.values() for name in node.ring.members}
    if summary.status_role in ("good", "title"):
        if run.lasting_split(DETECTION_US) and len(owners) > 1:
            yield f"the ring is split, but says {summary.status[0]}"
        if down := run.lasting_down().intersection(*(n.ring.members for n in now.values())):
            yield f"the owners {down} are down, but the ring says {summary.status[0]}"
    copying = any(node.receiving for truth in run.last() for node in truth.running.values())
    if summary.status_role in ("warn", "bad") and run.is_calm(DETECTION_US) and not copying:
        yield f"all replicas are up, but the ring says {summary.status[0]}"


def _settled_sides(run: Run, span_us: int) -> list[frozenset[NodeId]]:
    """Return each group of connected nodes whose members have all used the same hash ring for the
    last `span_us` microseconds.
    """
    truths = run.last(span_us)
    return [
        side
        for side in truths[-1].sides
        if all(side in truth.sides for truth in truths)
        and len({truth.running[name].ring.digest for truth in truths for name in side}) == 1
    ]


def replica_counts(run: Run, scene: Scene) -> Faults:
    table, shares = summarize_members(scene, 9).replicas, dict(summarise_cluster(scene).shares)
    if not ring_state(scene).has_ring:
        return
    sides = _settled_sides(run, DETECTION_US)
    for name in (
        name for side in sides for name in side if len(sides) == len(run.truths[-1].sides)
    ):
        owned = run.truths[-1].running[name].ring.replica_counts().get(name, 0)
        if table.get(name, 0) != owned:
            yield f"{name} owns {owned} replicas, but Membership says {table.get(name, 0)}"
    for name, share in shares.items():
        if "/" in share and int(share.partition("/")[0]) != table.get(name, 0):
            yield f"the ring says {share} for {name}, but Membership says {table.get(name, 0)}"


def hint_counts(run: Run, scene: Scene) -> Faults:
    def is_near(shown: int, real: list[int], slack: int) -> bool:
        return min(real) - slack <= shown <= max(real) + slack

    truths = run.last()
    if any(truth.running.keys() != truths[0].running.keys() for truth in truths):
        return
    for name in truths[0].running:
        real = [truth.running[name].hints for truth in truths]
        if not is_near(shown := scene.view.nodes[name].hint_count, real, HINTS_SLACK):
            yield f"{name} holds {real[-1]} hints, but Membership says {shown}"
    totals = [sum(node.hints for node in truth.running.values()) for truth in truths]
    slack = HINTS_SLACK * len(truths[0].running)
    if not is_near(shown := scene.view.history[-1].hints, totals, slack):
        yield f"the nodes hold {totals[-1]} hints, but the chart says {shown}"


def _irreplaceable_nodes(run: Run) -> set[NodeId]:
    """Return the nodes without which some keys can't be served."""
    architecture = run.world.config.architecture
    return {fixed_master(architecture)} if architecture.kind in ("single", "primary") else set()


def stages(run: Run, scene: Scene) -> Faults:
    incident, config = displayed_incident(scene), run.world.config
    shown = {stage.name: stage for stage in incident_stages(scene.view, scene.now, incident)}
    if config.architecture.kind != "masterless" and (rebuilt := shown.get("rebuilt")):
        yield f"{config.architecture.kind} has no Re-replicate stage, but shows {rebuilt}"
    if incident is None:
        return
    running = [name for name, stage in shown.items() if stage.open]
    if stage_state(converged := shown["one view"]) == "finished":
        if running:
            yield f"Converged is ticked while {running} run"
        if incident.subject in run.lasting_down() & _irreplaceable_nodes(run):
            yield f"Converged is ticked, but no node can replace {incident.subject}"
        if run.lasting_split(max(DETECTION_US, scene.now - converged.ended + SECOND)):
            yield "Converged was ticked during a split"
    rebuilt, now = shown.get("rebuilt"), run.truths[-1]
    if rebuilt is None or rebuilt.skipped:
        return
    amount, noun = [*stage_count_text_and_verb(rebuilt)[0].split(), "", ""][:2]
    if noun == "partitions" and int(amount.replace(",", "")) > config.ring.partitions:
        yield f"{amount} partitions are copied on a ring of {config.ring.partitions}"
    lost = sum(run.load_before(incident.began).get(name, 0) for name in incident.subjects)
    if len(scene.view.incidents) == 1 and rebuilt.count > lost > 0:
        yield f"{rebuilt.count} replicas are rebuilt, but only {lost} were lost"
    if len(run.world.hosts) <= config.ring.replicas and not rebuilt.count:
        yield "Re-replicate is promised, but no node is left to take a replica"
    is_idle = not any(n.receiving for t in run.last(2 * SECOND) for n in t.running.values())
    is_settled = len(_settled_sides(run, 2 * SECOND)) == len(now.sides)
    if rebuilt.open and is_idle and is_settled and run.lasting_split(DETECTION_US):
        yield f"nothing is being copied, but Re-replicate waits for {rebuilt.waiting_on}"


def stranded_data(run: Run, scene: Scene) -> Faults:
    if run.world.config.architecture.kind != "masterless" or not run.truths[-1].running:
        return
    stranded, health = run.stranded_partitions(), assess_health(scene.view, scene.now)
    if health.find_alarm("owners-removed") and not run.lasting_down(0):
        yield "all nodes run, but the verdict says that data is on a removed node"
    if not stranded:
        return
    if not any(alarm.code == "too-few-owners" for alarm in health.alarms):
        yield f"the verdict omits that {len(stranded)} partitions have no replica"
    if any(summarise_cluster(scene).arcs[partition].role != "bad" for partition in stranded):
        yield "a partition without a replica isn't red"
    if any("are rebuilt on" in each.what for each in upcoming_events(scene)):
        yield "a rebuild is promised for partitions without a replica"
    for stage in incident_stages(scene.view, scene.now, displayed_incident(scene)):
        if stage.name in ("rebuilt", "one view") and stage_state(stage) == "finished":
            yield f"{stage.name} is ticked, but {len(stranded)} partitions have no replica"


def sides_of_a_split(run: Run, scene: Scene) -> Faults:
    sides = run.lasting_split(DETECTION_US)
    if not sides or run.world.config.architecture.kind != "masterless":
        return
    for each in upcoming_events(scene):
        named = {*NAME.findall(each.what)}.intersection(run.world.hosts) - {*each.nodes}
        if each.stage == "rebuilt" and not any(named <= side for side in sides):
            yield f"the sides share no ring, but the forecast says: {each.what}"
    alone = [name for side in sides if len(side) == 1 for name in side]
    if len({ring_state(scene).states[name].glyph(scene.glyphs) for name in alone}) > 1:
        yield f"{alone} are equally cut off, but have different symbols"
    yield from _nodes_without_a_quorum(run, scene, sides)


def _nodes_without_a_quorum(run: Run, scene: Scene, sides: frozenset[frozenset[NodeId]]) -> Faults:
    """Check that the verdict names exactly the nodes whose side is too small for a write quorum."""
    quorum = run.world.config.data.write_quorum
    rejecting = {name for side in sides if len(side) < quorum for name in side}
    for finding, *_ in assess_health(scene.view, scene.now).entries:
        if (finding.code, finding.subcode) != ("split-service", "no-quorum"):
            continue
        if {*finding.nodes} != rejecting:
            yield f"{rejecting} have no quorum, but the verdict says so of {finding.nodes}"
        text = brief_verdict(scene.view, scene.now, 100).text
        if omitted := rejecting - {*NAME.findall(text)}:
            yield f"the verdict omits {omitted}: {text}"


def finished_incident(run: Run, scene: Scene) -> Faults:
    incident, names = recent_incident(scene), run.truths[-1].running
    is_cut = any(run.world.network.is_cut(one, other) for one in names for other in names)
    if is_cut and incident is not None and incident.sides and incident.ended:
        yield "a link is cut, but Recovery shows an earlier split as converged"


def one_incident_per_split(run: Run, scene: Scene) -> Faults:
    if run.lasting_split(DETECTION_US):
        healthy = set.intersection(*({*truth.running} for truth in run.truths[-200:]))
        subjects = [i.subject for i in scene.view.incidents if not i.ended and i.subject in healthy]
        if len(subjects) > 1:
            yield f"one split is told as the failures of {subjects}"


def headline(run: Run, scene: Scene) -> Faults:
    counts_missing = any(
        (finding.code, finding.subcode) in MISSING_REPLICAS
        for finding, *_ in assess_health(scene.view, scene.now).entries
    )
    if counts_missing and run.lasting_split() and not run.has_stopped_a_node():
        yield "the headline tells a split as missing replicas"


def no_write_lost(run: Run, scene: Scene) -> Faults:
    """If the dashboard reports that no write was lost, verify that every acknowledged write is on a
    simulated disk. The check runs just after the clients have read back their writes.
    """
    claim = next((claim for claim in check_guarantees(scene) if claim.text == NO_WRITE_LOST), None)
    if claim is None or claim.mark != "yes" or scene.now - scene.view.audited_at > SECOND // 2:
        return
    for index, entry in enumerate(run.simulation.players._ledger):
        key = f"quiz/answer{index}".encode()
        if entry.acknowledged is not None and not entry.possible:
            partition = partition_of(key, run.world.config.ring.partitions)
            records = (host.disk.record(partition, key) for host in run.world.hosts.values())
            stored = {s.value for record in records if record for s in record.versions.siblings}
            if entry.acknowledged.encode() not in stored and index < _last_audited_key(run, scene):
                yield f"no disk has the acknowledged {key!r}, but the claim says {claim.figure}"


def _last_audited_key(run: Run, scene: Scene) -> int:
    """Return the number of keys that were certainly written before the last check for lost writes.
    The clients write keys in ascending order.
    """
    assert scene.view.load is not None
    return min(scene.view.load.audited, run.simulation.players.acknowledged)


def painted_figures(run: Run, scene: Scene) -> Faults:
    if run.rng.random() < PAINT_CHANCE:
        screen = run.rng.choice(PAINTED)
        text = "\n".join(paint_screen(screen, scene, 120, 36).lines())
        for count in re.findall(r"(\d+) (?:more )?partitions", text):
            if int(count) > run.world.config.ring.partitions:
                yield f"{screen} shows {count} partitions"


def footer_keys(run: Run, scene: Scene) -> Faults:
    """In random frames, press a shortcut that the footer lists, and check that it does what its
    label says.
    """
    offers = [
        offer
        for offer in footer_actions(scene, "overview")
        if BY_ACTION[offer.actions[0]].injects_fault
        and (scene.selected or offer.actions[0] == "undo")
    ]
    takes_faults = run.elapsed_s * SECOND <= run.simulation.setup.duration_us
    if offers and takes_faults and run.rng.random() < KEY_PRESS_CHANCE:
        offer = run.rng.choice(offers)
        yield from press(run, scene, offer.actions[0], offer.labels[0])


def press(run: Run, scene: Scene, action: str, label: str) -> Faults:
    def cuts() -> int:
        return sum(episode.kind in CUTTING for episode in run.simulation.faults.active_episodes())

    verb, _, named = label.partition(" ")
    if verb in ("add", "undo"):  # These labels name no node and no fault.
        return
    node = node_to_restart(scene.view, scene.selected) if action == "start" else scene.selected
    order = undo_fault_command(scene) if action == "undo" else ORDERS[action]
    before, cuts_before = run.truth().running.keys(), cuts()
    try:
        run.simulation.apply_action(
            toggle_if_repeated(
                FaultAction(order, (node,) if node and action not in ("undo", "add") else ())
            )
        )
    except FaultRefusedError as error:
        yield f"the footer offers {label!r}, which is refused: {error}"
        return
    changed = run.truth().running.keys() ^ before
    effects = {
        "heal": not changed and cuts() < cuts_before,
        "isolate": not changed and cuts() > cuts_before,
        "kill": node is not None and run.world.host(node).node is None and changed <= {node},
        "start": changed <= {node},
        "pause": changed == {node} <= before,
        "resume": changed == {node} and node not in before,
    }
    if not effects[verb] or named not in ("", node):
        yield f"the footer offers {label!r}, but the key changed {changed or 'no process'}"


CHECKS: Final[tuple[Callable[[Run, Scene], Faults], ...]] = (
    node_states, ring_health, replica_counts, hint_counts, stages, one_incident_per_split,
    stranded_data, sides_of_a_split, finished_incident, headline, no_write_lost, painted_figures, footer_keys,
    sides_match_links, unneeded_stages,
)  # fmt: skip


def false_statements(
    run: Run, *, press_keys: bool = True, script: Mapping[float, FaultRequest] | None = None
) -> list[str]:
    """Run a simulation, and return the first mismatch of each kind between the dashboard and the
    simulator. `script` has the user's commands, by the second at which they are entered.
    """
    found: dict[str, str] = {}
    for scene in run.scenes():
        for check in CHECKS:
            for text in check(run, scene) if press_keys or check is not footer_keys else ():
                found.setdefault(re.sub(r"\d+", "", text)[:30], f"at {run.elapsed_s} s: {text}")
        if script and run.elapsed_s in script:
            run.simulation.apply_action(script[run.elapsed_s])
    return list(found.values())
