"""The stamp by which a node notices that its data directory is a file copy.

The stamp is a small file that each start replaces. It records three values:

- The birth time of the data file, which differs in any newly created copy.
- The birth time of the stamp file itself. A backup that is written over the existing files keeps
  their birth times, but the stamp in the backup describes the file of an earlier start.
- The latest transaction, which is lower if only the data file was overwritten with a backup.

Birth times survive a reboot, a remount, a rename, and a change of the owner or the permissions. Device
numbers and change times don't. Inode numbers are reused, and FAT, FUSE and overlayfs can renumber a
file. Few file systems report an inode generation without also reporting a birth time.

A missing or unreadable value is no evidence. A snapshot of a volume preserves all three values, so
it still needs `--restored`. A node that keeps no stamp leaves an existing one valid.

The stamp of a copy is replaced only after the start's first commit, in which a `majority` voter gives
up its vote, and a `masterless` node erases the commit counts of its peers. After an earlier crash, the
next start therefore finds the same evidence.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec
from msgspec import Struct

from cluster.runtime.private_files import FILE_MODE
from cluster.runtime.storage.datadir import DATA_FILE, STAMP_FILE, replace_file, temporary_path
from cluster.runtime.system import birth_time_ns
from cluster.util.input_limits import METADATA_FILE_BYTES_MAX, read_file
from cluster.util.undecodable import UNDECODABLE

Provenance = Literal["original", "copy", "unknown"]


class _Stamp(Struct, frozen=True):
    data_birth_ns: int | None
    stamp_birth_ns: int | None
    transaction: int


def read_provenance(path: Path, transaction: int) -> Provenance:
    """Return what the stamp shows about a directory. `transaction` is the number of the latest commit
    in its data file.
    """
    try:
        data = read_file(path / STAMP_FILE, METADATA_FILE_BYTES_MAX)
        stamp = msgspec.json.decode(data, type=_Stamp)
    except (OSError, *UNDECODABLE):
        return "unknown"
    by_birth_times = (
        _compare_birth_time(path / DATA_FILE, stamp.data_birth_ns),
        _compare_birth_time(path / STAMP_FILE, stamp.stamp_birth_ns),
    )
    if transaction < stamp.transaction or "copy" in by_birth_times:
        return "copy"
    return "unknown" if "unknown" in by_birth_times else "original"


def _compare_birth_time(file: Path, recorded_ns: int | None) -> Provenance:
    actual_ns = birth_time_ns(file)
    if recorded_ns is None or actual_ns is None:
        return "unknown"
    return "original" if actual_ns == recorded_ns else "copy"


def write_stamp(path: Path, transaction: int) -> None:
    """Replace the stamp with a new file. After a write error, the old stamp stays. That stamp is
    still right about an original, and makes a copy catch up once more.
    """
    target = path / STAMP_FILE
    new_file = temporary_path(target)
    with suppress(OSError):
        new_file.unlink(missing_ok=True)
        new_file.touch(FILE_MODE)
        stamp = _Stamp(birth_time_ns(path / DATA_FILE), birth_time_ns(new_file), transaction)
        replace_file(target, msgspec.json.encode(stamp) + b"\n")


def remove_stamp_of_missing_file(path: Path) -> None:
    """Remove the stamp if the directory has no data file. The next data file is empty and not a
    copy, so it must not imply the consent to a loss that `--restored` gives.
    """
    if not (path / DATA_FILE).exists():
        with suppress(OSError):
            (path / STAMP_FILE).unlink()
