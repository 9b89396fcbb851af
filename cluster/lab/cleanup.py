"""A helper process that kills the lab's nodes and removes its directory after the lab exits.

The lab registers processes and directories through a pipe. The pipe closes however the lab exits,
even on SIGKILL, and that triggers the cleanup. The helper runs in its own session with SIGINT,
SIGTERM and SIGHUP blocked (see `processes.CleanupProcess`), so neither Ctrl-C nor a hangup stops it
early. It runs as a script under `python -I -S`, so it imports only fast standard modules.

Each input line is a command: `+PID` registers a process, `-PID` unregisters it, and `dPATH`
registers a directory. `eNAME=VALUE` registers all processes that have this environment variable,
which finds the children of a node even if they have their own session. `mNUMBER` registers all
processes with this mark (see `mark_process_for_cleanup`), which also finds those with a cleared environment.

Where possible, a process is tracked by a pidfd, so that an unrelated process with a reused PID is
never killed.
"""

import os
import signal
import sys
import time

if sys.platform == "linux":  # The site imports this file too, and Pyodide lacks the module.
    import resource

GONE_WITHIN_S = 5.0
REGISTERED_MAX = 1_024
RLIMIT_LOCKS = 10


def mark_process_for_cleanup(marker_id: int) -> None:
    """Mark this process and its future descendants with a large random number, on Linux.

    The mark is stored as the limit on file locks, which children inherit and Linux doesn't enforce.
    """
    try:
        if sys.platform == "linux":
            resource.setrlimit(RLIMIT_LOCKS, (marker_id, resource.RLIM_INFINITY))
    except (OSError, ValueError):
        pass  # The hard limit is lower, so only a variable can identify the processes.


class CleanupRegistry:
    """The processes and files to clean up when the local cluster's parent process exits."""

    def __init__(self) -> None:
        self.held: dict[int, int] = {}
        """The pidfd of each registered PID, or -1 if pidfds are unavailable."""
        self.directories: list[str] = []
        self.variables: set[bytes] = set()
        self.marks: set[bytes] = set()

    def handle_parent_command(self, line: str) -> None:
        """Handle one line of input from the parent process. A line registers a directory, or
        registers or unregisters a process. Invalid lines are ignored.
        """
        if line.startswith("d") and len(self.directories) < REGISTERED_MAX:
            self.directories.append(line[1:])
        elif line.startswith("e") and "=" in line and len(self.variables) < REGISTERED_MAX:
            self.variables.add(os.fsencode(line[1:]))
        elif line.startswith("m") and line[1:].isdigit() and len(self.marks) < REGISTERED_MAX:
            self.marks.add(line[1:].encode())
        elif line[1:].isdigit():
            pid = int(line[1:])
            if line[0] == "+" and len(self.held) < REGISTERED_MAX:
                self.held[pid] = _open_pidfd(pid)
            elif line[0] == "-" and (fd := self.held.pop(pid, -1)) >= 0:
                os.close(fd)

    def clean_up(self) -> None:
        """Kill the registered processes, wait for them to exit, and remove the registered
        directories.
        """
        for pid, fd in self.held.items():
            _kill(pid, fd)
        marked = _find_pids_by_proc_file(self.marks, "limits", b" ")
        for pid in {*marked, *_find_pids_by_proc_file(self.variables, "environ", b"\0")}:
            self.held[pid] = _open_pidfd(pid)
            _kill(pid, self.held[pid])
        deadline = time.monotonic() + GONE_WITHIN_S
        for pid, fd in self.held.items():
            while not _has_exited(pid, fd) and time.monotonic() < deadline:
                time.sleep(0.005)
        if self.directories:
            import shutil

            for directory in self.directories:
                shutil.rmtree(directory, ignore_errors=True)


def _find_pids_by_proc_file(
    wanted_entries: set[bytes], file_name: str, separator: bytes
) -> list[int]:
    """Return the processes whose file in `/proc`, if there is one, has one of the entries."""
    found: list[int] = []
    for entry in os.listdir("/proc") if wanted_entries and os.path.isdir("/proc") else ():
        try:
            with open(f"/proc/{int(entry)}/{file_name}", "rb") as file:
                if wanted_entries.intersection(file.read().split(separator)):
                    found.append(int(entry))
        except (OSError, ValueError):
            continue
    return found


def _open_pidfd(pid: int) -> int:
    try:
        return os.pidfd_open(pid) if hasattr(os, "pidfd_open") else -1
    except OSError:
        return -1


def _kill(pid: int, pidfd: int) -> None:
    try:
        if pidfd >= 0:
            signal.pidfd_send_signal(pidfd, signal.SIGKILL)
        else:
            os.kill(pid, signal.SIGKILL)
    except OSError:
        pass  # The process has already exited.


def _has_exited(pid: int, pidfd: int) -> bool:
    if pidfd >= 0:
        import select

        return bool(select.select([pidfd], [], [], 0)[0])
    try:
        os.kill(pid, 0)
    except OSError:
        return True
    return False


def main() -> None:
    cleanup = CleanupRegistry()
    for line in sys.stdin.buffer:
        cleanup.handle_parent_command(line.rstrip(b"\n").decode("utf-8", "surrogateescape"))
    cleanup.clean_up()


if __name__ == "__main__":
    main()
