"""Polls the nodes for their replicas of one key while the Keys tab shows it.

A round asks each node for its own record (`here=1`), which changes nothing. A dashboard that may write
also makes quorum reads as a client would, but only while they have nothing to repair. A read-only
dashboard never does. Nothing is polled for a recording, an external system or a moment in the past.

A browser viewer never queries a node. With the page's token, it asks the main dashboard to do so.
Without the token, it shows only what the facts say about the key that the main dashboard follows. It
never gets the list of stored keys (`key_browser`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.client.demo_key.writer import CONTENT_TYPE
from cluster.client.failure_table import FAILURE_TABLE
from cluster.config import SECOND
from cluster.observe.details.busiest_keys import rank_keys
from cluster.observe.details.key_detail import (
    key_hash_partition_and_owners,
    query_unavailable_reason,
)
from cluster.observe.sources.http_keys import list_stored_keys
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.masters import architecture_of
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.key_inspection import (
    KeyCopy,
    KeyInspection,
    KeyReadResult,
    ListedKey,
    StoredKeys,
)
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.external_systems import unavailable_reason
from cluster.runtime import clock
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError, key_url_path
from cluster.util.printable import truncate_label
from cluster.util.undecodable import UNDECODABLE
from cluster.values.key_names import escape_key, is_text
from cluster.values.members import Address, NodeId
from cluster.values.replicas import ReplicaJson
from tui.dashboard.key_tab.key_browser import KeyBrowser, ListKeys
from tui.explain.followed_process import adjacent_item
from tui.line_editor import ENTERS, TypedLine, apply_edit_key, insert_text
from tui.scene import Scene

ROUND_S: Final = 1.0
"""Seconds between two rounds."""
REQUEST_TIMEOUT_S: Final = 1.5
"""Timeout of each request, in seconds."""
NODES_MAX: Final = 64
"""Maximum number of nodes that one round queries. The key's replicas come first."""
OFFERED_MAX: Final = 40
"""Maximum number of keys in the list of the Keys tab."""
LIST_PERIOD_US: Final = 2 * SECOND
"""Time between two refreshes of the list."""
CHOOSING_US: Final = 5 * SECOND
"""Time after the choice of a key in which the list isn't refreshed."""

UNTRACED: Final = {"X-Masterless-Trace": "0"}
"""Keeps the polling reads out of the trace, where they would look like the user's own."""
NOT_SHARED: Final = "This page shows values only for the key that the operator follows."
UNREACHABLE: Final = "not read"

ReadReplicas = Callable[[str, tuple[NodeId, ...]], Awaitable[tuple[KeyCopy, ...]]]
"""Returns what some nodes store under a key, without using their HTTP API."""

_replica_decoder = msgspec.json.Decoder(ReplicaJson)


class KeyInspector:
    """Manages the Keys tab, which shows the replicas of one key, and its search prompt. The
    `on_change` callback requests a repaint.
    """

    def __init__(
        self,
        on_change: Callable[[], None],
        read_replicas: ReadReplicas | None = None,
        *,
        is_browser_viewer: bool = False,
        list_keys: ListKeys | None = None,
    ) -> None:
        self.seen = KeyInspection()
        self._changed = on_change
        self._read_replicas = read_replicas
        self._can_query = read_replicas is not None or not is_browser_viewer
        self._has_list = not is_browser_viewer and (list_keys is not None or read_replicas is None)
        self._browser = KeyBrowser(list_keys or list_stored_keys, self._on_list_changed)
        self._task: asyncio.Task[None] | None = None
        self._view = ClusterView()
        self._now = 0
        self._quorum_reads = False
        self._tab_open = False
        self._followed: list[str] = []
        """The keys that the user has followed, latest first."""

    @property
    def is_prompt_open(self) -> bool:
        """Whether the prompt is open."""
        return self.seen.typing is not None

    @property
    def prompt_line(self) -> TypedLine | None:
        """The prompt, if it is open."""
        text = self.seen.typing
        if text is None:
            return None
        hint = "enter follows it, esc cancels"
        if (stored := self.seen.stored) is not None and self._is_listing:
            hint = _describe_list_shortcuts(stored)
        elif not text and self.seen.offered:
            hint = f"down inserts {truncate_label(escape_key(self.seen.offered[0]))}, esc cancels"
        return TypedLine("/", text, len(text), prompt="Find key: ", hint=hint)

    def open_prompt(self) -> None:
        """Open the prompt for finding a key, and list the busiest keys as suggestions."""
        self.seen = replace(self.seen, typing="")
        self._refresh_list()
        self._changed()

    @property
    def can_list(self) -> bool:
        """Whether the nodes can be asked for their keys now."""
        return self._has_list and not self.seen.why_not

    @property
    def key_to_enter(self) -> str:
        """The key that Enter would follow, or an empty string."""
        row = None if self.seen.stored is None else self.seen.stored.selected_row
        if row is None:
            return self.seen.typing or ""
        return row.key if row.kind == "whole" else ""

    def open_list(self) -> None:
        """Open the prompt above the list of stored keys, and start the scan."""
        self._browser.open(self._view, self.seen.key)
        self.open_prompt()
        self._on_list_changed()

    def _close_list(self) -> None:
        if self.seen.stored is not None:
            self._browser.close()
            self.seen = replace(self.seen, typing=None, stored=None)

    def _on_list_changed(self) -> None:
        self.seen = replace(self.seen, stored=self._browser.stored)
        self._changed()

    def show_key(self, key: str) -> None:
        self._close_list()
        offered = self.seen.offered
        self._followed = list(dict.fromkeys((key, *self._followed)))[: OFFERED_MAX // 4]
        if key != self.seen.key:
            self._cancel_polling()
            offered = offered if key in offered else (key, *offered)[:OFFERED_MAX]
            self.seen = KeyInspection(
                key, why_not=self.seen.why_not, offered=offered, ranking=self.seen.ranking
            )
        self.seen = replace(self.seen, chosen_at=self._now)
        self._changed()

    def forget_choices(self) -> None:
        """Show the key that the source observes again."""
        self._cancel_polling()
        self._close_list()
        self._followed, self.seen = [], KeyInspection()

    def adjacent_key(self, step: int) -> str:
        """Return the key after or before the shown key in the list, or "" if the list is empty."""
        return adjacent_item(self.seen.offered, self.seen.key, step) or ""

    def handle_key(self, key: str, character: str | None) -> bool:
        """Handle a key press in the search prompt. Return False if the user cancelled the search
        and the tab has no stored key to show.
        """
        before = self.seen.typing or ""
        if self._is_listing:
            if self._browser.try_move_selection(key) or (key in ENTERS and not self.key_to_enter):
                return True
            if key in ENTERS:
                before = self.key_to_enter
        if key in ("up", "down"):
            text = adjacent_item(self.seen.offered, before, 1 if key == "down" else -1) or before
        else:
            text = self._text_after_keypress(before, key, character)
        self.seen = replace(self.seen, typing=None if key in ENTERS else text)
        self._narrow_list()
        if key in ENTERS and text:
            self.show_key(text)
        self._changed()
        return text is not None or bool(self.seen.key)

    def paste(self, text: str) -> None:
        if (line := self.prompt_line) is not None:
            self.seen = replace(self.seen, typing=insert_text(line, text).text)
            self._narrow_list()

    @property
    def _is_listing(self) -> bool:
        """Whether the arrows and Enter apply to the stored keys. After a failed scan, they apply to
        the busiest keys.
        """
        return self.seen.stored is not None and not self.seen.stored.error

    def _narrow_list(self) -> None:
        if self.seen.typing is None:
            self._close_list()
        else:
            self._browser.narrow(self.seen.typing)

    def _refresh_list(self) -> None:
        """List the shown key, then the busiest keys, and then the keys that the user followed before."""
        ranking = rank_keys(self._view, self._now, suggests=self.seen.awaits_choice)
        ranked = {row.key: row for row in ranking.keys}
        keys = dict.fromkeys((self.seen.key, self._view.followed.key, *ranked, *self._followed))
        rows = tuple(ranked.get(key) or ListedKey(key) for key in keys if key)[:OFFERED_MAX]
        offered = tuple(row.key for row in rows if row.kind == "whole")
        self.seen = replace(self.seen, offered=offered, ranking=replace(ranking, keys=rows))

    def _is_list_due(self) -> bool:
        """Return whether to refresh the list. Its rows don't move while the user is choosing a key."""
        if self.is_prompt_open or 0 <= self._now - self.seen.chosen_at < CHOOSING_US:
            return False
        ranking = self.seen.ranking
        return ranking is None or not 0 <= self._now - ranking.at < LIST_PERIOD_US

    @staticmethod
    def _text_after_keypress(text: str, key: str, character: str | None) -> str | None:
        line = TypedLine("/", text, len(text))
        if key in ENTERS:
            return text
        if character is not None and is_text(character):
            return insert_text(line, character).text
        after = apply_edit_key(line, key)
        return after.text if after is not None else None if key == "escape" else ""

    def update_polling(self, scene: Scene, *, tab_open: bool) -> None:
        """Start or stop polling the replicas of the displayed key. Call this before each frame,
        with `tab_open` set if the Keys tab is open.
        """
        self._view, self._quorum_reads = scene.view, scene.can("write")
        self._now = scene.now
        if not tab_open:
            self._close_list()
        is_outdated = not self._followed and self.seen.key != scene.view.followed.key
        if tab_open and (not self._tab_open or not self.seen.offered or is_outdated):
            self._init_keys_tab(scene)
        elif tab_open and self._is_list_due():
            self._refresh_list()
        self._tab_open = tab_open
        why_not = self._unavailable_reason(scene)
        if why_not != self.seen.why_not:
            self.seen = replace(self.seen, why_not=why_not, copies=(), readings=())
        if not tab_open or not self.seen.key or why_not:
            self._cancel_polling()
        elif not self._can_query:
            if (copies := _observed_copies(scene.view.followed)) != self.seen.copies:
                self.seen = replace(self.seen, copies=copies)
        elif self._task is None or self._task.done():
            self._task = asyncio.create_task(self._poll_repeatedly(self.seen.key), name="inspect")

    def _unavailable_reason(self, scene: Scene) -> str:
        """Return the reason why the tab can't show the key's values, or an empty string."""
        lacks_simulation = (
            scene.simulated is not None and self._can_query and self._read_replicas is None
        )
        reason = unavailable_reason(scene.view, "copies") or query_unavailable_reason(
            scene.live, not (scene.frozen or scene.is_recorded), lacks_simulation
        )
        if not reason and not self._can_query and self.seen.key != scene.view.followed.key:
            return NOT_SHARED
        return reason

    async def read_copies(self, key: str, view: ClusterView) -> tuple[KeyCopy, ...]:
        """Ask each node once for its own record of a key, starting with the key's replicas."""
        # An external system doesn't speak the HTTP API, so it must never receive these requests.
        if not self._can_query or unavailable_reason(view, "copies"):
            return ()
        _, _, owners = key_hash_partition_and_owners(key, most_common_ring(view.nodes, view.at))
        nodes = [node for node in view.nodes.values() if not node.departed]
        nodes.sort(key=lambda node: node.name not in owners)
        if self._read_replicas is not None:
            return await self._read_replicas(key, tuple(node.name for node in nodes[:NODES_MAX]))
        nodes = [node for node in nodes if node.window][:NODES_MAX]
        return tuple(await asyncio.gather(*(read_replica(n.name, n.window, key) for n in nodes)))

    def _init_keys_tab(self, scene: Scene) -> None:
        """Initialize the Keys tab when it opens. If the user hasn't chosen a key, display the demo's
        key, or no key.
        """
        if not self._followed:
            key = scene.view.followed.key
            self.seen = KeyInspection(
                key, self.seen.typing, self.seen.why_not, stored=self.seen.stored
            )
        self.seen = replace(self.seen, copies=(), readings=())
        self._refresh_list()

    def _cancel_polling(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    async def stop(self) -> None:
        await self._browser.stop()
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _poll_repeatedly(self, key: str) -> None:
        while self.seen.key == key:
            view = self._view
            copies = await self.read_copies(key, view)
            self.seen = replace(self.seen, copies=copies)
            self._changed()
            if self._read_replicas is None:
                await self._poll_quorums(key, [view.nodes[copy.node] for copy in copies], copies)
                self._changed()
            await asyncio.sleep(ROUND_S)

    async def _poll_quorums(
        self, key: str, nodes: list[NodeView], copies: tuple[KeyCopy, ...]
    ) -> None:
        reachable = [
            node for node, copy in zip(nodes, copies, strict=True) if copy.held is not None
        ]
        readings: list[KeyReadResult] = []
        if reachable and self._quorum_reads and not could_read_repair(nodes, copies):
            node = reachable[0]
            # A cluster with a master rejects a read that chooses its own quorum.
            masterless = architecture_of(self._view) == "masterless"
            quorums = (0, 1, node.ring.replicas) if masterless and node.ring else (0,)
            reads = (_quorum_read(node.name, node.window, key, r) for r in dict.fromkeys(quorums))
            readings = await asyncio.gather(*reads)
        self.seen = replace(self.seen, readings=tuple(readings))


def _describe_list_shortcuts(stored: StoredKeys) -> str:
    row = stored.selected_row
    if row is None:
        return "esc cancels"
    if row.kind != "whole":
        return "a binary key can't be opened, esc closes"
    return "↑↓ select, enter opens it, esc closes"


def _observed_copies(followed: FollowedKey) -> tuple[KeyCopy, ...]:
    """Return the followed key's records as the facts have reported them."""
    return tuple(
        KeyCopy(name, copy.changed_at, copy.held)
        if copy.responds
        else KeyCopy(name, 0, error=UNREACHABLE)
        for name, copy in followed.copies.items()
    )


def could_read_repair(nodes: Sequence[NodeView], copies: Sequence[KeyCopy]) -> bool:
    """Return whether a quorum read might change a replica. `copies` has one entry for each node."""
    records = [copy.held for copy in copies if copy.held is not None]
    silent = (node for node, copy in zip(nodes, copies, strict=True) if copy.held is None)
    if any(node.process != "gone" for node in silent):
        return True
    # The read could meet one of the demo's background writes in flight.
    if any(s.content_type == CONTENT_TYPE for record in records for s in record.siblings):
        return True
    contexts = [record.context for record in records if record.owner or record.context]
    return any(context != contexts[0] for context in contexts)


async def read_replica(name: NodeId, address: Address, key: str) -> KeyCopy:
    try:
        async with HttpApiClient(address, timeout_s=REQUEST_TIMEOUT_S) as client:
            reply = await client.send("GET", key_url_path(key) + "?here=1")
            if reply.status != 200:
                return KeyCopy(name, 0, error=f"HTTP status {reply.status}")
            return KeyCopy(name, clock.now(), _replica_decoder.decode(reply.body))
    except HttpApiError as error:
        kind = error.failure.kind if error.failure else "unlisted"
        return KeyCopy(name, 0, error=FAILURE_TABLE[kind].label)
    except UNDECODABLE:
        return KeyCopy(name, 0, error=FAILURE_TABLE["unreadable"].label)


async def _quorum_read(node: NodeId, address: Address, key: str, read_quorum: int) -> KeyReadResult:
    path = key_url_path(key) + (f"?r={read_quorum}" if read_quorum else "")
    began = clock.now()
    try:
        async with HttpApiClient(address, timeout_s=REQUEST_TIMEOUT_S) as client:
            reply = await client.send("GET", path, headers=UNTRACED)
    except HttpApiError:
        return KeyReadResult(node, read_quorum, 0, clock.now() - began)
    took = clock.now() - began
    proof = msgspec.json.decode(reply.headers.get("X-Masterless-Proof", "{}"))
    replicas = tuple(map(NodeId, proof.get("replicas", ())))
    detail = "" if reply.status in (200, 300) else str(reply.json().get("detail", ""))
    return KeyReadResult(
        node,
        read_quorum,
        reply.status,
        took,
        replicas,
        detail,
        has_equal_siblings="sibling_counts" in proof,
    )
