"""The pictures show what their pages promise, and come from the commands on those pages."""

from __future__ import annotations

import re
import shlex

import pytest

from tests.docs.external_screenshots import MIX_PAGE, mix_check_command
from tests.docs.printed_commands import DOCS, command_above


def text_of(picture: str) -> str:
    svg = (DOCS / "images" / f"{picture}.svg").read_text("utf-8")
    return " ".join(re.sub(r"<[^>]*>", " ", svg).split())


def test_readme_prints_the_same_mix_command_as_the_manual() -> None:
    readme = (DOCS.parent / "README.md").read_text("utf-8")
    assert f"`./demo.sh {shlex.join(command_above(MIX_PAGE, 'mix'))}`" in readme


def test_picture_of_mix_runs_the_project_and_workload_that_are_printed_above_it() -> None:
    check = mix_check_command()
    assert check[: check.index("--check")] == command_above(MIX_PAGE, "mix")


@pytest.mark.parametrize(
    ("picture", "pattern"),
    [
        ("mix", "DATA LOSS.*a second :cart starts"),
        ("messages", "2nd ack.*quorum: 2 of 3.*saved.*late reply"),
        ("write", "put greeting = hello.*2nd ack.*saved.*quorum: 2 of 3"),
        ("members", "n4 is dead.*gossip from"),
        ("slide", "n4 is silent.*n4 is suspect.*alive!"),
        ("inspect", "n4 is stopped or cut off.*Messages.*History.*n2 restarted.*SIMULATED"),
        ("start", "Guided demo.*to kill n4.*demo/cart.*quorum: 2 of 3"),
        ("hint", "n2 keeps a hint.*hint for n4.*outdated"),
        ("kill", "n4 was killed.*Ring.*Membership.*Messages.*Recovery"),
        ("node", r"removal from ring after 20\.0 s dead"),  # The timing of `demo`
        ("split", r"NETWORK SPLIT.*Messages.*put (\w+).*hint \1"),
        ("siblings", "bread.*honey|honey.*bread"),
        ("split-brain", "(?i)two masters"),
    ],
)
def test_picture_shows_what_its_caption_promises(picture: str, pattern: str) -> None:
    assert re.search(pattern, text_of(picture))


@pytest.mark.parametrize("picture", ["cassandra", "couchdb"])
def test_picture_of_mock_servers_says_so(picture: str) -> None:
    assert "mock servers" in text_of(picture)
    assert "LIVE" not in text_of(picture)
