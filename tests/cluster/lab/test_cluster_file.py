"""Tests that a local cluster's directory records the architecture that it was created with."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.config import ArchitectureConfig
from cluster.lab.cluster_file import load_or_save_architecture, make_architecture_config
from cluster.lab.lab_facts import LabError
from cluster.values.members import NodeId
from tests.cluster.runtime.failures import raises_kind

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


def test_new_directory_stores_the_requested_architecture(tmp_path: Path) -> None:
    wanted = make_architecture_config("majority", (N1, N2, N3))
    assert load_or_save_architecture(tmp_path, wanted) == wanted
    assert load_or_save_architecture(tmp_path, wanted) == wanted


def test_nodes_added_on_a_later_start_do_not_become_voters(tmp_path: Path) -> None:
    founded = load_or_save_architecture(tmp_path, make_architecture_config("majority", (N1, N2)))
    assert (
        load_or_save_architecture(tmp_path, make_architecture_config("majority", (N1, N2, N3)))
        == founded
    )
    assert founded.founders == ("n1", "n2")


def test_different_architecture_is_rejected(tmp_path: Path) -> None:
    load_or_save_architecture(tmp_path, make_architecture_config("failover", (N1, N2)))
    with raises_kind(LabError, "other-architecture", "failover", "masterless", "--architecture"):
        load_or_save_architecture(tmp_path, make_architecture_config("masterless", (N1, N2)))


def test_directory_without_an_architecture_file_is_masterless(tmp_path: Path) -> None:
    (tmp_path / "n1").mkdir()
    (tmp_path / "n1" / "data.mdb").write_bytes(b"")
    assert (
        load_or_save_architecture(tmp_path, make_architecture_config("masterless", (N1,)))
        == ArchitectureConfig()
    )
    with raises_kind(LabError, "other-architecture", " masterless", " single"):
        load_or_save_architecture(tmp_path, make_architecture_config("single", (N1,)))


def test_corrupt_architecture_file_is_rejected(tmp_path: Path) -> None:
    load_or_save_architecture(tmp_path, make_architecture_config("single", (N1,)))
    (tmp_path / "architecture.json").write_bytes(b'{"kind": "gossip"}')
    with pytest.raises(LabError, match="damaged"):
        load_or_save_architecture(tmp_path, make_architecture_config("single", (N1,)))
