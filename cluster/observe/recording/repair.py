"""Repairs a `.rec` file by copying its valid records, without decompressing chunks or views."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.facts.pack import CODEC, pack_facts
from cluster.observe.recording.playback import Notice
from cluster.observe.recording.reader import NotARecordingError, Recording
from cluster.observe.recording.rec_format import (
    FactChunk,
    PackedView,
    RecordedMark,
    RecordingHeader,
    RecordingIndex,
)
from cluster.observe.recording.scan import RecordReader, ScanResult, lost_facts_chunk, scan_records
from cluster.observe.recording.writer import Writer, create_locked_file
from cluster.util.atomic_files import replace_atomically
from cluster.util.grammar import counted

COPIES_MAX: Final = 1_000
"""Limit on the backups of one damaged file, named `x.rec.damaged`, `x.rec.damaged-2` and so on."""


def write_repaired(
    path: Path, header: RecordingHeader, records: RecordReader, scan: ScanResult
) -> Notice:
    """Replace a recording with a copy of its valid records, and return a message for the user.

    If the original is damaged, it is kept as a backup. Raises OSError if writing fails, in which
    case the original is unchanged.
    """
    if path.is_symlink():  # Replace the target of a symbolic link, not the link itself.
        path = path.resolve()
    with replace_atomically(path) as temporary:
        with create_locked_file(temporary) as file:
            _copy_records(Writer(file, header), records, scan)
        temporary.chmod(path.stat().st_mode & 0o777)
        backup = "" if scan.is_intact else _back_up(path)
    message = f"repaired {path}: {counted(scan.facts, 'fact is', 'facts are')} intact"
    if scan.damage_summary:
        message += f"; {scan.damage_summary}"
    return f"{message}; the original file was saved as {backup}" if backup else message


def _copy_records(writer: Writer, records: RecordReader, scan: ScanResult) -> None:
    for offset in scan.unsupported_offsets:
        _, _, next_offset = records.read_record(offset)
        writer.copy_raw_record(records.read_bytes(offset, next_offset - offset))
    for t, seq, offset, kind in scan.entries:
        if kind == "lost":
            chunk_facts = lost_facts_chunk(offset, t)
            writer.write_record(
                FactChunk(t, t, seq, 1, CODEC, pack_facts(chunk_facts.facts, chunk_facts.seen))
            )
            continue
        _, body, _ = records.read_record(offset)
        match body:
            case FactChunk():
                writer.write_record(replace(body, seq0=seq))
            case PackedView() | RecordedMark():
                writer.write_record(replace(body, seq=seq))
            case RecordingHeader() | RecordingIndex() | None:
                pass
    writer.finish_file()


def _back_up(path: Path) -> Path:
    """Back up the damaged file under an unused name, and return the path of the backup."""
    for number in range(1, COPIES_MAX):
        name = f"{path.name}.damaged" if number == 1 else f"{path.name}.damaged-{number}"
        backup = path.with_name(name)
        try:
            os.link(path, backup)
        except FileExistsError:
            continue
        except OSError:  # The file system doesn't support hard links.
            if backup.exists():
                continue
            path.rename(backup)
        return backup
    raise OSError(f"{path.name} already has {COPIES_MAX - 1:,} damaged copies")


class RepairFailedError(Exception):
    """A repair failed and left the file unchanged. The message gives the reason and the next step."""


def repair_recording(path: Path) -> Notice:
    """Check every record of a recording, repair the file if necessary, and return a message for the
    user.

    A truncated file gets a footer, and a damaged file keeps all of its valid records.

    Raises the same errors as `Recording`, and NotARecordingError if the file is still being
    written. Raises RepairFailedError if the repaired copy cannot be written to the same directory.
    """
    with Recording(path) as timeline, path.open("rb") as file:
        if timeline.being_written:
            raise NotARecordingError(
                f"cannot repair {path} because it is still being written. Press Ctrl-C in "
                "the recorder to finish the file.",
                kind="being-written",
            )
        records = RecordReader(file)
        scan = scan_records(records)
        if scan.is_intact and scan.ended and not timeline.cut_off:
            return f"{path} is intact: nothing to repair"
        try:
            return write_repaired(path, timeline.header, records, scan)
        except OSError as error:
            raise RepairFailedError(
                f"cannot repair {path}: {error.strerror or error}. The file is unchanged. A "
                f"repair writes up to {records.size / 1e6:.1f} MB to "
                f"{path.absolute().parent}. Free some space there, or copy the file to "
                "another directory and repair the copy."
            ) from None
