"""Tests of demo.sh: one-time setup, error messages and the fast path.

The tests run a copy with stub tools, so nothing is downloaded. The real installation is marked
slow.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from mmap import ACCESS_READ, mmap
from pathlib import Path

import pytest

from masterless import PACKAGES

ROOT = Path(__file__).parents[3]
TOOLS = [
    "sh",
    "dirname",
    "cmp",
    "sed",
    "awk",
    "cat",
    "rm",
    "rmdir",
    "cp",
    "mv",
    "mkdir",
    "chmod",
    "ln",
    "readlink",
    "grep",
    "ps",
    "sleep",
]

STUB_PYTHON = '#!/bin/sh\ncase "$1" in -c|-m) exit 0 ;; esac\necho "ran $@"\n'
STUB_SYSTEM_PYTHON = """#!/bin/sh
case "$1 $2" in "-c import signal, venv"*) mkdir -p "$3/bin" && cp "$STUB_PYTHON" "$3/bin/python" ;; esac
"""
STUB_UV = """#!/bin/sh
echo "uv $1" >> "$UV_LOG"
if [ "$1" = venv ]; then
    for last; do :; done
    mkdir -p "$last/bin"
    cp "$STUB_PYTHON" "$last/bin/python"
elif [ -n "${UV_FAILS:-}" ]; then
    exit 1
fi
"""


class Checkout:
    """A copy of demo.sh in a directory with a space in its name, with a controlled PATH."""

    def __init__(self, tmp: Path) -> None:
        self.root = tmp / "a check out"
        self.bin = tmp / "bin"
        self.log = tmp / "uv.log"
        self.bin.mkdir()
        self.root.mkdir()
        for name in ("demo.sh", "requirements.lock", "masterless/__main__.py"):
            shutil.copy(ROOT / name, self.root)
        for tool in TOOLS:
            found = shutil.which(tool)
            assert found, tool
            (self.bin / tool).symlink_to(found)
        self.stub_python = self.tool("stub-python", STUB_PYTHON)

    def copy_source(self) -> None:
        """Copy the project's Python packages into this checkout. Only the tests that run a real
        Python interpreter need them.
        """
        for name in PACKAGES:
            shutil.copytree(ROOT / name, self.root / name, ignore=shutil.ignore_patterns("*.pyc"))

    def tool(self, name: str, text: str) -> Path:
        path = self.bin / name
        path.write_text(text)
        path.chmod(0o755)
        return path

    def run(
        self, *words: str, by: Path | None = None, **environ: str
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [str(by or self.root / "demo.sh"), *words],
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
            cwd=self.bin,
            env={
                "PATH": str(self.bin),
                "UV_LOG": str(self.log),
                "STUB_PYTHON": str(self.stub_python),
                **environ,
            },
        )

    def interrupt(self) -> None:
        """Create the files that an interrupted installation leaves behind."""
        (self.venv / "masterless-installing").touch()
        (self.venv / "masterless-run.lock").unlink()
        (self.venv / "half a package").touch()

    @property
    def venv(self) -> Path:
        return self.root / ".venv"

    def uv_calls(self) -> list[str]:
        calls = self.log.read_text().split("\n")[:-1] if self.log.exists() else []
        self.log.unlink(missing_ok=True)
        return calls


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    """Return a test checkout whose PATH has the `uv` package manager but no Python."""
    made = Checkout(tmp_path)
    made.tool("uv", STUB_UV)
    return made


@pytest.mark.slow
def test_only_the_first_run_installs(checkout: Checkout) -> None:
    script = checkout.root / "masterless/__main__.py"
    first = checkout.run("kv", "get", "a key")
    assert first.stdout == f"ran -S {script} kv get a key\n"
    assert "first time only" in first.stderr
    assert checkout.uv_calls() == ["uv venv", "uv pip"]
    second = checkout.run()
    assert second.stdout == f"ran -S {script} demo\n"
    assert second.stderr == ""
    assert checkout.uv_calls() == []


def test_script_passes_its_name_to_the_program(checkout: Checkout) -> None:
    script = STUB_PYTHON.replace('"ran $@"', '"$MASTERLESS_PROG"')
    checkout.tool("stub-python", script)
    assert checkout.run("status").stdout == "./demo.sh\n"


@pytest.mark.slow
def test_a_changed_lock_is_installed_into_the_same_environment(checkout: Checkout) -> None:
    checkout.run()
    checkout.uv_calls()
    with (checkout.root / "requirements.lock").open("a") as lock:
        lock.write("# changed\n")
    assert checkout.run().returncode == 0
    assert checkout.uv_calls() == ["uv pip"]


@pytest.mark.slow
def test_interrupted_installation_is_redone(checkout: Checkout) -> None:
    checkout.run()
    checkout.uv_calls()
    checkout.interrupt()
    assert checkout.run().returncode == 0
    assert checkout.uv_calls() == ["uv venv", "uv pip"]
    assert not (checkout.venv / "half a package").exists()


@pytest.mark.slow
def test_environment_is_recreated_if_its_python_was_removed(
    checkout: Checkout,
) -> None:
    checkout.run()
    checkout.uv_calls()
    python = checkout.venv / "bin" / "python"
    python.unlink()
    python.symlink_to("/usr/bin/python-of-last-year")
    assert checkout.run("status").stdout.endswith(" status\n")
    assert checkout.uv_calls() == ["uv venv", "uv pip"]


@pytest.mark.slow
def test_tests_run_after_the_checkout_is_moved(checkout: Checkout) -> None:
    """Moving the checkout breaks installed scripts, whose shebang has an absolute path. The tests
    must still run.
    """
    checkout.run()
    for name, first in (
        ("ruff", "/bin/sh"),
        ("pyrefly", "/bin/sh"),
        ("lint-imports", "/old/python"),
    ):
        script = checkout.venv / "bin" / name
        script.write_text(f"#!{first}\n")
        script.chmod(0o755)
    ran = checkout.run("test")
    assert ran.returncode == 0, ran.stderr
    assert "lint-imports --no-cache" in ran.stdout


@pytest.mark.slow
def test_failed_check_fails_the_command_but_does_not_hide_the_tests(checkout: Checkout) -> None:
    assert checkout.run("test", "--install").returncode == 0
    python = STUB_PYTHON.replace("-c|-m", "-c")
    for name, text in (("ruff", "#!/bin/sh"), ("pyrefly", "#!/bin/sh\nexit 1"), ("python", python)):
        script = checkout.venv / "bin" / name
        script.write_text(text)
        script.chmod(0o755)
    ran = checkout.run("test")
    assert "ran -m pytest -n" in ran.stdout
    assert ran.returncode == 1
    assert "pyrefly" in ran.stderr


@pytest.mark.slow
def test_invalid_test_arguments_fail_before_the_checks(checkout: Checkout) -> None:
    assert checkout.run("test", "--install").returncode == 0
    (checkout.venv / "bin/python").write_text('#!/bin/sh\ncase "$*" in *--bogus) exit 4 ;; esac\n')
    ran = checkout.run("test", "--bogus")
    assert (ran.returncode, ran.stdout) == (1, "")


@pytest.mark.slow
@pytest.mark.parametrize(
    "path",
    ["tests/cluster/protocol/store", "tests/cluster/protocol/store/test_ring.py::test_owners"],
)
def test_only_the_first_run_of_all_tests_compiles_them(checkout: Checkout, path: str) -> None:
    assert checkout.run("test", "--install").returncode == 0
    for folder in ("cluster/protocol/store", "__pycache__"):
        (checkout.root / "tests" / folder).mkdir(parents=True)
    (checkout.root / "tests/cluster/protocol/store/test_ring.py").touch()
    log = checkout.root / "calls"
    for name in ("ruff", "pyrefly", "python"):
        script = checkout.venv / "bin" / name
        script.write_text(f'#!/bin/sh\necho "$@" >>"{log}"\n')
        script.chmod(0o755)

    def count_collections(*arguments: str) -> int:
        log.write_text("")
        assert checkout.run("test", *arguments).returncode == 0
        return log.read_text().count("--collect-only")

    assert count_collections("-x", path) == 0
    assert count_collections("-k", "ring") == 2
    assert count_collections() == 0


@pytest.mark.slow
def test_environment_is_not_deleted_while_a_process_uses_it(checkout: Checkout) -> None:
    checkout.run()
    checkout.uv_calls()
    checkout.interrupt()
    library = checkout.venv / "lib" / "one.so"
    library.parent.mkdir()
    library.write_bytes(b"code")
    with library.open("rb") as file, mmap(file.fileno(), 0, access=ACCESS_READ):
        ran = checkout.run()
        assert ran.returncode == 1
        assert f"process {os.getpid()} is using it" in ran.stderr.splitlines()[-1]
        assert library.exists()
        assert checkout.uv_calls() == []
    assert checkout.run().returncode == 0
    assert not library.exists()


def test_foreign_environment_is_never_deleted(checkout: Checkout) -> None:
    theirs = checkout.venv / "bin" / "their program"
    theirs.parent.mkdir(parents=True)
    theirs.touch()
    ran = checkout.run()
    assert ran.returncode == 1
    assert "was not created by this script" in ran.stderr.splitlines()[-1]
    assert theirs.exists()


def test_symlinked_environment_is_not_modified(checkout: Checkout) -> None:
    shared = checkout.root.parent / "shared"
    (shared / "bin").mkdir(parents=True)
    shutil.copy(checkout.stub_python, shared / "bin" / "python")
    checkout.venv.symlink_to(shared)
    ran = checkout.run()
    assert ran.returncode == 1
    assert "is a symbolic link" in ran.stderr.splitlines()[-1]
    assert [path.name for path in shared.iterdir()] == ["bin"]
    shutil.copy(checkout.root / "requirements.lock", shared / "masterless-run.lock")
    assert checkout.run().returncode == 0


@pytest.mark.slow
def test_script_called_through_symlinks_uses_its_own_directory(checkout: Checkout) -> None:
    home = checkout.root.parent / "home"
    theirs = home / ".venv" / "bin" / "python"
    theirs.parent.mkdir(parents=True)
    theirs.touch()
    (home / "first").symlink_to("../a check out/demo.sh")
    (home / "masterless").symlink_to(home / "first")
    ran = checkout.run("status", by=home / "masterless")
    assert ran.stdout == f"ran -S {checkout.root / 'masterless/__main__.py'} status\n"
    assert checkout.venv.is_dir()
    assert theirs.exists()
    assert sorted(path.name for path in home.iterdir()) == [".venv", "first", "masterless"]


@pytest.mark.slow
def test_concurrent_setup_waits_for_the_lock(checkout: Checkout) -> None:
    turn = checkout.root / ".venv-setup"
    turn.symlink_to(f"{os.getpid()}:{Path(sys.executable).name}")
    (checkout.bin / "sleep").unlink()
    # The stub for `sleep` removes the lock, as if the other setup had finished.
    checkout.tool("sleep", f"#!/bin/sh\nrm -f '{turn}'\n")
    ran = checkout.run()
    assert ran.returncode == 0
    waited, *_ = ran.stderr.splitlines()
    assert waited.startswith(f"Another demo.sh (process {os.getpid()}) is setting up .venv")
    assert not turn.is_symlink()


@pytest.mark.slow
def test_stale_setup_lock_is_ignored(checkout: Checkout) -> None:
    (checkout.root / ".venv-setup").symlink_to(f"{os.getpid()}:another program")
    assert checkout.run().returncode == 0
    assert not list(checkout.root.glob(".venv-*"))


def test_interrupted_installation_releases_the_lock(checkout: Checkout) -> None:
    checkout.tool("uv", '#!/bin/sh\nkill -INT "$PPID"\n')
    assert checkout.run().returncode == 130
    assert not list(checkout.root.glob(".venv-*"))


@pytest.mark.slow
def test_failed_installation_is_reported_and_retried_on_the_next_run(checkout: Checkout) -> None:
    failed = checkout.run(UV_FAILS="1")
    assert failed.returncode == 1
    assert failed.stderr.splitlines()[-1].startswith("demo.sh: installing the packages failed")
    assert checkout.uv_calls() == ["uv venv", "uv pip"]
    assert checkout.run().returncode == 0
    assert checkout.uv_calls() == ["uv venv", "uv pip"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pip_output", "cause"),
    [
        ("WARNING: Retrying (Retry(total=0))\nNo matching distribution found for a==1", "network"),
        ("WARNING: Retrying (Retry(total=0)) CERTIFICATE_VERIFY_FAILED", "PIP_CERT"),
        ("WARNING: Retrying (Retry(total=4))\nCollecting a\nERROR: unusual", "status 7"),
        ("ERROR: No matching distribution found for a==1", "does not offer a==1"),
        ("ERROR: Package a requires a different Python", "does not support"),
        ("OSError: [Errno 28] No space left on device", "disk is full"),
        ("OSError: [Errno 13] Permission denied", "not writable"),
        ("error: subprocess-exited-with-error", "could not be built"),
    ],
)
def test_failed_installation_states_its_cause(tmp_path: Path, pip_output: str, cause: str) -> None:
    checkout = Checkout(tmp_path)
    checkout.tool("python3.15", STUB_SYSTEM_PYTHON)
    checkout.tool("stub-python", '#!/bin/sh\n[ "$2" = pip ] || exit 0\necho "$OUTPUT"\nexit 7\n')
    failed = checkout.run(OUTPUT=pip_output)
    assert failed.returncode == 1
    assert pip_output in failed.stderr
    assert cause in failed.stderr.splitlines()[-1]
    assert not list(checkout.root.glob(".venv-*"))


@pytest.mark.slow
def test_counter_of_packages_reaches_its_total(tmp_path: Path) -> None:
    checkout = Checkout(tmp_path)
    checkout.tool("python3.15", STUB_SYSTEM_PYTHON)
    checkout.tool("stub-python", '#!/bin/sh\n[ "$2" != pip ] || echo "$OUTPUT"\n')
    lock = "new==1\nold==1\nother==1 ; sys_platform == 'darwin'\n"
    (checkout.root / "requirements.lock").write_text(lock)
    pip_lines = (
        "Ignoring other: markers 'sys_platform == \"darwin\"' don't match your environment",
        "Collecting new==1 (from -r wanted.txt (line 1))",
        "Requirement already satisfied: old==1 in .venv (from -r wanted.txt (line 2)) (1)",
        "Requirement already satisfied: old[extra]>=1 in .venv (from new==1) (1)",
    )
    ran = checkout.run(OUTPUT="\n".join(pip_lines))
    assert re.findall(r"\d+ of \d+", ran.stderr) == ["1 of 2", "2 of 2"]


@pytest.mark.slow
def test_setup_falls_back_to_pip_if_uv_fails(checkout: Checkout) -> None:
    checkout.tool("python3.12", STUB_SYSTEM_PYTHON)
    ran = checkout.run(UV_FAILS="1")
    assert ran.returncode == 0, ran.stderr
    assert "trying pip" in ran.stderr
    assert ran.stdout.startswith("ran ")


@pytest.mark.slow
def test_missing_package_is_reinstalled_and_the_command_continues(
    checkout: Checkout, tmp_path: Path
) -> None:
    checkout.copy_source()
    checkout.run()
    checkout.uv_calls()
    damaged = checkout.tool("damaged", f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    shutil.copy(damaged, checkout.venv / "bin" / "python")
    (tmp_path / "msgspec.py").write_text('raise ModuleNotFoundError("gone", name="msgspec")\n')
    ran = checkout.run("replay", "a file", PYTHONPATH=str(tmp_path))
    assert ran.stderr.startswith("msgspec is missing from .venv; recreating the environment ...\n")
    assert ran.stdout == f"ran -S {checkout.root / 'masterless/__main__.py'} replay a file\n"
    assert checkout.uv_calls() == ["uv venv", "uv pip"]


def test_only_the_first_section_of_the_lock_is_needed_to_run(checkout: Checkout) -> None:
    checkout.run()
    wanted = (checkout.root / ".venv" / "wanted.txt").read_text()
    assert "textual==" in wanted
    assert "pytest==" not in wanted


@pytest.mark.slow
def test_only_the_site_command_installs_the_generator_of_the_manual(checkout: Checkout) -> None:
    wanted = checkout.venv / "wanted.txt"
    checkout.run("--version")
    assert "zensical==" not in wanted.read_text()
    checkout.run("site", "--help")
    assert "zensical==" not in wanted.read_text()
    checkout.run("site", "folder")
    assert "zensical==" in wanted.read_text()
    assert "pytest==" not in wanted.read_text()


def test_missing_python_gives_a_one_line_error(tmp_path: Path) -> None:
    ran = Checkout(tmp_path).run()
    assert ran.returncode == 1
    assert ran.stderr.splitlines()[-1] == (
        "demo.sh: Python 3.11 or newer is required, but this machine has no Python. "
        "Install Python or uv, and try again."
    )


def test_error_names_the_outdated_python_version(tmp_path: Path) -> None:
    checkout = Checkout(tmp_path)
    old = '#!/bin/sh\n[ "$1" = --version ] && echo Python 3.9.2 && exit\nexit 1\n'
    checkout.tool("python3", old)
    ran = checkout.run()
    assert ran.returncode == 1
    assert "this machine has Python 3.9.2." in ran.stderr.splitlines()[-1]


def test_error_for_missing_venv_names_the_package_to_install(tmp_path: Path) -> None:
    checkout = Checkout(tmp_path)
    split = '#!/bin/sh\ncase "$2" in *pip*) exit 1 ;; esac\n'
    checkout.tool("python3.12", split)
    ran = checkout.run()
    assert ran.returncode == 1
    assert "install python3-venv" in ran.stderr.splitlines()[-1]


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.sweep
def test_a_real_installation_runs(tmp_path: Path) -> None:
    checkout = Checkout(tmp_path)
    checkout.copy_source()
    env = {k: v for k, v in os.environ.items() if k != "VIRTUAL_ENV"}
    command = ["sh", str(checkout.root / "demo.sh"), "--version"]
    ran = subprocess.run(
        command, capture_output=True, text=True, timeout=600, check=False, env=env, cwd="/"
    )
    assert ran.returncode == 0, ran.stderr
    assert ran.stdout.startswith("masterless ")


@pytest.mark.slow
def test_docs_invoke_the_program_as_demo_sh() -> None:
    """Examples must use `./demo.sh`, because only the setup in deploy.md puts `masterless` on the
    PATH.
    """
    pages = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]
    assert len(pages) > 10
    text = "\n".join(page.read_text() for page in pages if page.name != "deploy.md")
    assert re.findall(r"(?m)^.*(?:`|\$ |exec )masterless [a-zW].*$", text) == []
    blocks = re.findall(r"(?ms)^ *```(\w*)\n(.*?)^ *```", text)
    code = "".join(body for language, body in blocks if language != "text")
    # This example may omit ./demo.sh, because the page has installed the command.
    code = code.replace("masterless completion fish", "")
    assert "./demo.sh" in code
    assert re.findall(r"(?m)^ *masterless [a-z-].*$", code) == []
    called = set(re.findall(r"demo\.sh ([a-z]+)", text)) - {"test"}
    result = subprocess.run(
        [sys.executable, str(ROOT / "masterless/__main__.py"), "--help"],
        capture_output=True,
        text=True,
        check=True,
    )
    assert called <= set(result.stdout.split())
