"""Classifies the error codes that clients receive, and gives the remedy for each.

The HTTP status doesn't show which side is at fault. For example, a client causes the 409 of `too
many siblings`, but can't avoid the 409 of `context too long`.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

ErrorClass = Literal["normal", "invalid", "failure"]
"""A regular result, a request that no healthy cluster would accept, or the cluster's failure.
`status` reports nothing about a regular result, such as `absent`, `changed` or `leaving`.
"""
RequestService = Literal["keys", "rooms", "topics"]
NOT_STORED: Final = "not stored"
"""The error code of a command that has taken effect in memory, although it isn't on disk."""


class ErrorRule(NamedTuple):
    """The class and the remedy of some error codes."""

    error_class: ErrorClass
    codes: tuple[str, ...]
    remedy: str = ""
    follows_absence: bool = False
    """Whether an absent node explains the errors, so that its return is their remedy."""


_UNKNOWN: Final = ErrorRule("failure", (), "read the node's log and the response's detail")

ERROR_RULES: Final = (
    ErrorRule("normal", ("absent", "no such room", "changed", "elsewhere", "leaving", "rejoining",
                         "stopped", "undone")),
    ErrorRule("invalid", ("too many siblings",),
              "have the client read the key, and write with the context of that read"),
    ErrorRule("invalid", ("no token",), "compare the client's token with each node's --token-file"),
    ErrorRule("invalid", ("not allowed",), "give the client a token with the write scope"),
    ErrorRule("invalid", ("wrong host", "wrong origin"),
              "correct the Host and Origin headers of the client or its proxy"),
    ErrorRule("invalid", ("body too long", "headers too long", "key too long", "message too long",
                          "room full", "too many subscribers", "value too long"),
              "keep the client within the limit that the response states"),
    ErrorRule("invalid", ("does not fit",),
              "have the client use the key's stored type, within that type's size limit"),
    ErrorRule("invalid", ("quorum fixed", "quorum too large"),
              "have the client omit r, w, pr and pw"),
    ErrorRule("invalid", ("too few members",), "start or add a node before this one leaves"),
    ErrorRule("invalid", ("hung up", "too slow"), "check the client's timeout and its network"),
    ErrorRule("invalid", (
        "bad act", "bad address", "bad behaviour", "bad fault", "bad flow", "bad header", "bad keep",
        "bad key", "bad message", "bad name", "bad number", "bad order", "bad peer", "bad query",
        "bad request", "bad room name", "bad topic", "bad type", "bad update", "empty key",
        "faults not allowed", "flow runs", "method not allowed", "no conditions", "no record",
        "no rooms", "no such count", "no such flow", "no such member", "no such path", "no such state",
        "no such topic", "no such transfer", "not diverged", "other behaviour", "other keep",
        "not forgotten", "not understood", "nothing to drain", "reserved key",
        "reserved topic", "reserved type", "unknown parameter", "upgrade required",
        "version not supported",
    ), "correct the client's request as the response's detail describes"),
    ErrorRule("failure", ("no quorum", "quorum not reached", "too many hints", "unreachable"),
              "check the processes, disks and network of the replicas", follows_absence=True),
    ErrorRule("failure", ("not known",),
              "resolve any reported loss of data or absence of a node", follows_absence=True),
    ErrorRule("failure", ("no answer", "no master", "not the master"),
              "check that the master runs, and that the other nodes can reach it", follows_absence=True),
    ErrorRule("failure", ("overload", "too many flows", "too many listeners", "too many observers",
                          "too many rooms", "too many topics"),
              "reduce the clients' connections and load, or spread them over more nodes"),
    ErrorRule("failure", ("wrong options",), "restart the node with the cluster's options"),
    ErrorRule("failure", ("context too long",), "read the value, and write it under another key"),
    ErrorRule("failure", ("crashed", "damaged", "given up"),
              "fix the room's code, and open the room again"),
    ErrorRule("failure", ("diverged",), "list the room's states with `room`, and choose one"),
    ErrorRule("failure", ("unknown behaviour",),
              "check the room's type, and that every node's --rooms file defines it"),
    ErrorRule("failure", ("mailbox full",), "send fewer messages to the room"),
    ErrorRule("failure", ("fenced", "no home", "no worker", "not started", "unknown"),
              "find the room's node with `rooms`, and read that node's log"),
    ErrorRule("failure", ("defect", "nonsense", "not stored"), _UNKNOWN.remedy),
)  # fmt: skip

RULES_BY_CODE: Final = {code: rule for rule in ERROR_RULES for code in rule.codes}


def error_class(code: str, *, is_new_room: bool = False) -> ErrorClass:
    """Return the class of an error code, or "normal" for the empty code of a success.

    The nodes must define the type of a stored room, but the client chooses that of a new room.
    """
    if not code:
        return "normal"
    if is_new_room and code == "unknown behaviour":
        return "invalid"
    return RULES_BY_CODE.get(code, _UNKNOWN).error_class


def follows_absence(code: str) -> bool:
    return RULES_BY_CODE.get(code, _UNKNOWN).follows_absence


def error_remedy(code: str) -> str:
    """Return the step that ends an error, without a capital letter or a period."""
    return RULES_BY_CODE.get(code, _UNKNOWN).remedy


def operation_error(outcome: str, refusal_code: str) -> str:
    """Return the code with which a read or write ended, or an empty string if it succeeded."""
    if refusal_code or outcome in ("ok", "absent"):
        return refusal_code
    return "quorum not reached"
