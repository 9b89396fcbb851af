"""A directory remembers what its cluster was founded as."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.config import ArchitectureConfig
from cluster.lab.cluster import architecture_of_directory, founding_architecture
from cluster.lab.lab_facts import LabError
from cluster.membership.members import NodeId
from tests.runtime.failures import raises_kind

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")


def test_a_new_directory_takes_what_is_wanted_and_keeps_it(tmp_path: Path) -> None:
    wanted = founding_architecture("majority", (N1, N2, N3))
    assert architecture_of_directory(tmp_path, wanted) == wanted
    assert architecture_of_directory(tmp_path, wanted) == wanted


def test_more_nodes_on_a_later_start_do_not_become_voters(tmp_path: Path) -> None:
    founded = architecture_of_directory(tmp_path, founding_architecture("majority", (N1, N2)))
    assert (
        architecture_of_directory(tmp_path, founding_architecture("majority", (N1, N2, N3)))
        == founded
    )
    assert founded.founders == ("n1", "n2")


def test_another_architecture_on_the_same_disks_is_refused_by_name(tmp_path: Path) -> None:
    architecture_of_directory(tmp_path, founding_architecture("failover", (N1, N2)))
    with raises_kind(LabError, "other-architecture", "failover", "masterless", "--architecture"):
        architecture_of_directory(tmp_path, founding_architecture("masterless", (N1, N2)))


def test_disks_from_before_there_were_architectures_are_masterless(tmp_path: Path) -> None:
    (tmp_path / "n1").mkdir()
    (tmp_path / "n1" / "data.mdb").write_bytes(b"")
    assert (
        architecture_of_directory(tmp_path, founding_architecture("masterless", (N1,)))
        == ArchitectureConfig()
    )
    with raises_kind(LabError, "other-architecture", " masterless", " single"):
        architecture_of_directory(tmp_path, founding_architecture("single", (N1,)))


def test_a_damaged_word_is_no_word(tmp_path: Path) -> None:
    architecture_of_directory(tmp_path, founding_architecture("single", (N1,)))
    (tmp_path / "architecture.json").write_bytes(b'{"kind": "gossip"}')
    with pytest.raises(LabError, match="damaged"):
        architecture_of_directory(tmp_path, founding_architecture("single", (N1,)))
