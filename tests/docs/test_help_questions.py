"""`help` leads with a page that answers a new user's question.

If a test fails after you reword a page, give the answer a heading with the question's words.
"""

from __future__ import annotations

import re

import pytest

import masterless


@pytest.mark.slow
@pytest.mark.parametrize(
    ("question", "pages"),
    [
        ("what is a room", ["concepts/rooms"]),
        ("inspect the demo", ["inspect-a-cluster"]),
        ("How do I inspect the running demo?", ["inspect-a-cluster"]),
        ("Why does a second PUT keep both values?", ["keys", "conflicts"]),
        ("How do I start the talk at part 4?", ["give-the-talk"]),
        ("How do I make the demo end in CI?", ["local-cluster"]),
        ("What changed in this version?", ["upgrade"]),
        ("MasterlessNodeDown", ["monitoring"]),
        ("How do I keep my data between runs?", ["local-cluster"]),
        ("Can I list keys?", ["applications/keys"]),
        ("How do I run seven nodes?", ["local-cluster"]),
        ("How do I change the number of nodes?", ["local-cluster"]),
        ("How do I slow the pictures down?", ["guide/dashboard"]),
        ("What are strict quorums?", ["getting-started", "replication"]),
        ("The port is already in use", ["local-cluster"]),
        ("Where does the demo keep its files?", ["install"]),
        ("How do I uninstall it?", ["install"]),
        ("How do I replace a node?", ["maintenance"]),
    ],
)
def test_help_leads_with_the_page_that_answers_a_question(
    question: str, pages: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["help", *question.split()]) == 0
    first = re.findall(r"masterless\s+help\s+([\w/-]+)", capsys.readouterr().out)[0]
    assert any(f"/{first}".endswith(f"/{page}") for page in pages), first
