"""Says what a running cue is waiting for, in words that the audience can read."""

from __future__ import annotations

from typing import Final

from talk.deck.model import Act, Predicate, Step, Wait
from talk.deck.vocabulary import BEAM
from talk.slideshow.claims import describe_predicate
from talk.slideshow.measures import MEASURES

WIDTH_MAX: Final = 48
"""Characters that a footer of 80 columns has left for the description."""
UNSPECIFIED: Final = "waiting for the nodes"

_RISING: Final = {
    "acked-with": "the reply to the write",
    "interrupted": "the end of the write",
    "answers": "the players to answer",
    "believing-alive": "peers to see that {0} is alive",
    "believing-dead": "peers to declare {0} dead",
    "copies": "the write to reach its nodes",
    "deaths-of": "peers to declare {0} dead",
    "discarded": "a node to discard its writes",
    "finished": "the next stage of the recovery",
    "handed-over": "rooms to be handed over",
    "homes": "{0} to take its partitions",
    "kill-signals": "a node to send a kill signal",
    "masters": "the nodes to choose a master",
    "members": "the list of members to change",
    "merge-calls": "the rooms to merge",
    "merged": "the rooms to merge",
    "outage-on": "writes through {0} to fail",
    "purged": "the tombstone to be purged",
    "refutations": "a suspected node to respond",
    "replica-work": "the load to reach the replicas",
    "restarts": "rooms to restart",
    "rooms-on": "{0} to run its rooms",
    "rooms-served": "the rooms to be served",
    "rooms-twice": "a room to run on two nodes",
    "share": "{0} to take its partitions",
    "stores": "the data to reach {0}",
    "stores-value": "{0} to store {1}",
    "suspecting": "peers to suspect {0}",
    "terms-refused": "an old master to be rejected",
    "tombstones": "the nodes to store the tombstone",
    "traced": "the nodes to exchange messages",
}
"""The awaited event for each measure that must rise. The fields are the measure's arguments."""
_FALLING: Final = {
    "acked-with": "the reply to the write",
    "interrupted": "the end of the write",
    "believing-alive": "peers to lose contact with {0}",
    "copies": "nodes to drop their copies",
    "filling": "partitions to be transferred",
    "hints": "hints to be delivered",
    "lost": "the answers to be read back",
    "outage-on": "writes through {0} to succeed",
    "rings": "the nodes to agree on the ring",
    "rooms-served": "rooms to close",
    "rooms-twice": "each room to run only once",
    "running": "a process to exit",
    "short": "all replicas to be available",
    "stores": "{0} to drop its copy",
    "views": "the nodes to agree who is alive",
}
_LOWEST_VALUES: Final = {"rings": 1, "views": 1}
"""The measures that can't fall to 0."""
_ACTIONS: Final = {
    "add": "a new node to start",
    "audit": "the answers to be read back",
    "break": "the link to break",
    "clock": "the clock of {0} to change",
    "count": "the answers to be counted",
    "crash": "{0} to crash",
    "cut": "the link to break",
    "defaults": "the nodes to start",
    "diverge": "a room to run on two nodes",
    "drain": "{0} to hand over its data",
    "duplicate": "a room to run on two nodes",
    "fill": "the players to answer",
    "fill-disk": "the disk of {0} to fill up",
    "final": "the nodes to start",
    "free-disk": "the disk of {0} to be freed",
    "heal": "the network to heal",
    "hot": "the clients to change their key",
    "idle": "the nodes to start",
    "isolate": "{0} to lose its links",
    "kill": "{0} to stop",
    "leave": "{0} to hand over and leave",
    "lose": "the packet loss to change",
    "mend": "the network to heal",
    "merge": "the rooms to merge",
    "partition": "the network to split",
    "pause": "{0} to freeze",
    "play": "the experiment to finish",
    "put": "the answers to be written",
    "resolve": "the network to heal",
    "restart": "{0} to restart",
    "resume": "{0} to wake up",
    "stop": "{0} to stop",
    "rooms": "the rooms to reopen",
    "slow": "the delay of {0} to change",
    "slow-disk": "the disk of {0} to change its speed",
    "split": "the network to split",
    "start": "{0} to start",
    "wipe": "the data of {0} to be erased",
}
"""The awaited event for each action, on the Python cluster or on the BEAM nodes."""


def describe_wait(step: Step | None) -> str:
    """Describe the wait for an action or a condition, in at most `WIDTH_MAX` characters."""
    text = UNSPECIFIED
    if isinstance(step, Act):
        text = _describe_action(step)
    elif isinstance(step, Wait):
        text = _describe_condition(step.predicate)
    return text if len(text) <= WIDTH_MAX else UNSPECIFIED


def _describe_action(action: Act) -> str:
    if action.request is not None:
        return f"waiting for the reply to the {action.request.row.noun}"
    verb, *args = action.args if action.verb == BEAM else (action.verb, *action.args)
    if verb not in _ACTIONS:
        return UNSPECIFIED
    return f"waiting for {_ACTIONS[verb].format(*args)}"


def _describe_condition(predicate: Predicate) -> str:
    measure = predicate.measure
    must_be_lowest = predicate.relation == "=" and predicate.bound == _LOWEST_VALUES.get(measure, 0)
    events = _FALLING if must_be_lowest or predicate.relation in ("<", "<=") else _RISING
    if measure in events:
        return f"waiting for {events[measure].format(*predicate.args)}"
    if measure in MEASURES:
        return f"waiting ({describe_predicate(predicate)})"
    return UNSPECIFIED
