"""The names of the dashboard's actions and submenus, which keys, buttons and commands refer to."""

from __future__ import annotations

from typing import Literal

Action = Literal[
    "overview", "ring", "members", "messages", "recovery", "events", "compare", "rooms", "metrics",
    "next_screen", "previous_screen", "next_jump", "previous_jump", "return",
    "next_node", "previous_node", "right", "left", "older", "newer", "only", "gossip", "turn", "zoom",
    "kill", "start", "pause", "isolate", "add", "undo", "run", "node", "key",
    "freeze", "live", "step_back", "step_on", "previous_mark", "next_mark", "slower", "faster",
    "mark", "save", "picture", "step_event", "rewind", "command", "filter", "page", "copy", "help", "back",
    "suspend", "quit", "explain", "applications", "write", "find", "find_anywhere", "replay",
    "next_ring", "previous_ring", "tutorial", "step_mode", "drop", "hold", "log", "menu", "talk",
    "diagnosis", "continue", "list_keys", "enlarge", "rerun", "history",
]  # fmt: skip
Submenu = Literal["cut", "host", "key", "requests", "quorums", "experiments"]
