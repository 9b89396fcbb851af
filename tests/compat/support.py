"""Runs the current code on the data of every release, and on the programs of the latest one.

The nodes in a saved data directory contact the loopback ports that they remember. Any node of another
cluster that listens there drops their packets.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tarfile
import time
import urllib.error
import urllib.request
from collections import defaultdict
from collections.abc import Callable, Collection, Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pytest

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
LATEST_RELEASE = "04d3d2dd"
TOKEN_FILE = HERE / "72649a08" / "tokens.txt"
"""The file with the API access tokens that the tests use for every release."""
Headers = dict[str, str]
_WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def each_release_with(file: str, smoke: Collection[str] = ()) -> pytest.MarkDecorator:
    """Parametrize a test over the earlier releases whose fixture directory contains `file`. The
    test receives that directory as `release`. The releases in `smoke` get the mark of that name.
    """
    releases = sorted(path.parent for path in HERE.glob(f"*/{file}"))
    assert releases
    assert set(smoke) <= {path.name for path in releases}
    cases = [
        pytest.param(path, id=path.name, marks=pytest.mark.smoke if path.name in smoke else ())
        for path in releases
    ]
    return pytest.mark.parametrize("release", cases)


def each_distinct_sample(file: str, folder: str) -> pytest.MarkDecorator:
    """Parametrize a test over the distinct contents of `file` and `folder` in the earlier releases
    that have `file`. The test receives the directories with one such content as `releases`.
    """
    groups: defaultdict[frozenset[tuple[Path, bytes]], list[Path]] = defaultdict(list)
    for path in sorted(HERE.glob(f"*/{file}")):
        release = path.parent
        files = [path, *filter(Path.is_file, (release / folder).rglob("*"))]
        content = frozenset((each.relative_to(release), each.read_bytes()) for each in files)
        groups[content].append(release)
    assert groups
    return pytest.mark.parametrize(
        "releases", list(groups.values()), ids=lambda group: group[0].name
    )


class Node(NamedTuple):
    """A running node process, with the details that it printed at startup."""

    pid: int
    gossip: str
    http: str

    def send(
        self, method: str, path: str, body: bytes | Any = None, headers: Headers | None = None
    ) -> tuple[int, bytes, Any]:
        """Return the status, the body and the headers of the response."""
        data = json.dumps(body).encode() if isinstance(body, dict) else body
        url = f"http://{self.http}{path}"
        request = urllib.request.Request(url, data, headers or {}, method=method)
        try:
            response = _WITHOUT_PROXY.open(request, timeout=10)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.read(), response.headers

    def get(self, path: str, headers: Headers | None = None) -> tuple[int, bytes]:
        return self.send("GET", path, None, headers)[:2]

    def json(self, path: str, headers: Headers | None = None) -> Any:
        return json.loads(self.get(path, headers)[1])


def wait_until(condition: Callable[[], object], seconds: float = 30) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, "the condition was not met in time"
        time.sleep(0.1)


def _environment(extra: dict[str, str] | None = None) -> dict[str, str]:
    inherited = {k: v for k, v in os.environ.items() if not k.startswith("MASTERLESS_")}
    return inherited | {"PYTHONPATH": str(ROOT), "PYTHONDONTWRITEBYTECODE": "1"} | (extra or {})


def _run(*args: object, env: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, *map(str, args)],
        env=_environment(env),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


def run_python(*args: object, env: dict[str, str] | None = None, status: int = 0) -> str:
    """Run Python, check its exit status, and return its standard output."""
    result = _run(*args, env=env)
    assert result.returncode == status, result.stdout + result.stderr
    return result.stdout


def masterless(*args: object, env: dict[str, str] | None = None, status: int = 0) -> str:
    return run_python(ROOT / "masterless/__main__.py", *args, env=env, status=status)


def masterless_succeeds(*args: object) -> bool:
    return _run(ROOT / "masterless/__main__.py", *args).returncode == 0


def extract_all(files: tarfile.TarFile, directory: Path) -> None:
    files.extraction_filter = getattr(tarfile, "data_filter", None)  # It requires Python 3.11.4.
    files.extractall(directory)


def unpack(archive: Path, directory: Path) -> Path:
    with tarfile.open(archive) as files:
        extract_all(files, directory)
    return directory / "disks"


@contextmanager
def started(count: int, *args: object, env: dict[str, str] | None = None) -> Generator[list[Node]]:
    """Run a command that starts `count` nodes and prints a line of JSON for each."""
    command = [sys.executable, ROOT / "masterless/__main__.py", *map(str, args), "--exit-on-eof"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, env=_environment(env)) as process:
        assert process.stdout is not None
        try:
            lines = [json.loads(process.stdout.readline()) for _ in range(count)]
            yield [Node(n["pid"], n["gossip"], n["window"].removeprefix("http://")) for n in lines]
        finally:
            # The `up` command gets SIGTERM, so that it stops its child processes. A single node gets
            # SIGKILL, because a graceful shutdown would first transfer its partitions.
            process.terminate() if args[0] == "up" else process.kill()


def json_keys(value: object, path: str = "") -> set[str]:
    """Return the path and type of each key in a JSON document, such as `.nodes[].name text`."""
    keys = {path}
    if isinstance(value, dict):
        for key, inner in value.items():
            keys |= json_keys(inner, f"{path}.{re.sub(r'^n[0-9]+$', '*', key)}")
    elif isinstance(value, list):
        for inner in value:
            keys |= json_keys(inner, f"{path}[]")
    elif kind := {bool: "yes/no", str: "text", int: "number", float: "number"}.get(type(value)):
        keys.add(f"{path} {kind}")
    return keys


def missing_keys(output: str, current: set[str]) -> set[str]:
    """Return the JSON keys of an output of the latest release that are missing from `current`."""
    outputs = json.loads((HERE / LATEST_RELEASE / "outputs.json").read_text("utf-8"))
    return set(outputs[output]) - current


def checked_json(output: str, *args: object, **options: Any) -> Any:
    """Run a command with `--json`, and check that the output still has every JSON key that the
    latest release printed.
    """
    document = json.loads(masterless(*args, "--json", **options))
    assert not missing_keys(output, json_keys(document))
    return document


def tokens() -> dict[str, str]:
    """Return the API access token of each permission scope."""
    lines = TOKEN_FILE.read_text("utf-8").splitlines()
    return dict(line.split() for line in lines if not line.startswith("#"))


def with_settings(release: Path, home: Path, address: str = "127.0.0.1:7500") -> dict[str, str]:
    """Install the saved `config.toml` for Linux and macOS, and return the user's environment."""
    settings = (release / "config.toml").read_text("utf-8").replace("127.0.0.1:7500", address)
    for parent in (".config", "Library/Application Support"):
        directory = home / parent / "masterless"
        directory.mkdir(parents=True)
        (directory / "config.toml").write_text(settings, "utf-8")
        (directory / "prod.token").write_text(tokens()["read"] + "\n", "utf-8")
    return {"HOME": str(home), "XDG_CONFIG_HOME": str(home / ".config")}
