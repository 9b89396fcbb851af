"""Tests of how `mix --from` obtains the old version without changing the user's files."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from cluster.lab.beam.cluster import BeamLab, is_elixir_installed
from cluster.lab.beam.logs import read_tail
from cluster.lab.beam.old_version import prepare_old_version
from cluster.lab.beam.options import BeamOptions
from cluster.lab.lab_facts import LabError, LabFactEmitter
from tests.masterless.mix.projects import MIX, commit_all, file_states, git, write_project

NO_BUSY_WAITING = {"ERL_FLAGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"}
PRINT_VERSIONS = """
secret = Application.fetch_env!(:tiny, :secret)
IO.puts(Enum.join([Fetched.version(), Inside.version(), Outside.version(), secret, File.cwd!()], " "))
"""
VERSION_MANAGER = """#!/bin/sh
grep -q 'elixir installed' .tool-versions || { echo "No preset version installed"; exit 126; }
PATH='{path}' MIX_BUILD_ROOT='{build}' exec {program} "$@"
"""
RELOAD = """
Mix.Task.rerun("compile.elixir", ["--force"])
System.cmd("mix", ["compile", "--force"], stderr_to_stdout: true)
try do
  Code.compile_file("lib/version.ex")
rescue
  RuntimeError -> :ok
end
IO.puts("runs #{apply(Tiny.Version, :name, [])}")
"""
pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested"),
]


def write_library(folder: Path, version: str) -> Path:
    module = folder.name.capitalize()
    (folder / "lib").mkdir(parents=True, exist_ok=True)
    (folder / "lib/library.ex").write_text(f'defmodule {module}, do: def(version, do: "{version}")')
    (folder / "mix.exs").write_text(
        f"defmodule {module}.MixProject do\n use Mix.Project\n"
        f' def project, do: [app: :{folder.name}, version: "1.0.0"]\nend'
    )
    return folder


def depend_on(application: Path, dependencies: str) -> None:
    (application / "mix.exs").write_text(
        MIX.replace("app: :tiny", f"app: :tiny, deps: [{dependencies}]")
    )


def mix(project: Path, *arguments: str) -> None:
    subprocess.run(["mix", *arguments], cwd=project, check=True, capture_output=True)


@asynccontextmanager
async def lab_for(project: Path) -> AsyncGenerator[BeamLab]:
    lab = BeamLab(
        BeamOptions(project, 1, environment=NO_BUSY_WAITING), LabFactEmitter(lambda _fact: None)
    )
    try:
        yield lab
    finally:
        await lab.stop()


async def test_umbrella_in_a_subdirectory_runs_with_its_old_dependencies(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    remote = write_library(tmp_path / "fetched", "1")
    commit_all(remote)
    outside = write_library(tmp_path / "outside", "only")
    repository = tmp_path / "my repository"
    project = write_project(repository / "server", PRINT_VERSIONS, umbrella=True)
    depend_on(
        project / "apps/tiny",
        f'{{:fetched, git: "{remote}"}}, {{:inside, path: "../../../inside"}}, '
        f'{{:outside, path: "../../../../{outside.name}"}}',
    )
    write_library(repository / "inside", "1")
    (repository / ".gitignore").write_text("deps\n_build\nsecret.exs\n")
    (project / "config").mkdir()
    (project / "config/config.exs").write_text('import Config\nimport_config "secret.exs"')
    (project / "config/secret.exs").write_text('import Config\nconfig :tiny, secret: "local"')
    mix(project, "deps.get")
    commit_all(repository)
    commit_all(write_library(remote, "2"))
    write_library(repository / "inside", "2")
    mix(project, "deps.update", "fetched")
    shutil.rmtree(remote)
    monkeypatch.setenv("GIT_INDEX_FILE", str(repository / ".git/index"))  # As in a hook.
    before = file_states(tmp_path)

    async with lab_for(project) as lab:
        lab.old = await prepare_old_version(lab, "HEAD", report=print)
        await lab.compile(build=lab.old)
        await lab.compile()
        (node,) = await lab.start_nodes()
        assert f"1 1 only local {project}" in read_tail(lab.log_path(node.name))
        await lab.apply("kill", node.name)
        await lab.apply("start", node.name)
        assert f"2 2 only local {project}" in read_tail(lab.log_path(node.name))
    assert file_states(tmp_path) == before


async def test_revision_of_a_shallow_clone_has_its_submodule_and_tags(tmp_path: Path) -> None:
    library = write_library(tmp_path / "inside", "1")
    commit_all(library)
    origin = write_project(tmp_path / "origin")
    commit_all(origin)
    git(origin, "submodule", "add", str(library))
    commit_all(origin)
    git(origin, "tag", "-am", "Release", "v1")
    git(tmp_path, "clone", "--depth=1", "--recurse-submodules", origin.as_uri(), "clone")
    async with lab_for(tmp_path / "clone") as lab:
        old = await prepare_old_version(lab, "v1", report=print)
        assert (old.project / "inside/mix.exs").is_file()
        assert git(old.project, "describe") == "v1"


async def test_old_node_keeps_its_code_despite_reloaders_and_an_old_pin(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The shims select a version by their directory as asdf's do, and set variables as mise's do."""
    shims = tmp_path / "shims"
    shims.mkdir()
    for program in ("elixir", "mix"):
        script = VERSION_MANAGER.replace("{path}", os.environ["PATH"]).replace("{program}", program)
        (shims / program).write_text(script.replace("{build}", str(tmp_path / "build")))
        (shims / program).chmod(0o700)
    monkeypatch.setenv("PATH", str(shims), prepend=os.pathsep)
    project = write_project(tmp_path / "app", RELOAD)
    version = project / "lib/version.ex"
    version.write_text('defmodule Tiny.Version, do: def(name, do: "old")')
    (project / ".tool-versions").write_text("elixir removed")
    commit_all(project)
    version.write_text('defmodule Tiny.Version, do: def(name, do: "newer")')
    (project / ".tool-versions").write_text("elixir installed")

    async with lab_for(project) as lab:
        lab.old = await prepare_old_version(lab, "HEAD", report=print)
        await lab.compile(build=lab.old)
        await lab.compile()
        (node,) = await lab.start_nodes()
        for build in (lab.old, lab.current):
            lab.next_build = build
            await lab.apply("kill", node.name)
            await lab.apply("start", node.name)
        log = read_tail(lab.log_path(node.name))
    assert [line for line in log if line.startswith("runs")] == [
        "runs old",
        "runs old",
        "runs newer",
    ]


@pytest.mark.parametrize(
    ("source", "dependencies", "kind"),
    [
        ("no-such-tag", "", "bad-revision"),
        ("--help", "", "bad-revision"),
        ("", "", "bad-revision"),
        ("^HEAD", "", "bad-revision"),  # For git, this excludes a commit from a range.
        ("HEAD~1", "", "bad-revision"),  # This revision has no mix.exs.
        ("HEAD", '{:gone, path: "../gone"}', "missing-dependency"),
        ("HEAD", '{:gone, git: "#{__DIR__}/../gone"}', "missing-dependency"),
    ],
)
async def test_unusable_revision_is_rejected(
    tmp_path: Path, source: str, dependencies: str, kind: str
) -> None:
    project = tmp_path / "app"
    project.mkdir()
    commit_all(project)
    depend_on(write_project(project), dependencies)
    commit_all(project)
    depend_on(project, "")
    async with lab_for(project) as lab:
        with pytest.raises(LabError) as raised:
            await prepare_old_version(lab, source, report=print)
    assert raised.value.kind == kind


async def test_an_empty_revision_is_named_as_empty(tmp_path: Path) -> None:
    """A script passes an empty value if its shell variable is unset."""
    async with lab_for(write_project(tmp_path)) as lab:
        with pytest.raises(LabError, match="--from: The value is empty"):
            await prepare_old_version(lab, "", report=pytest.fail)
