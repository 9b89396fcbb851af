"""The offers that read or write a key, and that choose the key and the quorums."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.observe.state.rates import hot_key
from cluster.observe.wording.quorums import quorum_rule
from cluster.util.grammar import capitalized
from cluster.util.printable import truncate_label
from cluster.values.hot_key import HOT, HotKey
from cluster.values.key_names import escape_key
from cluster.values.key_requests import REQUESTS, KeyRequest, RequestVerb
from tui.actions.model import FollowKey, Offer, OpenSubmenu
from tui.hosting import InLesson
from tui.scene import Scene

EXAMPLE_KEYS: Final = ("cat", "dog", "cart")
_TYPED_EXAMPLE_KEYS: Final = {"counter": "likes", "set": "basket", "lww": "colour"}
WORKLOAD_PREFIX: Final = "quiz/"
"""The keys of the built-in workload. Its audit would count an overwritten key as a lost write."""


def _requested_write(scene: Scene) -> tuple[str, str] | None:
    return scene.mode.requested_write if isinstance(scene.mode, InLesson) else None


def suggested_key(scene: Scene) -> str:
    """Return the followed key if the user may write it, or else an example."""
    if requested := _requested_write(scene):
        return requested[0]
    key = scene.followed_key or scene.view.followed.key
    if key and not key.startswith(WORKLOAD_PREFIX):
        return key
    return EXAMPLE_KEYS[0]


def suggested_value(scene: Scene) -> str:
    """Return a value that differs from those of the user's recent and unfinished writes."""
    used = {operation.value for operation in scene.own_requests.finished}
    if scene.own_requests.latest is not None:
        used.add(scene.own_requests.latest.value)
    number = scene.own_requests.write_count + 1
    while f"v{number}" in used:
        number += 1
    return f"v{number}"


def suggested_write(scene: Scene, key: str) -> KeyRequest:
    requested = _requested_write(scene)
    if requested is not None and requested[0] == key:
        return KeyRequest("put", *requested)
    return KeyRequest("put", key, suggested_value(scene))


def write_offer(scene: Scene, key: str) -> Offer:
    return offer_of_write(scene, suggested_write(scene, key))


def offer_of_write(scene: Scene, write: KeyRequest) -> Offer:
    return Offer("write", _label(scene, write), "data", write)


def _label(scene: Scene, request: KeyRequest) -> str:
    key, value = truncate_label(escape_key(request.key)), escape_key(request.value)
    return capitalized(request.row.label.format(key=key, value=value)) + _through(scene)


def data_offers(scene: Scene) -> Iterator[Offer]:
    if not scene.can("write") or scene.frozen:
        return
    key = suggested_key(scene)
    yield write_offer(scene, key)
    read = KeyRequest("get", key)
    yield Offer("read", _label(scene, read), "data", read)
    yield Offer("menu requests", "Delete, count and more…", "data", OpenSubmenu("requests"))
    yield Offer("menu key", "Choose another key…", "data", OpenSubmenu("key"))
    if (rule := quorum_rule(scene.view, scene.quorums)) is not None:
        label = f"Change quorums R={rule.r} W={rule.w}…"
        yield Offer("menu quorums", label, "data", OpenSubmenu("quorums"))


def _through(scene: Scene) -> str:
    """Return the words that name the coordinator, if the selected node can be one."""
    node = scene.view.nodes.get(scene.selected) if scene.selected else None
    if node is None or node.process == "gone" or node.departed:
        return ""
    return f" through {node.name}"


def request_offers(scene: Scene) -> Iterator[Offer]:
    """Offer a delete, each typed update of a key that has its type, and a hot key."""
    for verb, row in REQUESTS.items():
        if verb == "delete" or row.updates:
            request = _suggested_request(scene, verb)
            yield Offer(verb, _label(scene, request), "prompt", request)
    if hot_key(scene.view):
        yield Offer(HOT, "End the hot key", "prompt", HotKey())
    elif (
        scene.view.load is not None
        and scene.surface != "browser viewer"
        and (key := scene.view.followed.key)
    ):
        label = f"Make {truncate_label(escape_key(key))} a hot key"
        yield Offer(HOT, label, "prompt", HotKey(key))


def _suggested_request(scene: Scene, verb: RequestVerb) -> KeyRequest:
    type_name = REQUESTS[verb].updates
    if type_name is None:
        return KeyRequest(verb, suggested_key(scene))
    earlier = [
        each
        for each in scene.own_requests.finished
        if each.row.updates == type_name and each.outcome == "ok"
    ]
    key = earlier[-1].key if earlier else _TYPED_EXAMPLE_KEYS[type_name]
    if verb == "increment":
        return KeyRequest(verb, key, "1")
    if verb == "remove" and earlier:
        return KeyRequest(verb, key, earlier[-1].value)
    return KeyRequest(verb, key, suggested_value(scene))


def key_offers(scene: Scene) -> Iterator[Offer]:
    current = suggested_key(scene)
    for key in dict.fromkeys((current, *scene.own_requests.recent_keys, *EXAMPLE_KEYS)):
        if not key.startswith(WORKLOAD_PREFIX):
            label = f"Use the key {truncate_label(escape_key(key))}"
            yield Offer(f"key {key}", label, "prompt", FollowKey(key), chosen=key == current)


def quorum_offers(scene: Scene) -> Iterator[Offer]:
    rule = quorum_rule(scene.view, scene.quorums)
    if rule is None:
        return
    for size in range(1, rule.n + 1):
        quorums, label = replace(scene.quorums, r=size), f"Read quorum R={size}"
        yield Offer(f"quorum r={size}", label, "prompt", quorums, chosen=size == rule.r)
    for size in range(1, rule.n + 1):
        quorums, label = replace(scene.quorums, w=size), f"Write quorum W={size}"
        yield Offer(f"quorum w={size}", label, "prompt", quorums, chosen=size == rule.w)
