"""Measure how steady a watched verdict is: `python -m tests.system.truth.drill.steadiness FIRST LAST`."""

from __future__ import annotations

import re
from argparse import ArgumentParser
from collections.abc import Callable, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from tests.system.truth.drill.watch import FAULT_S, SAMPLES_PER_S, Sample, Scenario, WatchedCluster

_WITHOUT_FAULT: Final = ("HEALTHY", "RECOVERING", "UNVERIFIED")


def banner_without_figures(sample: Sample) -> str:
    return re.sub(r"(?<![n\d-])\d[\d.,]*( (ms|s|min)\b)?", "#", sample.banner.text)


def headline(sample: Sample) -> str:
    return re.split(r"[.:;] ", banner_without_figures(sample) + " ")[0]


def badge(sample: Sample) -> str:
    return sample.report.state


def has_alarm(sample: Sample) -> bool:
    return bool(sample.report.alarms)


def count_changes(samples: Sequence[Sample], value: Callable[[Sample], object]) -> int:
    return len(list(groupby(samples, value))) - 1


class Steadiness(NamedTuple):
    """The measurements of one scenario. A time is None if its event didn't occur."""

    badges: int
    """Changes of the badge during the fault. The next three fields count changes too."""
    headlines: int
    banners: int
    exits: int
    named: int
    """Percentage of the time with a fault's badge and exactly the faulty nodes in the headline."""
    false_s: float
    """Seconds with a split, a blocked protocol or a small MTU that didn't exist."""
    outage_s: float
    fault_at: float | None
    alarm_at: float | None
    split_at: float | None
    clear_s: float
    """Seconds from the repair until the badge stays HEALTHY."""
    wait_s: float
    """Seconds from the repair until `status --wait` has no more objection."""
    late: int
    """Number of late observers, out of eight, whose badge differed from that of the open dashboard."""


def measure(cluster: WatchedCluster) -> Steadiness:
    end = FAULT_S * SAMPLES_PER_S
    during, after = cluster.samples[:end], cluster.samples[end:]

    is_flapping = cluster.scenario.fault == "flap"

    def times_s(samples: list[Sample], holds: Callable[[Sample], object]) -> list[float]:
        return [number / SAMPLES_PER_S for number, s in enumerate(samples, start=1) if holds(s)]

    def is_named(sample: Sample) -> bool:
        names = set(re.findall(r"\bn\d+", headline(sample)))
        return badge(sample) not in _WITHOUT_FAULT and names == cluster.faulty

    def is_false(sample: Sample) -> bool:
        if badge(sample) == "NETWORK SPLIT" and not (cluster.split_sides or is_flapping):
            return True
        return any(map(sample.report.find_alarm, ("udp-blocked", "tcp-blocked", "mtu-too-small")))

    outages = sum(badge(each) == "UNAVAILABLE" or each.report.effect.fails for each in during)
    return Steadiness(
        badges=count_changes(during, badge),
        headlines=count_changes(during, headline),
        banners=count_changes(during, banner_without_figures),
        exits=count_changes(during, has_alarm),
        named=round(100 * sum(map(is_named, during)) / len(during)),
        false_s=sum(map(is_false, during)) / SAMPLES_PER_S,
        outage_s=outages / SAMPLES_PER_S,
        fault_at=min(times_s(during, lambda s: badge(s) not in _WITHOUT_FAULT), default=None),
        alarm_at=min(times_s(during, has_alarm), default=None),
        split_at=min(times_s(during, lambda s: badge(s) == "NETWORK SPLIT"), default=None),
        clear_s=max(times_s(after, lambda s: badge(s) != "HEALTHY"), default=0),
        wait_s=max(times_s(after, lambda s: s.delays_restart), default=0),
        late=sum(badge(each) != badge(late.watching) for late in cluster.late for each in late),
    )


def print_verdicts(samples: Sequence[Sample]) -> None:
    shown = None
    for number, sample in enumerate(samples):
        if shown != (badge(sample), banner_without_figures(sample)):
            shown = badge(sample), banner_without_figures(sample)
            print(f"{number / SAMPLES_PER_S:8.1f} s  {badge(sample)}: {sample.banner.text}")


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("first", type=int, help="First seed")
    parser.add_argument("last", type=int, help="Last seed")
    parser.add_argument("--show", action="store_true", help="Print each change of the verdict")
    options = parser.parse_args()
    print(" " * 48, *Steadiness._fields)
    for seed in range(options.first, options.last + 1):
        cluster = WatchedCluster(Scenario.draw(seed)).run_fault()
        cluster.repair()
        cells = (str(value).rjust(len(name)) for name, value in measure(cluster)._asdict().items())
        print(" ".join(map(str, cluster.scenario)).ljust(48), *cells, flush=True)
        if options.show:
            print_verdicts(cluster.samples)


if __name__ == "__main__":
    main()
