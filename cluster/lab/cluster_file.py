"""The file that records the architecture and the founders of a local cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from cluster.config import (
    ArchitectureConfig,
    ArchitectureName,
)
from cluster.input_limits import METADATA_FILE_BYTES_MAX, read_file
from cluster.lab.lab_facts import LabError
from cluster.undecodable import UNDECODABLE
from cluster.values.members import NodeId

CLUSTER_FILE: Final = "architecture.json"
_decoder = msgspec.json.Decoder(ArchitectureConfig)


def founding_architecture(kind: ArchitectureName, names: tuple[NodeId, ...]) -> ArchitectureConfig:
    return ArchitectureConfig(kind=kind, founders=tuple(names))


def architecture_of_directory(root: Path, wanted: ArchitectureConfig) -> ArchitectureConfig:
    """Return the cluster architecture that is saved in the data directory `root`. If none is saved
    yet, save and return `wanted`.

    Every node receives the architecture and the founding members at each start. The saved founders
    take precedence, because changing the voters without a vote could produce two majorities that
    don't overlap.

    Raise `LabError` if the directory contains a different architecture or is not accessible.
    """
    file = root / CLUSTER_FILE
    try:
        if not file.exists():
            if any(root.glob("*/*")):  # Data without a cluster file is masterless.
                return _check_architecture(root, ArchitectureConfig(), wanted)
            file.write_bytes(msgspec.json.encode(wanted))
            return wanted
        return _check_architecture(
            root, _decoder.decode(read_file(file, METADATA_FILE_BYTES_MAX)), wanted
        )
    except OSError as error:
        raise LabError(f"Cannot use {file}: {error.strerror}.", kind="directory-unusable") from None
    except UNDECODABLE:
        raise LabError(
            f"{file} is damaged. Choose another data directory.", kind="cluster-file-damaged"
        ) from None


def _check_architecture(
    root: Path, stored: ArchitectureConfig, wanted: ArchitectureConfig
) -> ArchitectureConfig:
    if stored.kind == wanted.kind:
        return stored
    advice = f"Use --architecture {stored.kind} or choose another data directory"
    raise LabError(
        f"{root} contains a {stored.kind} cluster, not a {wanted.kind} cluster. {advice}.",
        kind="other-architecture",
    )
