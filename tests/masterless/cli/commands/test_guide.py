"""The `help` and `completion` commands, and the suggestions for misspelled arguments."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

import masterless
from cluster.lab.directory import write_http_addresses
from masterless.cli.commands.guide import adapt_for_terminal
from tui.help import manual_pages
from tui.help.code_index import finding_names, refers_to
from tui.help.manual_pages import find_section, pages_named
from tui.help.manual_search import search_manual


def run(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    assert masterless.main(list(words)) == 0
    return capsys.readouterr().out


def usage_error(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    with pytest.raises(SystemExit) as raised:
        masterless.main(list(words))
    assert raised.value.code == 2
    return capsys.readouterr().err


@pytest.fixture
def installed_manual(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Install a fake manual in which the text of each page is that page's file path."""
    names = "README concepts/rooms applications/rooms concepts/quorum reference/status inspect/etcd"
    for name in names.split():
        path = tmp_path / f"{name}.md"
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"# Title\n\nText of {name}.\n")
    monkeypatch.setattr(manual_pages, "INSTALLED_DOCS", tmp_path)
    monkeypatch.setattr(manual_pages, "ROOT", tmp_path)


def test_help_lists_every_page(capsys: pytest.CaptureFixture[str]) -> None:
    listing = run(capsys, "help")
    assert manual_pages.page_files()
    assert set(manual_pages.page_files()) - set(re.findall(r"[\w/-]+", listing)) == {"index"}


@pytest.mark.slow
@pytest.mark.usefixtures("installed_manual")
@pytest.mark.parametrize(
    ("topic", "expected"),
    [
        ("concepts/rooms", "Text of concepts/rooms."),
        ("applications/rooms", "Text of applications/rooms."),
        ("docs/concepts/rooms.md", "Text of concepts/rooms."),
        ("rooms", "masterless help applications/rooms"),
        ("index", "Text of README."),
        ("Etcd", "Text of inspect/etcd."),
        ("quorum", "sloppy quorum"),
        ("status", "usage: masterless status"),
        ("status", "masterless help reference/status"),
    ],
)
def test_help_resolves_pages_commands_and_terms(
    topic: str, expected: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert expected in run(capsys, "help", topic)


@pytest.mark.slow
def test_help_shows_only_the_section_of_an_anchor(capsys: pytest.CaptureFixture[str]) -> None:
    page = "addons/mix"
    assert masterless.main(["help", "docs/addons/mix.md#follow-your-applications-messages"]) == 0
    section = capsys.readouterr().out.split()
    assert masterless.main(["help", page]) == 0
    whole = capsys.readouterr().out.split()
    assert page in section
    assert len(section) < len(whole)
    assert " ".join(section[:10]) in " ".join(whole)


def test_a_section_includes_its_subsections_and_its_code() -> None:
    wanted = "## Two words\n```sh\n# a comment\n```\n### Part\ntext"
    assert find_section(f"# Title\n{wanted}\n\n## Next\n", "two-words") == wanted
    assert find_section(wanted, "a-comment") == find_section(wanted, "") == ""


def test_help_rejects_a_long_text_without_repeating_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert masterless.main(["help", *(f"node{number}" for number in range(100))]) == 2
    assert "node50" not in capsys.readouterr().err


@pytest.mark.slow
def test_a_page_takes_precedence_over_the_plural_of_a_term(
    capsys: pytest.CaptureFixture[str],
) -> None:
    page = run(capsys, "help", "keys")
    assert page.startswith(run(capsys, "help", "applications/keys").rstrip())
    assert "masterless help key " in page


@pytest.mark.slow
@pytest.mark.parametrize("topic", [(), ("quorum",), ("terms",), ("window",)])
def test_help_wraps_to_a_narrow_terminal(
    topic: tuple[str, ...], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    assert [line for line in run(capsys, "help", *topic).splitlines() if len(line) > 40] == []


@pytest.mark.usefixtures("installed_manual")
def test_links_become_the_command_that_shows_the_linked_page() -> None:
    text = "[A](rooms.md#keys), [B](../applications/rooms.md), [C](#x), ![D](d.svg), `./demo.sh up`"
    shown = (
        "A (`m help concepts/rooms#keys`), B (`m help applications/rooms`), "
        "C (`m help concepts/quorum#x`), (Image: D), `m up`"
    )
    assert adapt_for_terminal(text, "m", "concepts/quorum") == shown


@pytest.mark.usefixtures("installed_manual")
def test_a_link_to_a_file_says_where_the_file_is(tmp_path: Path) -> None:
    shown = adapt_for_terminal("[A](../examples/a.yaml), [B](../../b.py)", "m", "concepts/quorum")
    assert shown.startswith("A (`docs/examples/a.yaml`), B (`b.py`)")
    assert str(tmp_path) in shown


@pytest.mark.slow
@pytest.mark.long
def test_every_address_that_a_page_prints_resolves(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    pages = manual_pages.page_files()
    addresses: set[str] = set()
    for page, path in pages.items():
        adapted = adapt_for_terminal(path.read_text("utf-8"), "masterless", page)
        printed = set(re.findall(r"`masterless help ([a-z][^`\s]*)`", adapted))
        # A narrow column must not cut an address.
        words = set(re.findall(r"[\w/#-]+", run(capsys, "help", page)))
        assert printed <= words, page
        addresses |= printed
    assert any("#" in address for address in addresses)
    for address in sorted(addresses):
        page, _, anchor = address.partition("#")
        if anchor:
            assert find_section(pages[page].read_text("utf-8"), anchor), address
        elif not pages_named(page) and not any(refers_to(page, name) for name in finding_names()):
            assert page.isalpha(), address
            run(capsys, "help", page)  # A term, or an example of a search.


@pytest.mark.slow
@pytest.mark.usefixtures("installed_manual")
def test_a_short_name_takes_an_anchor(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "concepts/rooms.md").write_text("# Rooms\n\nFirst.\n\n## Owners\n\nSecond.\n")
    section = run(capsys, "help", "rooms#owners")
    assert "Second." in section
    assert "First." not in section


def test_an_unknown_section_is_an_error_that_lists_the_sections(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert masterless.main(["help", "operations/upgrade#nope"]) == 2
    output = capsys.readouterr()
    assert not output.out
    assert "operations/upgrade#upgrade-node-by-node" in output.err


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "page"),
    [
        ("inspect/redis", "addons/redis"),
        ("teaching/talk", "guide/give-the-talk"),
        ("operations/maintenence#drain-a-node", "operations/maintenance"),
    ],
)
def test_an_unknown_page_gets_the_pages_with_a_similar_last_part(
    name: str, page: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert masterless.main(["help", name]) == 2
    assert f"did you mean {page}? `masterless help` lists" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.usefixtures("installed_manual")
def test_the_words_of_an_unknown_page_are_searched_for(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "a.md").write_text("# A\n\n## Keys\n\nStore your data.\n")
    output = " ".join(run(capsys, "help", "store-data").split())
    assert "`masterless help` lists the pages" in output
    assert "Keys (masterless help a#keys)" in output


@pytest.mark.usefixtures("installed_manual")
def test_an_excerpt_is_plain_text_or_one_whole_row(tmp_path: Path) -> None:
    meaning = "long " * 30 + "meaning"
    (tmp_path / "a.md").write_text(
        "# A\n\nA *drain* is `./demo.sh drain`, `*x*` or `./demo.sh test`.\n\n"
        f"| Alert | Meaning |\n|---|---|\n| One | a |\n| `Two` | {meaning} |\n| Three | c |\n"
    )
    assert search_manual("drain", "m")[0].excerpt == "A drain is m drain, *x* or ./demo.sh test."
    assert search_manual("Two")[0].excerpt == f"Two: {meaning}."


@pytest.mark.slow
def test_commands_for_a_clone_keep_the_script(capsys: pytest.CaptureFixture[str]) -> None:
    install = " ".join(run(capsys, "help", "install").split())
    assert "needs no installation: ./demo.sh " in install
    assert "masterless completion --help" in install
    assert "masterless test" not in run(capsys, "help", "contributing/development")


def test_the_name_of_the_script_stays_where_it_is_no_command() -> None:
    text = "`./demo.sh` needs no installation.\n```sh\n./demo.sh\n```"
    assert adapt_for_terminal(text, "m") == "`./demo.sh` needs no installation.\n```sh\nm\n```"


@pytest.mark.slow
def test_misspelled_argument_gets_a_suggestion(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert "did you mean status?" in usage_error(capsys, "stauts", "7400")
    assert "did you mean status?" in usage_error(capsys, "STATUS", "7400")
    assert "did you mean --watch?" in usage_error(capsys, "status", "7400", "--wacth")
    assert masterless.main(["help", "room1"]) == 2
    assert "did you mean room" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize("option", ["--advertise-window", "--keep-places"])
def test_option_with_another_meaning_is_not_suggested(
    option: str, capsys: pytest.CaptureFixture[str]
) -> None:
    error = usage_error(capsys, "node", "--name", "n1", "--data", "unused", option)
    assert option in error
    assert "did you mean" not in error


@pytest.mark.slow
def test_help_for_a_command_ignores_letter_case(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(capsys, "help", "Node") == run(capsys, "help", "node")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "page"),
    [
        (("backup",), "operations/maintenance"),
        (("CLUSTERDOWN",), "addons/redis"),
        (("rotate", "secret"), "operations/security"),
        (("eventual", "consistency"), "concepts/replication"),
        (("leader", "election"), "concepts/architectures"),
        (("read-your-writes",), "reference/guarantees"),
        (("compare", "and", "swap"), "reference/guarantees"),
        (("fault", "tolerance"), "reference/guarantees"),
        (("quorum",), "concepts/replication"),
        (("R+W", "overlaps"), "concepts/replication"),
    ],
)
def test_help_names_the_page_that_explains_a_topic_first(
    words: tuple[str, ...], page: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert re.findall(r"masterless\s+help\s+([\w/-]+)", run(capsys, "help", *words))[0] == page


@pytest.mark.usefixtures("installed_manual")
def test_search_ranks_headings_first_and_ignores_markup(tmp_path: Path) -> None:
    (tmp_path / "a.md").write_text(
        "# A\n\nA rolling\n`restart` is [safe](hidden.md).\n\n```sh\n# comment\n```\n\n"
        "## Rolling restarts\n\n<!-- hidden -->Text.\n\n## Apart\n\nRestart it while it is rolling.\n"
    )

    def headings(query: str) -> list[str]:
        return [result.heading for result in search_manual(query)]

    assert headings("ROLLING restart") == ["Rolling restarts", "A"]
    assert headings("while restart") == ["Apart"]
    assert headings("comment") == ["A"]
    assert headings("hidden") == headings("olling") == headings("(.*") == headings(" ") == []


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_each_shell_parses_its_completion_script(
    shell: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    script = tmp_path / "completion"
    script.write_text(run(capsys, "completion", shell))
    assert "--reduced-motion" in script.read_text() or "reduced-motion" in script.read_text()
    if shutil.which(shell) is None:
        pytest.skip(f"{shell} is not installed")
    subprocess.run([shell, "-n", str(script)], check=True, timeout=60)


def test_files_and_folders_are_completed(capsys: pytest.CaptureFixture[str]) -> None:
    script = run(capsys, "completion", "bash")
    assert "_shtab_masterless_up___data_COMPGEN=_shtab_compgen_dirs" in script
    assert "_shtab_masterless_status___password_file_COMPGEN=_shtab_compgen_files" in script


@pytest.mark.slow
def test_bash_completes_an_address_beyond_its_colon(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Completion must handle HOST:PORT, although bash splits words at a colon."""
    if shutil.which("bash") is None:
        pytest.skip("bash is not installed")
    program = tmp_path / "masterless"
    program.write_text("#!/bin/sh\necho 127.0.0.1:7400 127.0.0.1:8500\n")
    program.chmod(0o755)
    typed = "COMP_WORDS=(masterless status 127.0.0.1 : 7) COMP_CWORD=4; "
    ask = '$(complete -p masterless | sed "s/.*-F //; s/ .*//") masterless 7 :; '
    script = run(capsys, "completion", "bash") + typed + ask + 'echo "${COMPREPLY[@]}"'
    path = f"{tmp_path}:{os.environ['PATH']}"
    ran = subprocess.run(
        ["bash", "-c", script], capture_output=True, text=True, check=True, env={"PATH": path}
    )
    assert ran.stdout == "7400\n"


def test_addresses_of_running_clusters_are_completed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    lab = tmp_path / "masterless-1-2"
    lab.mkdir()
    write_http_addresses(lab, ["127.0.0.1:7400", "127.0.0.1:7401"])
    assert run(capsys, "completion", "addresses").split()[-2:] == [
        "127.0.0.1:7400",
        "127.0.0.1:7401",
    ]


@pytest.mark.usefixtures("installed_manual")
def test_search_prefers_the_named_page_and_finds_options_in_tables(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "a.md").write_text(
        "## Undo in step mode\n\n| A | B |\n|---|--:|\n| `--n` | Count |\n"
    )
    (tmp_path / "step-mode.md").write_text("# Stepping\n\nUse step mode.\n")
    assert [result.page for result in search_manual("step mode")] == ["step-mode", "a"]
    assert run(capsys, "help", "--n").splitlines()[1].strip() == "--n: Count."


def test_code_that_looks_like_a_link_is_shown_unchanged() -> None:
    text = "```python\nhandlers[kind](event)\n```"
    assert adapt_for_terminal(text, "m") == text
