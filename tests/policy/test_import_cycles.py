"""No files import each other in a circle, so that each module can be read and changed on its own."""

import pytest
from grimp import build_graph

from masterless import PACKAGES


def find_cycles(imports):
    """Return the strongly connected components that have more than one module."""
    reachable = {}
    for module in imports:
        seen, pending = set(), [module]
        while pending:
            new = imports[pending.pop()] - seen
            seen |= new
            pending += new
        reachable[module] = seen
    components = {
        frozenset(other for other in seen if module in reachable[other])
        for module, seen in reachable.items()
    }
    return [sorted(component) for component in components if len(component) > 1]


def test_cycles_are_found():
    assert find_cycles({"a": {"b"}, "b": {"c"}, "c": {"a", "d"}, "d": set()}) == [["a", "b", "c"]]


@pytest.mark.slow
def test_no_files_import_each_other_in_a_circle():
    """The graph includes imports inside functions and imports for type checking."""
    graph = build_graph(*PACKAGES, cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert find_cycles(imports) == []
