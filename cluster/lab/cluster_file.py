"""The files that record the architecture, the founders and the number of replicas of a local cluster."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from cluster.config import (
    ArchitectureConfig,
    ArchitectureName,
    RingConfig,
)
from cluster.lab.lab_facts import LabError
from cluster.runtime.storage.datadir import KEEP_ADVICE, classify_os_error
from cluster.util.input_limits import METADATA_FILE_BYTES_MAX, read_file
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import NodeId

CLUSTER_FILE: Final = "architecture.json"
REPLICAS_FILE: Final = "replicas.json"
_decoder = msgspec.json.Decoder(ArchitectureConfig)


def make_architecture_config(
    kind: ArchitectureName, initial_nodes: tuple[NodeId, ...]
) -> ArchitectureConfig:
    return ArchitectureConfig(kind=kind, founders=tuple(initial_nodes))


def load_or_save_architecture(root: Path, wanted: ArchitectureConfig) -> ArchitectureConfig:
    """Return the cluster architecture that is saved in the data directory `root`. If none is saved
    yet, save and return `wanted`.

    Every node receives the architecture and the founding members at each start. The saved founders
    take precedence, because changing the voters without a vote could produce two majorities that
    don't overlap.

    Raise `LabError` if the directory contains a different architecture or is not accessible.
    """
    file = root / CLUSTER_FILE
    with _file_errors_as_lab_errors(file):
        if not file.exists():
            if any(root.glob("*/*")):  # Data without a cluster file is masterless.
                return _require_same_architecture(root, ArchitectureConfig(), wanted)
            file.write_bytes(msgspec.json.encode(wanted))
            return wanted
        return _require_same_architecture(
            root, _decoder.decode(read_file(file, METADATA_FILE_BYTES_MAX)), wanted
        )


def load_or_save_replica_count(root: Path, wanted: int | None) -> int | None:
    """Return the number of replicas of the cluster in `root`, or None if it has the default. A new
    directory saves `wanted`.

    Raise `LabError` if `wanted` differs from the number that the data was written with, because the
    quorums of two different numbers needn't overlap.
    """
    file = root / REPLICAS_FILE
    with _file_errors_as_lab_errors(file):
        if wanted is not None and not any(root.glob("*/*")):
            file.write_bytes(msgspec.json.encode(wanted))
        stored = None
        if file.exists():
            stored = msgspec.json.decode(read_file(file, METADATA_FILE_BYTES_MAX), type=int)
    if wanted not in (None, stored or RingConfig().replicas):
        raise LabError(
            f"{root} contains a cluster that was not created with --replicas {wanted}. Omit the "
            "option, or choose another data directory for a new, empty cluster.",
            kind="bad-replicas",
        )
    return stored


@contextmanager
def _file_errors_as_lab_errors(file: Path) -> Generator[None]:
    try:
        yield
    except OSError as error:
        message = str(classify_os_error(file.parent, error))
        raise LabError(message, kind="directory-unusable") from None
    except UNDECODABLE:
        raise LabError(
            f"{file} is damaged. {KEEP_ADVICE} Restore the file, or copy it from a new cluster that "
            "you start with the original options.",
            kind="cluster-file-damaged",
        ) from None


def _require_same_architecture(
    data_dir: Path, stored: ArchitectureConfig, wanted: ArchitectureConfig
) -> ArchitectureConfig:
    if stored.kind == wanted.kind:
        return stored
    advice = f"Use --architecture {stored.kind}, or choose another data directory for a new, empty cluster"
    raise LabError(
        f"{data_dir} contains a {stored.kind} cluster, not a {wanted.kind} cluster. {advice}.",
        kind="other-architecture",
    )
