"""The test files that use old Python names, and therefore run in a process of their own.

The first use of an old name changes the current classes for the rest of the process. In a shared
process, the shim could then hide an old name in current code from a later test. pytest collects
these files only if its command line names them, as that of `test_old_names.py` does.
"""

OLD_NAME_TESTS = [
    "test_app_members.py",
    "test_collisions.py",
    "test_faults.py",
    "test_function_kinds.py",
    "test_names.py",
    "test_overrides.py",
    "test_public_views.py",
    "test_restored_names.py",
    "test_retired_names.py",
]
