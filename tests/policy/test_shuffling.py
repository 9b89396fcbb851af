"""Tests of `--shuffle-files`."""

from types import SimpleNamespace

from tests.policy.shuffling import pytest_collection_modifyitems

TESTS = [(path, number) for path in "abcdefgh" for number in (1, 2)]


def order(seed):
    items = [SimpleNamespace(path=path, number=number) for path, number in TESTS]
    pytest_collection_modifyitems(
        SimpleNamespace(option=SimpleNamespace(shuffle_files=seed)), items
    )
    return [(item.path, item.number) for item in items]


def test_seed_decides_the_order_of_files_and_keeps_the_order_within_each():
    assert order(None) == sorted(order("1")) == TESTS
    assert order("1") == order("1") != order("2")
    assert [number for _, number in order("1")] == [1, 2] * 8
