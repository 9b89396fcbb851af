"""Tests that external programs can still use the field names that the public cluster view types
had in release 0.2.0.
"""

import warnings

import msgspec

from tests.tui.story import QUIET, view_at

PROGRAM = """
import masterless
from msgspec.structs import replace
from masterless import ClusterView, NodeView

node = NodeView("n1", window="127.0.0.1:7500", filling=2, mute=True)
assert replace(node, filling=3).filling == 3 and type(view) is ClusterView
assert (node.window, node.filling, node.mute) == ("127.0.0.1:7500", 2, True)
built = ClusterView(nodes={"n1": node}, troubles=(), court=view.court, casebook=view.casebook)
assert isinstance(built, ClusterView) and isinstance(view, masterless.ClusterView)
assert isinstance(view.nodes["n1"], NodeView) and not isinstance(view, NodeView)
match built:
    case ClusterView(troubles=(), nodes={"n1": NodeView("n1", window=address)}):
        matched = address
"""


def test_old_fields_can_be_read_constructed_and_matched() -> None:
    names: dict[str, object] = {"view": view_at(QUIET)}
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        exec(compile(PROGRAM, "program.py", "exec"), names)
    assert names["matched"] == "127.0.0.1:7500"
    assert msgspec.to_builtins(names["node"])["window"] == "127.0.0.1:7500"
