"""The parts of a screen that several tabs, the talk or the site show. Each reads a `Scene`.

Each item imports only the items below it. pyproject.toml has the exact order.

- `room_tiles`: the rooms of each node.
- `stages`, `members` and `step_mode`: a recovery, the membership views, and a stepped simulation.
- `external`, `ownership` and `messages`: an external system, each node's share, and message diagrams.
- `ring` and `events`: the ring with its nodes, and the event log.
- `cards`: the nodes as cards and columns.
- `clients`, `comparison` and `history`: request outcomes, the architectures' results, and past trouble.
- `parts` and `spotlight`: small drawing helpers, and the dimming of the guided demo.
"""
