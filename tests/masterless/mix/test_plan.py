"""Tests of the options of `mix` and of the faults that they select."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from cluster.lab.beam.options import BeamOptions
from cluster.values.fault_actions import FaultAction
from cluster.values.faults import Fault, supported_faults
from cluster.values.members import NodeId
from masterless import main
from masterless.cli.commands.sim_recording import parse_fault_plan, parse_planned_fault
from masterless.cli.errors import CommandError
from masterless.mix.failures import Failure
from masterless.mix.plan import Schedule, default_fault_steps, group_by_fault, parse_fault_steps
from masterless.mix.result import CheckResult, result_to_json
from tests.masterless.mix.projects import write_project


def test_standard_series_ends_every_fault_and_outlasts_the_tick_time() -> None:
    steps = default_fault_steps(BeamOptions(Path(), nodes=2, tick_s=None))
    assert [step.fault.order for step in steps if not step.settles] == [
        "kill", "leave", "leave", "split", "pause",
    ]  # fmt: skip
    assert [step.fault.order for step in steps[1::2] if step.settles] == [
        "start", "start", "start", "heal", "resume",
    ]  # fmt: skip
    assert all(step.hold_s > 75 for step in steps if step.fault.order in ("pause", "split"))


@pytest.mark.parametrize(("count", "minorities"), [(2, []), (3, []), (5, [("n5", "n4")])])
def test_series_for_a_workload_kills_and_splits_off_each_node(
    count: int, minorities: list[tuple[str, ...]]
) -> None:
    options = BeamOptions(Path(), nodes=count)
    names = [NodeId(f"n{number + 1}") for number in range(count)]
    targets: dict[str, list[tuple[str, ...]]] = {}
    for first, *_ in group_by_fault(default_fault_steps(options, each_node=True)):
        nodes = tuple(name.partition("@")[0] for name in first.fault_for(names[::-1]).nodes)
        targets.setdefault(first.fault.order, []).append(nodes)
    assert targets["kill"] == [(name,) for name in names]
    assert targets["split"] == [*targets["kill"], *minorities]


def test_rolling_restart_is_audited_only_at_its_end() -> None:
    steps = default_fault_steps(BeamOptions(Path(), nodes=3))
    assert [step.continues for step in steps[2:8] if step.settles] == [True, True, False]


@pytest.mark.parametrize(("nodes", "minority"), [("ba", "b"), ("bca", "b"), ("caebd", "ca")])
def test_standard_split_cuts_off_the_busiest_nodes(nodes: str, minority: str) -> None:
    steps = default_fault_steps(BeamOptions(Path(), nodes=len(nodes)))
    split = next(step for step in steps if step.fault.order == "split")
    assert split.fault_for(list(map(NodeId, nodes))).nodes == tuple(minority)


@pytest.mark.parametrize(
    ("durations", "expected"),
    [
        ((0, 0, 0, 0), [1, 2, 4, 13]),
        ((12, 0, 0, 0), [1, 14, 16, 25]),
        ((0, 20, 0, 0), [1, 2, 22, 31]),
    ],
    ids=["punctual", "slow shutdown", "slow start"],
)
def test_slow_step_shortens_no_later_fault(durations: tuple[int, ...], expected: list[int]) -> None:
    faults = [["1 leave n2"], ["2 start n2"], ["4 split n2"], ["13 heal"]]
    schedule, now, seconds = Schedule(), 0.0, list[float]()
    for step, duration in zip(
        parse_fault_steps(faults, BeamOptions(Path())), durations, strict=True
    ):
        seconds.append(max(now, schedule.due_second(step)))
        now = seconds[-1] + duration
        schedule.record(step, began_s=seconds[-1], ended_s=now)
    assert seconds == expected


@pytest.mark.parametrize("port", ["abc", "0", "-1", "65534"])
def test_invalid_port_is_rejected(
    port: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "")
    monkeypatch.setenv("PORT", port)
    assert main(["mix", str(write_project(tmp_path))]) == 2


def test_node_can_be_given_by_number_by_name_or_in_full() -> None:
    faults = ["9 slow n3 2s", "1 cut n2 > a", "2 add", "3 split n4,a@web", "4 kill n1"]
    steps = parse_fault_steps(
        [[f] for f in faults], BeamOptions(Path(), names=("a@web", "b", "n1"))
    )
    assert [(step.at_s, *step.fault.text.split()) for step in steps] == [
        (1, "cut", "b@web", ">", "a@web"),
        (2, "add"),
        (3, "split", "n4@web", "a@web"),
        (4, "kill", "n1@web"),
        (9, "slow", "n1@web", "2000ms"),
    ]
    assert [step.settles for step in steps] == [False] * 4 + [True]


@pytest.mark.parametrize(
    "fault", [f for f in supported_faults("deck").values() if f.takes == "node"]
)
def test_every_fault_of_a_node_is_accepted_or_explained(fault: Fault) -> None:
    arguments = [["1", fault.order, "n2"]]
    assert parse_planned_fault(parse_fault_plan(arguments, 10**9)[0], ["n2"]) == FaultAction(
        fault.order,
        ("n2",),
    )
    if fault.order in ("wipe", "drain", "stop") or "lab" not in fault.by:
        with pytest.raises(CommandError, match=f"`{fault.order}` is not supported: .* Use "):
            parse_fault_steps(arguments, BeamOptions(Path()))
    else:
        assert parse_fault_steps(arguments, BeamOptions(Path()))[0].fault == FaultAction(
            fault.order,
            ("n2@127.0.0.1",),
        )


@pytest.mark.parametrize(
    ("options", "status", "hint"),
    [
        ("", 1, "Elixir is not installed"),
        ("--record new.rec", 1, "Elixir is not installed"),
        ("lib", 2, "mix.exs"),
        ("--strict", 2, "--check"),
        ("--rate 5", 2, "--workload"),
        ("--check --max-outage 5", 2, "--workload"),
        ("--workload absent.exs", 2, "absent.exs"),
        ("--workload lib", 2, "lib"),
        ("--json", 2, "--check"),
        ("--inject 5 heal", 2, "--check"),
        ("--check --inject 5 kill n4", 2, "n4"),
        ("--check --inject 5 lose 5%", 2, "lose"),
        ("--check --nodes 1", 2, "--inject"),
        ("--check --from v1 --inject 1 pause n1 --inject 2 resume n1", 2, "working tree"),
        ("--check --from v1 --inject 1 kill n1 --inject 2 start n1", 1, "Elixir is not installed"),
        ("--check --from v1 --inject 1 kill n1 --inject 2 start-alone n1", 1, "Elixir is not"),
        ("--check --from v1 --inject 1 add", 1, "Elixir is not installed"),
        ("mix.exs", 2, "is a file"),
        ("--names a,a", 2, "a@127.0.0.1"),
        ("--names a@10.0.0.1", 2, "a@10.0.0.1"),
        ("--names a@one,b@two", 2, "b@two"),
        ("--names a,,b", 2, "@127.0.0.1"),
        ("--record mix.exs", 2, "exists"),
    ],
)
def test_bad_input_is_rejected_before_anything_starts(
    options: str,
    status: int,
    hint: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(write_project(tmp_path))
    monkeypatch.setenv("PATH", "")
    assert main(["mix", *options.split()]) == status
    assert hint in "".join(capsys.readouterr())
    assert sorted(path.name for path in tmp_path.iterdir()) == ["lib", "mix.exs"]


@pytest.mark.parametrize(
    "options", ["--inject 5 kill n4", "--nodes 1", "--record mix.exs", "--workload absent.exs"]
)
def test_rejected_check_prints_its_error_as_json(
    options: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(write_project(tmp_path))
    assert main(["mix", "--check", "--json", *options.split()]) == 2
    output, errors = capsys.readouterr()
    result = json.loads(output)
    assert not result["passed"]
    assert result["error"]
    assert result["error"] in errors


def test_split_has_that_name_in_text_and_its_released_name_in_json() -> None:
    steps = parse_fault_steps([["1 split n2"], ["2 heal"]], BeamOptions(Path(), nodes=2))
    fault = ", ".join(step.command_for([]) for step in steps)
    assert fault == "split n2@127.0.0.1, heal"

    failure = Failure("not-settled", "split brain", fault)
    result = CheckResult(False, "", [], [], [], 4, [], failures=[failure], injected=[fault])
    document = json.loads(result_to_json(result))
    assert document["injected"] == ["partition n2@127.0.0.1, heal"]
    assert document["failures"][0]["fault"] == document["injected"][0]
    assert document["failures"][0]["text"] == "split brain"
