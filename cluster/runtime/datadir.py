"""The data directory's lock and identity: one process at a time, always the same node.

A directory remembers the node, the cluster and the number of partitions it was made for, because
opening it as anything else would quietly mix data.
"""

from __future__ import annotations

import errno
import fcntl
import os
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import ClassifiedError
from cluster.input_limits import METADATA_FILE_BYTES_MAX, InputLimitError, read_file
from cluster.runtime.system import sync_to_disk
from cluster.undecodable import UNDECODABLE

LOCK_FILE: Final = "lock"
PROBE_FILE: Final = "probe"
IDENTITY_FILE: Final = "node.json"
OLDER_COPY_FILE: Final = "older-copy"
"""Made by a node that has heard that its disk is one. Whoever starts it again by itself would have it taken at last."""


StoreErrorKind = Literal[
    "directory-in-use", "directory-unusable", "disk-full", "identity-damaged", "not-a-directory",
    "not-writable", "older-copy", "other-cluster", "other-format", "other-node",
    "other-partitions", "store-damaged",
]  # fmt: skip


class StoreError(ClassifiedError[StoreErrorKind]):
    """The data directory cannot be used. Its text is one sentence that says what to do."""


class Identity(Struct, frozen=True):
    """The node that a data directory was made for, and the last boot that used it."""

    name: str
    cluster: str
    partitions: int
    epoch: int = 0
    format: int = 1
    """How its records lie; directories from before there was a number have the first. They have no checksums,
    so they are refused: what is damaged in them could not be told from what was written."""
    last_epoch: int = 0
    """The boot before that; 0 if there was none."""


def classify_os_error(path: Path, error: OSError) -> StoreError:
    """Convert a failed file operation in the data directory into the error to report."""
    match error.errno:
        case errno.ENOSPC | errno.EDQUOT:
            message = (
                f"The disk that holds {path} is full; free some space or choose another --data."
            )
            return StoreError(message, kind="disk-full")
        case errno.EACCES | errno.EPERM | errno.EROFS:
            message = f"{path} cannot be written by this user; choose another --data."
            return StoreError(message, kind="not-writable")
        case errno.ENOTDIR | errno.EEXIST:
            message = f"{path} is not a directory; choose another --data."
            return StoreError(message, kind="not-a-directory")
        case _:
            message = f"{path} cannot be used ({error.strerror}); choose another --data."
            return StoreError(message, kind="directory-unusable")


def explain_os_error(path: Path, error: OSError) -> str:
    """Return the message of `classify_os_error`."""
    return str(classify_os_error(path, error))


def lock_directory(path: Path) -> int:
    """Lock the directory for this process, creating it if need be. Returns the descriptor to hold."""
    try:
        path.mkdir(parents=True, exist_ok=True)
        held = os.open(path / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
    except OSError as error:
        raise classify_os_error(path, error) from None
    try:
        fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.ftruncate(held, 0)
        os.pwrite(held, str(os.getpid()).encode(), 0)
    except BlockingIOError:
        owner = os.pread(held, 20, 0).decode(errors="replace") or "unknown"
        os.close(held)
        raise StoreError(_in_use(path, owner), kind="directory-in-use") from None
    except OSError as error:
        os.close(held)
        raise classify_os_error(path, error) from None
    return held


def may_grow(path: Path, size: int) -> bool:
    """Whether a file could get so many bytes longer: written at the same place in another one, which is deleted."""
    other = path.with_name(PROBE_FILE)
    try:
        with open(other, "wb") as file:
            file.seek(path.stat().st_size)
            file.write(bytes(size))
            file.flush()
            sync_to_disk(file.fileno())
    except OSError:
        return False
    finally:
        with suppress(OSError):
            other.unlink()
    return True


def in_use(path: Path) -> str:
    """The reason the directory cannot be taken because somebody has it, as one sentence; "" if nobody has.

    Makes and keeps nothing: for whoever wants to know before anything is started.
    """
    try:
        held = os.open(path / LOCK_FILE, os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return ""  # it was never used, or taking it will say more
    try:
        fcntl.flock(held, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return _in_use(path, os.pread(held, 20, 0).decode(errors="replace") or "unknown")
    finally:
        os.close(held)
    return ""


def _in_use(path: Path, owner: str) -> str:
    other = "another node needs a name and a --data of its own"
    return f"{path} is in use by process {owner}; stop that node first; {other}."


def claim_directory(path: Path, wanted: Identity, wall_ms: int) -> Identity:
    """Check that the directory is `wanted`'s, and write down its new boot epoch before it is used.

    Epochs rise even when the computer's clock was set back, and a node whose disk was lost still
    starts above its past: the milliseconds since 1970 are later than any epoch it had. (Seconds
    are too coarse: a node wiped and restarted within one would mint its old dots again.) A node whose
    disk was lost *and* whose clock was set back behind its last boot hears of its later life, and ends;
    `begin_after` lets the next one in.
    """
    held = _read(path)
    if (path / OLDER_COPY_FILE).exists():
        raise StoreError(
            f"{path} is an older copy of what {wanted.name} had; choose an empty --data, the other nodes fill it. Only "
            f"if none of them has its keys any more, delete {path / OLDER_COPY_FILE} and start it again.",
            kind="older-copy",
        )
    if held is not None:
        _refuse_strangers(path, wanted, held)
    last = 0 if held is None else held.epoch
    new = replace(wanted, epoch=max(wall_ms, last + 1), last_epoch=last)
    try:
        _write(path, new)
    except OSError as error:
        raise classify_os_error(path, error) from None
    return new


def begin_after(path: Path, held: Identity, epoch: int) -> None:
    """The next boot is later than this one. If that cannot be written, it hears of it again."""
    with suppress(OSError):
        _write(path, replace(held, epoch=epoch))


def mark_older_copy(path: Path) -> None:
    """Refuse this directory from now on. If that cannot be written, the others say it again."""
    with suppress(OSError):
        (path / OLDER_COPY_FILE).touch()


def unmark_older_copy(path: Path) -> None:
    """Accept this directory again. If the mark can't be removed, `claim_directory` still rejects it."""
    with suppress(OSError):
        (path / OLDER_COPY_FILE).unlink()


def _read(path: Path) -> Identity | None:
    try:
        data = read_file(path / IDENTITY_FILE, METADATA_FILE_BYTES_MAX)
        return msgspec.json.decode(data, type=Identity)
    except FileNotFoundError:
        return None
    except InputLimitError as error:
        message = f"{error}; restore it or choose an empty --data."
        raise StoreError(message, kind="identity-damaged") from None
    except OSError as error:
        raise classify_os_error(path, error) from None
    except UNDECODABLE:
        raise StoreError(
            f"{path / IDENTITY_FILE} is damaged; restore it or choose an empty --data.",
            kind="identity-damaged",
        ) from None


def _refuse_strangers(path: Path, wanted: Identity, held: Identity) -> None:
    if held.name != wanted.name:
        raise StoreError(
            f"{path} belongs to node {held.name}, not {wanted.name}; choose another --data.",
            kind="other-node",
        )
    if held.cluster != wanted.cluster:
        raise StoreError(
            f"{path} belongs to cluster {held.cluster}, not {wanted.cluster}; "
            "choose another --data or --cluster.",
            kind="other-cluster",
        )
    if held.format != wanted.format:
        raise StoreError(
            f"{path} lies in format {held.format}, this program reads {wanted.format}; choose an "
            "empty --data, the other nodes fill it.",
            kind="other-format",
        )
    if held.partitions != wanted.partitions:
        raise StoreError(
            f"{path} was made for {held.partitions} partitions, not {wanted.partitions}; "
            f"start with --partitions {held.partitions} or choose another --data.",
            kind="other-partitions",
        )


def _write(path: Path, identity: Identity) -> None:
    """Replace the file as a whole: after a crash it is the old one or the new one."""
    target = path / IDENTITY_FILE
    fresh = target.with_suffix(".new")
    descriptor = os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    try:
        os.write(descriptor, msgspec.json.encode(identity) + b"\n")
        sync_to_disk(descriptor)
    finally:
        os.close(descriptor)
    fresh.rename(target)
    directory = os.open(path, os.O_RDONLY)
    try:
        sync_to_disk(directory)
    finally:
        os.close(directory)
