"""Tests of the parts of the site's build that need no browser and no download."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
from hashlib import sha256
from pathlib import Path
from xml.etree import ElementTree
from zipfile import ZipFile

import pytest

import masterless
from masterless.cli.errors import CommandError
from masterless.site import build, manual, precompile, vendor
from masterless.site.output import RECORD, write_site
from masterless.site.runtime import ROOT
from masterless.site.vendor import PinnedPackage, fetch_package, read_pinned_packages


def contents(directory: Path) -> dict[str, bytes]:
    files = (path for path in directory.rglob("*") if path.is_file() and path.name != RECORD)
    return {str(path.relative_to(directory)): path.read_bytes() for path in files}


def test_the_browser_gets_the_locked_version_of_each_wheel() -> None:
    locked = dict(re.findall(r"(?m)^([\w-]+)==(\S+)", (ROOT / "requirements.lock").read_text()))
    wheels = {pin.name: pin.version for pin in read_pinned_packages() if pin.tool == "pip"}
    assert wheels == {name: locked[name] for name in wheels}


@pytest.mark.slow
def test_the_page_imports_no_package_that_the_browser_lacks() -> None:
    """This needs no Pyodide, so it fails long before a build of the site does."""
    script = """
import importlib, sys
sys.modules.update(dict.fromkeys(sys.argv[1:]))
from masterless.site.precompile import LAZY_MODULES
from tui.tabs.registry import PAINTERS
for name in ("masterless.site.browser", *PAINTERS.values(), *LAZY_MODULES):
    importlib.import_module(name)
"""
    native = ("aiohttp", "cryptography", "httptools", "lmdb", "msgpack", "plotext", "uvloop")
    result = subprocess.run(
        [sys.executable, "-c", script, *native], capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr


def test_a_rebuild_deletes_only_its_own_unchanged_files(tmp_path: Path) -> None:
    write_site(tmp_path, {"index.html": b"1", "old/a.js": b"a", "edited.js": b"b"})
    (tmp_path / "CNAME").write_bytes(b"mine")
    (tmp_path / "edited.js").write_bytes(b"mine")
    write_site(tmp_path, {"index.html": b"2"})
    assert contents(tmp_path) == {"index.html": b"2", "CNAME": b"mine", "edited.js": b"mine"}
    assert not (tmp_path / "old").exists()


def test_a_file_of_the_user_is_never_replaced(tmp_path: Path) -> None:
    (tmp_path / "b").write_bytes(b"mine")
    with pytest.raises(CommandError, match="not written by this command"):
        write_site(tmp_path, {"a": b"1", "b": b"2"})
    assert contents(tmp_path) == {"b": b"mine"}


def test_nothing_outside_the_directory_is_written_or_deleted(tmp_path: Path) -> None:
    site = tmp_path / "site"
    site.mkdir()
    (tmp_path / "outside").write_bytes(b"mine")
    (site / RECORD).write_text(f"{sha256(b'mine').hexdigest()}  ../outside\n")
    write_site(site, {"a": b"1"})
    (site / "manual").symlink_to(tmp_path)
    with pytest.raises(CommandError):
        write_site(site, {"manual/new": b"1"})
    assert sorted(path.name for path in tmp_path.iterdir()) == ["outside", "site"]


@pytest.mark.slow
def test_a_download_is_verified_and_cached(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with ZipFile(wheel := tmp_path / "a.whl", "w") as archive:
        archive.writestr("a.py", "1")
    monkeypatch.setattr(vendor, "cache_directory", lambda: tmp_path / "cache")
    monkeypatch.setattr(vendor, "_download_command", lambda _pin: ["cp", str(wheel), "."])
    pin, reports = (
        PinnedPackage("pip", "a", "1", sha256(wheel.read_bytes()).hexdigest()),
        list[str](),
    )
    assert (
        fetch_package(pin, reports.append) == fetch_package(pin, reports.append) == {"a.py": b"1"}
    )
    assert len(reports) == 1
    (tmp_path / "cache" / pin.digest).write_bytes(b"damaged")
    assert fetch_package(pin, reports.append) == {"a.py": b"1"}
    with pytest.raises(CommandError, match="SHA-256"):
        fetch_package(pin._replace(digest="0" * 64), reports.append)
    assert [path.name for path in (tmp_path / "cache").iterdir()] == [pin.digest]


@pytest.mark.parametrize("tool", ["npm", "pip"])
def test_a_missing_tool_is_named(
    tool: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(vendor, "find_spec", lambda _name: None)
    with pytest.raises(CommandError, match=f"requires {tool}"):
        fetch_package(PinnedPackage(tool, "a", "1", "0" * 64), print)


@pytest.mark.slow
def test_bad_arguments_are_reported_before_the_build(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "index.html").write_text("mine")
    assert masterless.main(["site", str(tmp_path)]) == 2
    assert masterless.main(["site", str(tmp_path / "index.html")]) == 2
    assert masterless.main(["site", str(tmp_path / "new"), "--lessons", str(tmp_path)]) == 2
    assert len(capsys.readouterr().err.splitlines()) == 3
    assert contents(tmp_path) == {"index.html": b"mine"}


@pytest.mark.parametrize("url", ["example.org", "https://", "https://example.org/#lessons"])
def test_an_invalid_address_is_reported_before_the_build(
    url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    forbid_building(monkeypatch)
    with pytest.raises(SystemExit, match="2"):
        masterless.main(["site", str(tmp_path), "--url", url])
    assert "--url" in capsys.readouterr().err


def forbid_building(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(build, "build_site", lambda *_: pytest.fail("the build started"))


@pytest.mark.parametrize(
    ("file", "directory"),
    [
        ("a", "a/b/c"),
        ("manual", "."),
        ("assets", "."),
        ("licenses.txt", "."),
        ("lessons.html", "."),
    ],
)
def test_a_file_in_the_way_is_reported_before_the_build(
    file: str,
    directory: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    forbid_building(monkeypatch)
    (tmp_path / file).write_text("mine")
    assert masterless.main(["site", str(tmp_path / directory)]) == 2
    assert f"{tmp_path / file} " in capsys.readouterr().err


@pytest.mark.slow
def test_a_failing_lesson_is_reported_before_the_build(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    forbid_building(monkeypatch)
    lesson = (
        '---\ntitle: Ours\n---\n\nLook\n===\n\n```cue\nstart nodes=3 answers=0\non key\nsay "Kill n3."\nkill n3\n```\n'
        "```claim\nNine nodes were stopped: stops = 9 at end\n```\n"
    )
    (tmp_path / "ours.md").write_text(lesson, "utf-8-sig", newline="\r\n")
    assert masterless.main(["site", str(tmp_path / "new"), "--lessons", str(tmp_path)]) == 1
    assert "Nine nodes were stopped" in capsys.readouterr().out


def test_an_existing_nojekyll_file_is_kept(tmp_path: Path) -> None:
    (tmp_path / ".nojekyll").write_bytes(b"\n")
    write_site(tmp_path, {".nojekyll": b"", "a": b"1"})
    assert contents(tmp_path) == {".nojekyll": b"\n", "a": b"1"}


def test_a_damaged_line_of_the_record_is_ignored(tmp_path: Path) -> None:
    (tmp_path / RECORD).write_bytes(b"00  a\0\0")
    write_site(tmp_path, {"a": b"1"})
    assert contents(tmp_path) == {"a": b"1"}


@pytest.mark.slow
@pytest.mark.parametrize("error", [KeyboardInterrupt(), CommandError("no npm", 1)])
def test_a_build_that_stops_does_not_wait_for_the_manual(
    error: BaseException, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started, finished = tmp_path / "started", tmp_path / "finished"
    script = (
        f"import time; open({str(started)!r}, 'w'); time.sleep(20); open({str(finished)!r}, 'w')"
    )
    (tmp_path / "masterless").mkdir()
    (tmp_path / "masterless/__main__.py").write_text(script)

    def stop(*_: object) -> None:
        deadline = time.monotonic() + 60
        while not started.exists() and time.monotonic() < deadline:
            time.sleep(0.01)
        raise error

    monkeypatch.setattr(manual, "ROOT", tmp_path)
    monkeypatch.setattr(manual, "build_pages", lambda *_: None)
    monkeypatch.setattr(build, "require_program_path", lambda *_: sys.executable)
    monkeypatch.setattr(build, "live_page_files", stop)
    with pytest.raises(type(error)):
        build.build_site((), print)
    assert started.exists()
    assert not finished.exists()


@pytest.mark.parametrize("length", [0, 16, 30])
def test_truncated_bytecode_is_compiled_again(
    length: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(precompile, "CACHE", tmp_path)
    path = precompile.cached_bytecode("a.py", b"a = 1")
    path.write_bytes(path.read_bytes()[:length])
    assert precompile.cached_bytecode("a.py", b"a = 1").stat().st_size > length


@pytest.mark.slow
def test_the_loading_picture_shows_the_value_on_its_three_replicas() -> None:
    texts = list(ElementTree.fromstring(build._render_loading_picture()).itertext())
    assert {"n1", "n2", "n3", "n4", "n5"} <= set(texts)
    assert texts.count("milk") == 3


@pytest.mark.slow
def test_a_killed_build_leaves_no_directory(tmp_path: Path) -> None:
    tool = "mktemp -d; kill -9 $PPID; exec sleep 100"
    script = f"""
from masterless.site.vendor import run_tool, scratch_directory
with scratch_directory() as directory:
    run_tool("test", "sh", "-c", {tool!r}, directory=directory)
"""
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    killed = subprocess.run([sys.executable, "-c", script], cwd=ROOT, env=environment, check=False)
    assert killed.returncode == -9
    deadline = time.monotonic() + 60
    while any(tmp_path.iterdir()):
        assert time.monotonic() < deadline
        time.sleep(0.05)
