"""Tests of the demo key's story in the simulator, as the dashboard classifies it."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import KEY, PERIOD_US, REAL_PREFIX, DemoKeyWriter, WriterOrder
from cluster.config import MS, SECOND, TEACHING_PARTITIONS, ArchitectureName
from cluster.observe.details.key_copies import KeyCopies, NodeCopy, key_copies
from cluster.observe.details.key_detail import key_history
from cluster.observe.fold.fold import fold
from cluster.observe.sources.simulated_keys import build_key_replicas
from cluster.observe.view.model import ClusterView
from cluster.observe.view.node_labels import NAME
from cluster.observe.view.trace import Trace
from cluster.protocol.store.ring import partition_of
from cluster.runtime.http_api.http_client import OVERLOADED
from cluster.sim.interactive.commands import AdvanceTime, ObserveKey, Rewind, Setup, SimCommand
from cluster.sim.interactive.links import DEFAULT_SETUP, ReplayLink, format_link, parse_link
from cluster.sim.interactive.manual_requests import ManualRequest, ReplicaQuery
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.sim.stepping.steps import StepCommand
from cluster.values.fault_actions import FaultAction, parse_fault
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.tui.draw.every_screen import paint
from tui.actions.faults import split_offers
from tui.explain.followed import retained_traces
from tui.scene import Scene

QUIET = Setup(seed=7, nodes=5, rooms=0, answers_per_s=0, background_writes=True)
N1, N2, N3, N4, N5 = (NodeId(f"n{number}") for number in range(1, 6))
REPLICAS = (N1, N4, N5)
"""The replicas of the demo key in a cluster of five nodes."""
READABLE_US = 3 * SECOND


class Viewer:
    """Runs a simulation until its first write has finished, and folds its facts."""

    def __init__(self, setup: Setup = QUIET) -> None:
        self.session, self.view, self.now = WatchSession(setup), ClusterView(), START
        self.wait(5 * SECOND)

    def send(self, command: SimCommand) -> bool:
        """Send a command, and return whether it has finished."""
        response = self.session.handle_command(command)
        assert not response.refused
        self.view = fold(ClusterView() if response.restarted else self.view, response.facts)
        self.now = response.now
        return not response.behind

    def fault(self, text: str) -> None:
        self.send(parse_fault(text))

    def put(self, key: str, value: str, node: NodeId = N1) -> None:
        self.send(ManualRequest(1, KeyRequest("put", key, value, node)))

    def wait(self, duration_us: int) -> None:
        command = AdvanceTime(self.now + duration_us, 10 * SECOND)
        while not self.send(command):
            pass

    def watch(self, duration_us: int) -> list[KeyCopies]:
        """Return the copies at every tenth of a second."""
        frames = []
        for _ in range(duration_us // (100 * MS)):
            self.wait(100 * MS)
            frames.append(self.copies)
        return frames

    @property
    def copies(self) -> KeyCopies:
        return key_copies(self.view, self.view.followed.key, self.now)

    def __getitem__(self, name: NodeId) -> NodeCopy:
        return self.copies.nodes[name]

    def nodes_in(self, state: str) -> tuple[NodeId, ...]:
        return tuple(name for name, copy in self.copies.nodes.items() if copy.state == state)


@pytest.mark.slow
def test_healthy_replicas_get_a_new_value_in_each_period() -> None:
    viewer = Viewer()
    first = viewer[N1].values
    assert (viewer.nodes_in("current"), viewer.nodes_in("none")) == (REPLICAS, (N2, N3))
    viewer.wait(PERIOD_US)
    assert viewer.nodes_in("current") == REPLICAS
    assert viewer[N1].values != first


def entry_nodes(viewer: Viewer, periods: int) -> list[NodeId]:
    """Return the nodes at which the writes of the next periods enter."""
    since = viewer.now
    viewer.wait(periods * PERIOD_US)
    return [write.node for write in viewer.view.followed.writes if write.began > since]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill n4", "cut n1 n4"])
def test_writes_enter_at_each_node_in_turn_but_at_a_replica_after_a_fault(fault: str) -> None:
    viewer = Viewer(replace(QUIET, rotate_writes=True))
    assert entry_nodes(viewer, 5) == [N2, N3, N4, N5, N1]
    viewer.fault(fault)
    first, second = entry_nodes(viewer, 2)
    assert (first in REPLICAS, second) == (True, N2)


@pytest.mark.slow
def test_only_a_link_with_the_new_part_rotates_its_writes() -> None:
    released = "#seed=7&rooms=0&answers_per_s=0&background_writes=True"
    assert entry_nodes(Viewer(parse_link(released).setup), 1) == [N1]
    shared = format_link(parse_link(f"{released}&rotate_writes=true"))
    assert entry_nodes(Viewer(parse_link(f"#{shared}").setup), 1) == [N2]


@pytest.mark.slow
def test_value_goes_stale_waits_as_a_hint_and_arrives() -> None:
    viewer = Viewer()
    old = viewer[N4].values
    viewer.fault("kill n4")
    viewer.wait(2 * SECOND)
    assert (viewer[N4].state, viewer[N4].last_known) == ("current", True)
    viewer.wait(1_500 * MS)
    for frame in viewer.watch(READABLE_US):
        assert (frame.nodes[N4].state, frame.nodes[N4].values) == ("outdated", old)
        assert [copy.hints_for for copy in frame.nodes.values() if copy.hints_for] == [(N4,)]
    new = viewer[N1].values
    viewer.fault("start n4")
    viewer.wait(SECOND)
    for frame in viewer.watch(READABLE_US):
        assert (frame.nodes[N4].values, frame.nodes[N4].caught_up) == (new, True)


@pytest.mark.slow
def test_both_sides_are_written_and_siblings_stay_until_the_next_write() -> None:
    viewer = Viewer()
    viewer.fault("split n1,n2")
    viewer.wait(7 * SECOND)
    assert viewer[N1].state == viewer[N4].state == "conflicting"
    assert viewer[N1].branch != viewer[N4].branch == viewer[N5].branch
    both = {*viewer[N1].values, *viewer[N4].values}
    viewer.fault("heal")
    viewer.wait(2 * SECOND)
    for frame in viewer.watch(READABLE_US):
        assert all(set(frame.nodes[name].values) == both for name in REPLICAS)
    viewer.wait(PERIOD_US)
    assert viewer.nodes_in("current") == REPLICAS


@pytest.mark.slow
def test_history_lists_a_node_only_after_its_disk_has_the_value() -> None:
    viewer = Viewer()
    viewer.put(KEY, "one")
    viewer.wait(SECOND)
    viewer.fault("kill n4")
    lacked_it_at: dict[NodeId, int] = {}
    names = (N1, N2, N3, N5)
    for _ in range(40):
        viewer.wait(500 * MS)
        stored = viewer.session.handle_command(ReplicaQuery(KEY.encode(), names)).stored
        lacked_it_at |= {name: viewer.now for name in names if not stored[name].siblings}
    copies = build_key_replicas(names, stored, viewer.now)
    (rebuilt,) = (name for name in (N2, N3) if stored[name].siblings)
    events = key_history(copies, Trace(), KEY, viewer.now, viewer.view.followed)
    (listed_at,) = (event.at for event in events if rebuilt in NAME.findall(event.text))
    assert lacked_it_at[rebuilt] < listed_at <= lacked_it_at[rebuilt] + SECOND


@pytest.mark.slow
def test_equal_text_in_an_older_version_is_outdated() -> None:
    viewer = Viewer()
    (value,) = viewer[N4].values
    viewer.fault("kill n4")
    viewer.put(KEY, value)
    viewer.wait(SECOND)
    assert viewer[N1].values == viewer[N4].values
    assert viewer[N4].state == "outdated"


@pytest.mark.slow
def test_wiped_replica_is_empty_until_it_receives_the_key() -> None:
    viewer = Viewer()
    viewer.fault("wipe n4")
    assert (viewer[N4].state, viewer[N4].values) == ("wiped", ())
    viewer.fault("start n4")
    viewer.wait(4 * SECOND)
    assert viewer[N4].state == "current"


@pytest.mark.slow
def test_key_switches_once_if_a_fault_misses_its_replicas() -> None:
    viewer = Viewer()
    viewer.fault("kill n3")
    followed = viewer.view.followed
    assert followed.replaces == KEY != followed.key
    assert viewer[N3].is_replica
    assert viewer[N3].values
    assert viewer[N3].last_known
    viewer.fault("start n3")
    viewer.wait(5 * SECOND)
    viewer.fault(f"kill {viewer.nodes_in('none')[0]}")
    assert viewer.view.followed.key == followed.key


@pytest.mark.slow
def test_key_does_not_switch_during_a_failure_or_away_from_the_users_choice() -> None:
    during, chosen = Viewer(), Viewer()
    during.fault("kill n4")
    chosen.send(ObserveKey(KEY))
    for viewer in (during, chosen):
        viewer.fault("kill n3")
        assert viewer.view.followed.key == KEY


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [3, 4, 5, 9])
def test_offered_split_separates_the_replicas(nodes: int) -> None:
    viewer = Viewer(replace(QUIET, nodes=nodes))
    (offer,) = split_offers(Scene(viewer.view, viewer.now, faults="all"))
    assert isinstance(offer.command, FaultAction)
    side = set(offer.command.nodes)
    replicas = set(viewer.nodes_in("current"))
    assert side & replicas
    assert replicas - side


@pytest.mark.slow
def test_second_key_leaves_the_saved_marks_of_the_first() -> None:
    viewer = Viewer()
    for order in WriterOrder("pause", second_key="notes"), WriterOrder("write"):
        viewer.send(order)
        viewer.wait(SECOND)
    assert viewer.view.followed.key == "notes"
    viewer.send(WriterOrder("pause"))
    viewer.wait(SECOND)
    assert viewer.copies.key == KEY
    assert all(viewer[name].is_saved for name in REPLICAS)


@pytest.mark.slow
def test_writer_never_replaces_a_users_value_of_the_second_key() -> None:
    viewer = Viewer()
    viewer.put("notes", "mine")
    viewer.wait(SECOND)
    for order in WriterOrder("pause", second_key="notes"), WriterOrder("write"):
        viewer.send(order)
        viewer.wait(SECOND)
    assert {copy.values for copy in viewer.copies.nodes.values() if copy.values} == {("mine",)}


@pytest.mark.slow
def test_players_avoid_a_wiped_node_during_a_hold_until_it_has_found_a_peer() -> None:
    viewer, dice = Viewer(), Random(1)
    players = viewer.session.simulation.players
    players.choose_node(dice)
    viewer.send(WriterOrder("pause", ("removal",)))
    viewer.fault("isolate n3")
    viewer.fault("wipe n3")
    viewer.fault("start n3")
    viewer.wait(SECOND)
    assert N3 not in {players.choose_node(dice) for _ in range(50)}
    viewer.fault("heal")
    viewer.wait(5 * SECOND)
    assert N3 in {players.choose_node(dice) for _ in range(50)}


@pytest.mark.slow
def test_background_writes_stop_when_the_user_writes_the_same_key() -> None:
    viewer = Viewer()
    viewer.put(KEY, "mine")
    viewer.wait(3 * PERIOD_US)
    assert {viewer[name].values for name in REPLICAS} == {("mine",)}


@pytest.mark.slow
def test_switch_skips_the_keys_that_the_user_has_written() -> None:
    first = Viewer()
    first.fault("kill n3")
    spare = first.view.followed.key
    viewer = Viewer()
    viewer.put(spare, "mine")
    viewer.fault("kill n3")
    assert viewer.view.followed.key not in (KEY, spare)


@pytest.mark.slow
def test_no_background_write_is_sent_in_step_mode() -> None:
    viewer = Viewer()
    before = viewer[N1].context
    viewer.send(StepCommand("step"))
    viewer.session.simulation.world.run(viewer.now + 2 * PERIOD_US)  # As a long timer would.
    viewer.send(AdvanceTime(0, 0))
    assert viewer[N1].context == before


@pytest.mark.slow
def test_copies_are_reported_again_after_an_undo() -> None:
    viewer = Viewer()
    viewer.send(StepCommand("step"))
    viewer.fault("wipe n4")
    viewer.send(StepCommand("back"))
    viewer.send(AdvanceTime(0, 0))
    assert viewer[N4].state == "current"


@pytest.mark.slow
def test_observing_a_key_does_not_change_the_simulation() -> None:
    plain, observed = Viewer(), Viewer()
    observed.send(ObserveKey("cat"))
    for viewer in (plain, observed):
        viewer.fault("kill n4")
        viewer.put("cat", "meow")
        viewer.wait(4 * SECOND)
    worlds = (viewer.session.simulation.world for viewer in (plain, observed))
    assert len({world.state_digest() for world in worlds}) == 1


@pytest.mark.slow
def test_rewind_shows_the_copies_of_that_time() -> None:
    viewer = Viewer()
    viewer.fault("kill n3")
    viewer.send(ObserveKey("cat"))
    viewer.put("cat", "old")
    viewer.wait(4 * SECOND)
    then, copies = viewer.now, viewer.copies
    viewer.wait(SECOND)
    viewer.put("cat", "new")
    viewer.wait(SECOND)
    assert viewer.copies != copies
    viewer.send(Rewind(then))
    viewer.wait(then - viewer.now)
    assert viewer.copies == copies


@pytest.mark.slow
def test_messages_panel_plays_the_latest_background_write() -> None:
    viewer = Viewer(replace(QUIET, answers_per_s=40))
    viewer.wait(PERIOD_US)
    story = retained_traces(Scene(viewer.view, viewer.now)).playing
    assert story is not None
    assert story.key == KEY
    assert viewer.now - story.began < PERIOD_US


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["failover", "majority"])
def test_write_of_a_new_master_makes_the_old_masters_copy_outdated(
    architecture: ArchitectureName,
) -> None:
    viewer = Viewer(replace(QUIET, architecture=architecture))
    viewer.fault("kill n1")
    viewer.wait(10 * SECOND)
    assert viewer.nodes_in("outdated") == (N1,)
    assert viewer.nodes_in("current") == (N2, N3, N4, N5)


@pytest.mark.slow
def test_write_that_a_failover_discards_is_not_shown_as_catching_up() -> None:
    viewer = Viewer(replace(QUIET, architecture="failover"))
    viewer.fault("split n1,n2")
    viewer.wait(11 * SECOND)
    assert viewer[N1].state == viewer[N3].state == "conflicting"
    discarded = viewer[N3].values
    viewer.fault("heal")
    viewer.wait(2 * SECOND)
    assert (viewer[N3].dropped, viewer[N3].caught_up) == (discarded, False)


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["single", "primary"])
def test_only_copy_is_missing_after_a_wipe(architecture: ArchitectureName) -> None:
    viewer = Viewer(replace(QUIET, architecture=architecture))
    (holder,) = viewer.nodes_in("current")
    viewer.fault(f"wipe {holder}")
    assert not any(copy.values for copy in viewer.copies.nodes.values())
    assert viewer.copies.caption.tone == "bad"


def test_link_has_background_writes_only_if_it_says_so() -> None:
    assert not parse_link("#seed=7&do=8+kill+n3").setup.background_writes
    link = ReplayLink(replace(DEFAULT_SETUP, background_writes=True))
    assert parse_link(f"#{format_link(link)}") == link


@pytest.mark.parametrize("prefix", ["", REAL_PREFIX])
def test_spare_keys_cover_every_partition_of_the_teaching_size(prefix: str) -> None:
    keys = DemoKeyWriter(prefix).spare_keys
    covered = {partition_of(key.encode(), TEACHING_PARTITIONS) for key in keys}
    assert covered == set(range(TEACHING_PARTITIONS))


@pytest.mark.slow
@pytest.mark.parametrize("victim", [NodeId(f"n{number}") for number in range(1, 9)])
def test_every_kill_has_a_key_to_follow_with_eight_partitions(victim: NodeId) -> None:
    """With two replicas, n3 and n8 own only one partition each."""
    viewer = Viewer(replace(QUIET, nodes=8, replicas=2, partitions=TEACHING_PARTITIONS))
    viewer.fault(f"kill {victim}")
    world, key = viewer.session.simulation.world, viewer.view.followed.key.encode()
    ring = next(host.node.placement.ring for host in world.hosts.values() if host.node)
    assert victim in ring.owners[partition_of(key, ring.partitions)]


@pytest.mark.slow
def test_running_replica_that_cannot_be_read_is_unknown_and_not_outdated() -> None:
    viewer = Viewer()
    unread = replace(viewer.view.followed.copies[N4], responds=False)
    viewer.wait(2 * PERIOD_US)
    view = viewer.view
    view = replace(
        view,
        nodes={**view.nodes, N4: replace(view.nodes[N4], http_failure=OVERLOADED)},
        followed=replace(view.followed, copies={**view.followed.copies, N4: unread}),
    )
    assert key_copies(view, KEY, viewer.now).nodes[N4].state == "unknown"


@pytest.mark.slow
def test_screens_escape_the_invisible_characters_of_the_followed_key() -> None:
    key, viewer = "q\u200dz", Viewer()
    viewer.send(ObserveKey(key))
    viewer.put(key, "milk")
    viewer.wait(SECOND)
    scene = Scene(viewer.view, viewer.now, followed_key=key)
    for screen in ("overview", "ring"):
        for size in ((120, 36), (80, 24)):
            text = "\n".join(map("".join, paint(screen, scene, *size).chars))
            assert r"q\u200dz" in text
            assert "qz" not in text
