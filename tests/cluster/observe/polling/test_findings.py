"""Tests of the rule that a symptom gets no guessed cause if another alarm explains it."""

import pytest

from cluster.observe.polling.findings import without_second_cause
from cluster.values.observer.findings import Finding

SLOW = Finding("answers-slow", "Slow", "measured; guessed", ("n1", "n2"), short_cause="measured", next_step="check")  # fmt: skip


def test_explained_symptom_keeps_only_its_measurement() -> None:
    finding = without_second_cause(SLOW, {"n1", "n2", "n3"})
    assert (finding.cause, finding.next_step, finding.alarm) == ("measured", "", True)


@pytest.mark.parametrize("explained", [set(), {"n1"}])
def test_symptom_of_an_unexplained_node_keeps_its_advice(explained) -> None:
    assert without_second_cause(SLOW, explained) == SLOW
