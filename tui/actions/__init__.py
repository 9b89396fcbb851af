"""The actions that the dashboard offers at a given moment, as plain data.

`available.available_offers` computes one list from a scene. The footer shows the entries that have
a keyboard shortcut, the menu shows those of the selected node or message, and the web page shows
them as buttons. An offer is complete: its command has all of its arguments, or it opens a submenu
whose offers have them. `tui.dashboard.menu` runs the commands.
"""
