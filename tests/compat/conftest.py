"""Keeps the tests of old names out of the process that runs the other tests."""

from tests.compat.own_process import OLD_NAME_TESTS

collect_ignore = OLD_NAME_TESTS
