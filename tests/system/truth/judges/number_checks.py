"""Judges every number in a tab's panels by the simulator's nodes, disks and packets.

Each rule pairs a pattern with a check. A digit that no rule matches is a fault too, so a new figure
needs a rule. The cluster must have been steady since the nodes last reported.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from hashlib import blake2b
from itertools import combinations, pairwise
from math import ceil
from typing import Any, Final

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.sim.interactive.commands import SimCommand
from tests.system.truth.judges.placement_checks import placement_rules
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.wiretap import Wiretap
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.tabs.messages.true_scale import AT_ONCE_US
from tui.trace_selection import displayed_trace

TIME: Final = r"([\d.]+ m?s)\b"
_NAMES: Final = r"\bn\d+|room-\d+|answer\d+|\d\d:\d\d:\d\d[.\d]*|\bp(?:50|99)\b|^\d "
"""Digits that are no figures: names, clock times, and the key of a panel's tab."""
_PANELS_JUDGED_ELSEWHERE: Final = ("4 Messages", "5 Recovery", "6 Events", "Why siblings?")
"""`test_pictures_are_true.py`, `test_times_are_true.py` and `test_forks_are_true.py` judge these."""
_JUDGED_ELSEWHERE: Final = (
    r"(?m)^ *(?:ops/s|hints) .*",  # test_figures_are_true.py
    r"\d+ hints? for",  # test_figures_are_true.py
    r"\d+ more(?:, [\d–]+ each)?",  # test_owners_are_true.py
    r"\d+%(?=  replicas)",  # test_busiest_keys.py
)
_SCALES: Final = (
    r"#\d|(?m:^ +0(?: +\d+)+ *$)",
    r"one column = \d partitions?|\d partitions?/column|last \d+ s",
    r"\d+ steps?|(?:story|steps) [\d-]+ of \d+|\d+-\d+ of \d+|… \d+ more|\d+ more nodes?|\+\d+ ",
    r"[Ss]tep \d+(?: of \d+)?|and \d+ ?(?:more|\w*…)|(?m:^ +0(?= ))",
    r"usually 64|7 stands for",
)
"""Axes, and positions in a list, which say nothing about the cluster."""


def panels(frame: Frame) -> Iterator[str]:
    """Yield the text of each panel, including its title and its legend."""
    rows = frame.chars
    for y, row in enumerate(rows):
        for top in re.finditer(r"╭ [^╮]*╮|├ \d [^┤]*┤", "".join(row)):
            left, right = top.span()
            bottom = next(n for n in range(y + 1, len(rows)) if rows[n][left] in "╰├")
            own_rows = rows[y : bottom + (rows[bottom][left] == "╰")]
            yield "\n".join("".join(each[left + 1 : right - 1]) for each in own_rows).lstrip()


def is_rounded(text: str, true_us: float) -> bool:
    """Return whether a time such as "0.55 s" is right in all of its digits."""
    number, unit = text.split()
    unit_us = SECOND if unit == "s" else MS
    error = 0.501 * 10 ** -len(number.partition(".")[2])
    return abs(float(number) - true_us / unit_us) <= error


class WatchedCluster(StreamedCluster):
    """A cluster with a record of what its nodes really did."""

    def __init__(self, nodes: int, **options: Any) -> None:
        self.tap: Wiretap = None
        self.rooms: list[tuple[int, dict[str, set[str]]]] = []
        """The rooms that each node served, after each change."""
        self.tokens: set[tuple[str, str, int]] = set()
        """Each node and room, with every token under which the room ran there."""
        self.commits: dict[tuple[str, int], int] = {}
        """The time at which each node's disk reached each number of commits."""
        self.earlier_keys: dict[str, int] = {}
        super().__init__(nodes, **options)

    def send(self, command: SimCommand) -> bool:
        if self.tap is None:
            self.tap = Wiretap(self.session.simulation)
            self.tap.world.watchers.append(self._note_rooms)
            self.tap.world.watchers.append(self._note_commit)
        self.earlier_keys = {name: self.keys_on(name) for name in self.running}
        return super().send(command)

    @property
    def running(self) -> dict[str, Any]:
        return {name: host.node for name, host in self.tap.world.hosts.items() if host.node}

    def keys_on(self, name: str) -> int:
        owners = self.running[name].placement.ring.owners
        disk = self.tap.world.hosts[name].disk
        return sum(disk.keys(partition) for partition, each in enumerate(owners) if name in each)

    def _note_commit(self, fact: Fact) -> None:
        if host := self.tap.world.hosts.get(fact.node):
            self.commits.setdefault((host.name, host.disk.commits), self.tap.world.now)

    def _note_rooms(self, _: Fact) -> None:
        rooms = {name: set(node.rooms.runner.running) for name, node in self.running.items()}
        if not self.rooms or self.rooms[-1][1] != rooms:
            self.rooms.append((self.tap.world.now, rooms))
        for name, node in self.running.items():
            processes = node.rooms.runner.running.values()
            self.tokens.update((name, each.name, each.token.number) for each in processes)


Rules = dict[str, Callable[..., bool]]
"""A check for each pattern. It receives the pattern's groups, with whole numbers as integers."""


class NumberJudge:
    def __init__(self, cluster: WatchedCluster, scene: Scene) -> None:
        self.cluster, self.scene, self.tap = cluster, scene, cluster.tap
        self.world, self.running = cluster.tap.world, cluster.running
        self.rings = [ring for _, ring in self.tap.changes("n1", "ring")]
        self.owners = self.rings[-1].owners
        self.owned = Counter(name for owners in self.owners for name in owners)
        self.panel = ""
        self.rules = self._messages() | self._members() | self._rooms() | self._ring()

    def faults(self, panel: str) -> Iterator[str]:
        if panel.startswith(_PANELS_JUDGED_ELSEWHERE):
            return
        rest = self.panel = panel
        for pattern, is_true in self.rules.items():
            # A line can break between any two words.
            wrapped = re.compile(
                re.sub(r"(?<=[\w).]) (?=[\w(])", r"(?: | *+\\n ++)", pattern), re.MULTILINE
            )
            for match in wrapped.finditer(rest):
                if not is_true(*(int(each) if each.isdigit() else each for each in match.groups())):
                    yield f"false: {match[0]!r}"
            rest = wrapped.sub(lambda match: re.sub(r"\d", "_", match[0]), rest)
        for pattern in (*_JUDGED_ELSEWHERE, *_SCALES, _NAMES):
            rest = re.sub(pattern, "", rest)
        yield from (f"not judged: {line!r}" for line in re.findall(r".*\d.*", rest))

    # --- the ring and the followed key -----------------------------------------------------------

    def _ring(self) -> Rules:
        owners, total, config = self.owners, self.owned.total(), self.world.config
        digest = blake2b(self.tap.key, digest_size=4).hexdigest()
        partition = int(digest, 16) * len(owners) // 2**32
        if self.scene.selection.partition is not None:
            partition = self.scene.selection.partition
        replicas = len(owners[0])
        up = Counter(len(self.running.keys() & each) for each in owners)
        divided = sum(len({self._side(name) for name in each}) > 1 for each in owners)
        before = self.rings[-2:][0].owners
        gains = [len({*new} - {*old}) for old, new in zip(before, owners, strict=True)]
        owned_before = Counter(name for each in before for name in each)
        sizes = {"N": replicas, "W": config.data.write_quorum, "R": config.data.read_quorum}
        count = r"\b(\d+) (?:partitions? )?"
        return {
            **placement_rules(self.rings, partition),
            r"\b([0-9a-f]{8} )": lambda text: text.strip() == digest,
            r"([NWR]) = (\d)  [A-Z][a-z\s]+(\d)": lambda name, n, m: n == m == sizes[name],
            r"([NWR]) = (\d)": lambda name, n: n == sizes[name],
            r"(?<=\s)(\d+)((?:[\s✕+│]{1,2}n\d){3})": lambda n, names: (
                set(re.findall(r"n\d", names)) == set(owners[n])
            ),
            r"(?:partition +|─▶  |◆ )(\d+)(?=\s)": lambda n: n == partition,
            r"\b(\d+)(?::|(?: partitions?)? ha(?:ve|s)) (\d) of (\d)": lambda n, m, wanted: (
                (n, wanted) == (up[m], replicas)
            ),
            count + r"(?:have|has|with) (\d) (?:replicas|up)": lambda n, m: n == up[m],
            count + r"lacks? a replica": lambda n: n == up[replicas - 1],
            r"(n\d)(?: received| got|:) (\d+) of (\d+)": lambda name, n, m: (
                (n, m) == (self.owned[name] - owned_before[name], total)
            ),
            r"(n\d) +(?:▇+╌*|╌+) +(\d+)(?![\d ]*\(| replica)": lambda name, n: (
                n == self.owned[name]
            ),
            r"(\d+) (?:of \d+ )?degraded": lambda n: n == len(owners) - up[replicas],
            count + r"(?:of \d+ |are )?divided": lambda n: n == divided,
            count + r"(?:are stored |is stored )?on one side": lambda n: n == len(owners) - divided,
            r"(\d+) of (\d+) (?:replicas|moved)": lambda n, m: (n, m) == (sum(gains), total),
            r"^ (n\d) [^\d\n]+(\d+)(?: replicas?)? \(([+-]\d+)\)": lambda name, n, change: (
                n == self.owned[name] == owned_before[name] + int(change)
            ),
            r"^ (n\d) [^\d\n]+ (\d+)(?: replicas?)? *$": lambda name, n: n == self.owned[name],
            r"^ *partitions  +(\d.*)": self._is_row_of_partitions,
            r"(n\d) holds (\d+) of (\d+)": lambda name, n, m: (
                (n, m) == (self.owned[name], len(owners))
            ),
            count + r"(?:have a replica|are) on (n\d)": lambda n, name: n == self.owned[name],
            count + "are elsewhere": lambda n: n == len(owners) - self.owned[self.scene.selected],
            r"─ (\d+) replicas": lambda n: n == total,
            r"(?:× |has |^ +)(\d) (?:replicas|marks)": lambda n: n == replicas,
            r"(?<!=\s)(\d+) partitions(?!/)": lambda n: n == len(owners),
            r"(n\d)(?:\(\w+\))?:(\d+)": self._is_stored_counter,
            r"(\d+) (?:writes?\s+coordinated\s+)?by (n\d)": lambda n, name: self._is_stored_counter(
                name, n
            ),
        }

    def _is_row_of_partitions(self, cells: str) -> bool:
        names = re.findall(r"n\d", next(row for row in self.panel.split("\n")[1:] if row.strip()))
        counts = [int(each) for each in cells.replace("┃", " ").split()]
        named = counts[: len(names)] == [self.owned[name] for name in names]
        return named and sum(counts) == self.owned.total()

    def _is_stored_counter(self, name: str, counter: int) -> bool:
        return any(
            actor.startswith(name) and count == counter
            for host in self.world.hosts.values()
            for partition, key in host.disk.partition_key_pairs()
            if key == self.tap.key
            for actor, count in host.disk.record(partition, key).versions.context.items()
        )

    # --- the members -----------------------------------------------------------------------------

    def _members(self) -> Rules:
        running, hosts = self.running, self.world.hosts
        hinted = [{hint[0] for hint in hosts[name].disk.hints()} for name in running]
        views = Counter(node.members.digest() for node in running.values())
        return {
            r"(\d+)(?: of |/)(\d+) alive": lambda n, m: (n, m) == (len(running), len(hosts)),
            r"all (\d+) views agree": lambda n: [n] == list(views.values()),
            r"(\d+) nodes? per column, (\d+) views? per row": self._is_grouping,
            r"(\d+) sides": lambda n: n == len(set(map(self._side, running))),
            r"dead: ?(\d+)": lambda n: len(hosts) - n in map(len, map(self._side, running)),
            r"(\d+) nodes dead": lambda n: len(hosts) - n in map(len, map(self._side, running)),
            # test_figures_are_true.py judges the hints, the latency and the rate in this row.
            r"^.(n\d+) +\S \w+ +(\d+) +\S+ +(\d+|–) .*": self._is_row_of_node,
            rf"\+{TIME}[ │├└▶]+(n\d+)": lambda time, name: is_rounded(
                time, self._learned_at()[name] - min(self._learned_at(name).values())
            ),
            r"(n\d+(?:(?:,|\s+and)\s+n\d+)*|\d+ nodes) (?:marked|declared|removed) n\d+[^.]+\. Gossip carried the news to (\d+)": self._is_everyone,
            r"(\d+) nodes (?:declared|removed)": lambda n: n == len(self._learned_at()),
            r"hints for (\d+) nodes": lambda n: n == len(set().union(*hinted)),
            r"(?<=for\sn\d) on (\d+) nodes": lambda n: n == sum(map(bool, hinted)),
        }

    def _is_grouping(self, per_column: int, per_row: int) -> bool:
        rows = re.findall(r"(?m)^ n\d+(?:–n\d+)? +([●◐✕ ]+)", self.panel)
        columns = {len(row.replace(" ", "")) for row in rows}
        has_all_views = len(rows) == ceil(len(self.running) / per_row)
        return has_all_views and columns == {ceil(len(self.world.hosts) / per_column)}

    def _side(self, name: str) -> frozenset[str]:
        return frozenset(n for n in self.world.hosts if not self.world.network.is_cut(name, n))

    def _is_row_of_node(self, name: str, replicas: int, keys: int | str) -> bool:
        if name not in self.running:
            return (replicas, keys) == (self.owned[name], "–")
        is_recent = self.cluster.earlier_keys[name] <= keys <= self.cluster.keys_on(name)
        return is_recent and replicas == self.owned[name]

    def _learned_at(self, side_of: str = "") -> dict[str, int]:
        """Return when each node came to its opinion of the node in the panel's title."""
        named = re.findall(r"n\d+", self.panel.partition("\n")[0])
        stopped = self.world.hosts.keys() - self.running.keys()  # A narrow title names no node.
        subject, times = [*named, *stopped][0], {}
        for name in self.running.keys() - {subject}:
            opinion = None
            for at, opinions in self.tap.changes(name, "opinions"):
                if opinions.get(subject) != opinion:
                    opinion, times[name] = opinions.get(subject), at
        return {n: at for n, at in times.items() if not side_of or n in self._side(side_of)}

    def _is_everyone(self, first: str, further: int) -> bool:
        names = re.findall(r"n\d+", first)
        return (len(names) or int(first.split()[0])) + further == len(self._learned_at(*names[:1]))

    # --- the story on the Messages tab -----------------------------------------------------------

    def _messages(self) -> Rules:
        scene, config = self.scene, self.world.config
        trace = displayed_trace(scene.view, scene.now, scene.trace_selection)
        began = trace.began
        call = next((c for c in self.tap.calls if (c.at, c.node) == (began, trace.about)), None)

        def verdicts(state: str) -> list[int]:
            changes = (self.tap.changes(name, "opinions") for name in self.running)
            times = (
                [at for at, opinions in each if at >= began and opinions.get(trace.about) == state]
                for each in changes
            )
            return sorted(each[0] - began for each in times if each)

        def is_spread(state: str, count: int, time: str) -> bool:
            times = verdicts(state)
            return count == len(times) and is_rounded(time, times[-1] - times[0])

        def is_moment(ms: str | int) -> bool:
            packets = (*self.tap.sent.values(), *self.tap.delivered.values())
            times = [message.at - began for each in packets for message in each]
            times += [at - began for at in self.cluster.commits.values()]
            times += [*verdicts("suspect"), *verdicts("dead")]
            return any(is_rounded(f"{ms} ms", us) for us in times)

        moments = sorted(step.fact.at for step in trace.steps)

        def is_step(ms: str | int) -> bool:
            return is_moment(ms) and any(is_rounded(f"{ms} ms", at - began) for at in moments)

        def is_gap(time: str) -> bool:
            # The axis rounds both ends of a gap down to a multiple of `AT_ONCE_US`.
            gaps = (b - a for a, b in pairwise(moments))
            errors = (-AT_ONCE_US, 0, AT_ONCE_US)
            return any(is_rounded(time, gap + error) for gap in gaps for error in errors)

        def is_flight(sender: str, receiver: str, time: str) -> bool:
            return any(
                sent.body == arrived.body and is_rounded(time, arrived.at - sent.at)
                for sent in self.tap.sent[sender, receiver]
                if sent.at in moments
                for arrived in self.tap.delivered[sender, receiver]
            )

        def is_result(time: str) -> bool:
            if call:
                return is_rounded(time, call.answered_at - began)
            # A room has no client, and its write can follow its read in one story.
            return any(is_rounded(time, end - start) for start, end in combinations(moments, 2))

        def is_partition(key: str, number: int) -> bool:
            digest = blake2b(key.encode(), digest_size=4).hexdigest()
            return number == int(digest, 16) * len(self.owners) // 2**32

        axis: Rules = {
            r"\+([\d.]+) ms": is_step,
            rf"┆{TIME}": is_gap,
        }
        return {
            **(axis if scene.trace_selection.true_scale else {}),
            rf"(n\d) → (n\d).*arrived after {TIME}": is_flight,
            rf"(?:”|saved|value|found) after {TIME}": is_result,
            r"(\S+) to n\d\. The key hashes to partition (\d+)": is_partition,
            r"^[ ▸]{1,5}([\d.]+)(?=  .*[│╎├┤])": is_moment,
            rf"no (?:reply|response) (?:from n\d\s+)?(?:with)?in {TIME}": lambda time: is_rounded(
                time, config.membership.probe_timeout_us
            ),
            rf"(\w+) on (\d+) nodes, {TIME} later": is_spread,
            r"(suspect|dead) on (\d+) nodes": lambda state, n: n == len(verdicts(state)),
            rf"(\d+) nodes marked n\d as dead within {TIME}": lambda n, time: (
                n == len(verdicts("dead")) and is_rounded(time, verdicts("dead")[-1])
            ),
            r"(\d+) nodes marked n\d as dead": lambda n: n == len(verdicts("dead")),
            rf"as (\w+) within {TIME} of each": lambda state, time: is_spread(
                state, len(verdicts(state)), time
            ),
            # A room's own request has no client.
            rf"(?:was saved|value) in {TIME}": lambda time: (
                is_rounded(time, call.answered_at - began) if call else is_moment(time.split()[0])
            ),
            r"quorum: (\d)(?: of 3)?": lambda n: (
                n == (len(call.response.replicas) if call else config.data.write_quorum)
            ),
            r"(\d) fallbacks? and all (\d) replicas": lambda n, m: (
                (n + m, m) == (len(call.response.replicas), len(self.owners[0]))
            ),
            r"(\d)(?:st|nd|rd|th)\b": lambda n: n <= len(trace.participants),
        }

    # --- the rooms -------------------------------------------------------------------------------

    def _rooms(self) -> Rules:
        rooms = self.cluster.rooms[-1][1]
        instances = Counter(room for each in rooms.values() for room in each)
        hosts = sum(map(bool, rooms.values()))
        duplicates = sum(count > 1 for count in instances.values())
        return {
            r"(\d+) rooms on (\d+) nodes": lambda n, m: (n, m) == (len(instances), hosts),
            r"(\d+) (?:duplicate|rooms run)": lambda n: n == duplicates,
            r"^.(n\d) [●✕] [a-z]* +(?:\S (?:room-)?\d +)*(\d+) $": lambda name, n: (
                n == len(rooms.get(name, ()))
            ),
            rf"(n\d)'s (\d+) rooms? restarted within {TIME}": self._is_recovery,
            r"(n\d)(?: claimed \S+ with token|'s) (\d+)": lambda name, n: (
                (name, self.scene.selection.room, n) in self.cluster.tokens
            ),
            r"(n\d) \S (?:running|duplicate)  token (\d+)": lambda name, n: (
                n == self.running[name].rooms.runner.running[self.scene.selection.room].token.number
            ),
        }

    def _is_recovery(self, name: str, count: int, time: str) -> bool:
        history = self.cluster.rooms
        last = max(i for i, (_, rooms) in enumerate(history[:-1]) if name in rooms.keys() - history[i + 1][1].keys())  # fmt: skip
        lost, killed_at = history[last][1][name], history[last + 1][0]
        ends = (at for at, rooms in history[last + 1 :] if lost <= set().union(*rooms.values()))
        return count == len(lost) and is_rounded(time, next(ends) - killed_at)
