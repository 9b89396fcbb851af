"""A replacement for a StatefulSet and for `kubectl`, which runs each pod on a test host.

A container's command is PID 1 of its own namespace, and is restarted whenever it exits. A volume claim
outlives its pod, and an `emptyDir` doesn't. Mount paths are replaced in the text of each command.
There are no probes, all containers run as root, and the name of every pod always resolves.

As a program, this module supports `kubectl exec` and `kubectl scale`.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread
from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from tests.system.real.hosts import Hosts

ROOT = Path(__file__).parents[3]
SYNC_PERIOD_S = 0.2
COMMANDS_WITHIN_S = 240
START_CONTAINER = (
    'mount --bind "$0" /etc/hosts && exec unshare --pid --fork --kill-child --mount-proc "$@"'
)


def with_mounts(text: str, mounts: dict[str, str]) -> str:
    """Replace each mount path in `text` with the directory that is mounted there."""
    return re.sub(rf"(?<!\S)({'|'.join(mounts)})\b", lambda found: mounts[found[1]], text)


def container_pid(launcher_pid: int) -> int | None:
    """Return the ID of a container's first process, or None if the container isn't running."""
    try:
        children = Path(f"/proc/{launcher_pid}/task/{launcher_pid}/children").read_text().split()
        for child in children:
            if os.readlink(f"/proc/{child}/ns/pid") != os.readlink("/proc/self/ns/pid"):
                return int(child)
    except OSError:
        pass
    return None


class StatefulSet:
    """The pods of a manifest. `path` is the working directory, which has `credentials`."""

    def __init__(self, manifest: dict[str, Any], hosts: Hosts, path: Path) -> None:
        template = manifest["spec"]["template"]["spec"]
        (self._container,) = template["containers"]
        self._grace_period_s = template["terminationGracePeriodSeconds"]
        self._path = path
        self._namespaces = {f"masterless-{n}": name for n, name in enumerate(hosts.names)}
        self._launchers: dict[str, subprocess.Popen[bytes]] = {}
        self._closed = Event()
        self._controller = Thread(target=self._control)
        self.exit_statuses: list[int] = []
        """The exit status of each container that has ended."""
        (path / "replicas").write_text(str(manifest["spec"]["replicas"]))
        pods = zip(hosts.addresses, self._namespaces, strict=True)
        (path / "hosts").write_text("".join(f"{ip} {pod}.masterless\n" for ip, pod in pods))
        (path / "bin").mkdir()
        for name, script in (
            ("masterless", ROOT / "masterless/__main__.py"),
            ("kubectl", __file__),
        ):
            (path / "bin" / name).write_text(f'#!/bin/sh\nexec {sys.executable} {script} "$@"\n')
            (path / "bin" / name).chmod(0o755)
        self._environment = {"PATH": f"{path / 'bin'}:{os.environ['PATH']}"}

    def __enter__(self) -> Self:
        self._controller.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._closed.set()
        self._controller.join()
        for launcher in self._launchers.values():
            launcher.kill()
            launcher.wait()

    def volume(self, pod: str) -> Path:
        return self._path / pod / "data"

    def run(self, commands: str) -> None:
        """Run shell commands that use `kubectl`, and require that they succeed."""
        done = subprocess.run(
            ("timeout", str(COMMANDS_WITHIN_S), "sh", "-ec", commands),
            cwd=self._path,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{commands}\n{done.stdout}{done.stderr}"

    def _control(self) -> None:
        while not self._closed.wait(SYNC_PERIOD_S):
            replicas = int((self._path / "replicas").read_text())
            for number, pod in enumerate(self._namespaces):
                launcher = self._launchers.get(pod)
                if launcher is not None and launcher.poll() is not None:
                    self.exit_statuses.append(self._launchers.pop(pod).returncode)
                elif launcher is None and number < replicas:
                    self._start_container(pod)
                elif number >= replicas:
                    self._delete_pod(pod)

    def _start_container(self, pod: str) -> None:
        volumes = {
            "data": self.volume(pod),
            "pod": self._path / pod / "empty",
            "access": self._path / "credentials",
        }
        mounts: dict[str, str] = {}
        for mount in self._container["volumeMounts"]:
            volumes[mount["name"]].mkdir(parents=True, exist_ok=True)
            mounts[mount["mountPath"]] = str(volumes[mount["name"]])
        environment = dict(self._environment)
        for variable in self._container["env"]:
            environment[variable["name"]] = with_mounts(variable.get("value", pod), mounts)
        command = [with_mounts(word, mounts) for word in self._container["command"]]
        on_host = ("ip", "netns", "exec", self._namespaces[pod])
        with (self._path / pod / "log").open("ab") as log:
            self._launchers[pod] = subprocess.Popen(
                (*on_host, "sh", "-c", START_CONTAINER, self._path / "hosts", *command),
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        state = (self._launchers[pod].pid, mounts, environment)
        (self._path / pod / "container.json").write_text(json.dumps(state))

    def _delete_pod(self, pod: str) -> None:
        launcher = self._launchers.get(pod)
        if launcher is not None:
            pid = container_pid(launcher.pid)
            if pid is None:
                return  # The container is starting or exiting.
            os.kill(pid, signal.SIGTERM)
            with suppress(subprocess.TimeoutExpired):
                launcher.wait(self._grace_period_s)
            launcher.kill()
            self.exit_statuses.append(self._launchers.pop(pod).wait())
        shutil.rmtree(self._path / pod / "empty", ignore_errors=True)


def execute(pod: str, command: list[str]) -> None:
    launcher_pid, mounts, environment = json.loads(Path(pod, "container.json").read_text())
    pid = container_pid(launcher_pid)
    if pid is None:
        sys.exit(f"the container of {pod} is not running")
    enter = ["nsenter", f"--target={pid}", "--pid", "--net", "--mount"]
    os.execvpe("nsenter", [*enter, *(with_mounts(word, mounts) for word in command)], environment)


def kubectl(arguments: list[str]) -> None:
    match arguments:
        case ["exec", pod, "--", *command] | ["exec", "-i", pod, "--", *command]:
            execute(pod, command)
        case ["scale", "statefulset", "masterless", option]:
            Path("replicas.new").write_text(option.removeprefix("--replicas="))
            Path("replicas.new").replace("replicas")
        case _:
            sys.exit(f"unsupported: kubectl {arguments}")


if __name__ == "__main__":
    kubectl(sys.argv[1:])
