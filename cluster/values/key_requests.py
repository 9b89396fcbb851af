"""A user's request for one key, its grammar, and the table of its verbs.

    VERB KEY [VALUE] [via NODE [r=R] [w=W] [id=ID]]

The prompt, cues, lessons and links all call `parse_request`. The resulting `KeyRequest` travels
unchanged to the back end that sends it. A verb's row in `REQUESTS` supplies its help, its wording
and the update that it makes, so a new typed verb needs only a row.
"""

from __future__ import annotations

import re
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.fault_actions import MASTER
from cluster.values.key_names import QUOTED, quote, unquote
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import TypeName

RequestVerb = Literal["get", "put", "delete", "increment", "insert", "remove", "lww"]
REPLACE_OPTION: Final = "--replace"
_ROUTE: Final = re.compile(rf"""(?:^| +)via +([nN][0-9]+|{MASTER})((?: +\w+=[^\s"']*)*) *$""")
"""The end of a request. A value such as "Paris via Lyon" doesn't match, because it names no node."""
_LAST_OPTION: Final = re.compile(r"""\S +((?:r|w|id)=[^\s"']*) *$""")
_WITH_FREE_TEXT: Final = ("get", "put")
"""The verbs whose last argument can be any text without quotes, even if it ends like an option."""
_QUORUM: Final = re.compile(r"([rw])=([1-9][0-9]{0,2})")


class InvalidRequestError(ValueError):
    """An invalid request. The message says how to correct it."""


class Quorums(Struct, frozen=True):
    """The read and write quorums that the user has chosen. Zero selects the cluster's default."""

    r: int = 0
    w: int = 0


class RequestKind(Struct, frozen=True, kw_only=True):
    """One verb. Its texts are templates with the fields `key` and `value`."""

    argument: Literal["", "VALUE", "ELEMENT", "[AMOUNT]"]
    """The word that follows the key in the synopsis."""
    help: str
    noun: str
    """The name of such a request in a sentence."""
    label: str
    """The request as an instruction."""
    done: str
    """The report of an acknowledged write."""
    arrow: str
    """The request in the fewest characters."""
    updates: TypeName | None = None
    """The type of the value that the verb updates, or None if the verb takes any key."""
    field: str = ""
    """The field of the update's JSON body that holds the value."""


REQUESTS: Final[dict[RequestVerb, RequestKind]] = {
    "get": RequestKind(
        argument="",
        help="read a key and follow it",
        noun="read",
        label="read {key}",
        done="",
        arrow="read {key}",
    ),
    "put": RequestKind(
        argument="VALUE",
        help="write a key and follow it",
        noun="write",
        label="write {key} = {value}",
        done='Wrote {key} = "{value}"',
        arrow="{key} = {value}",
    ),
    "delete": RequestKind(
        argument="",
        help="delete a key, which writes a tombstone",
        noun="delete",
        label="delete {key}",
        done="Deleted {key}",
        arrow="delete {key}",
    ),
    "increment": RequestKind(
        argument="[AMOUNT]",
        help="add an amount to a counter (default: 1)",
        noun="increment",
        label="increment {key} by {value}",
        done="Incremented {key} by {value}",
        arrow="{key} + {value}",
        updates="counter",
        field="add",
    ),
    "insert": RequestKind(
        argument="ELEMENT",
        help="add an element to a set",
        noun="update",
        label="insert {value} into {key}",
        done='Inserted "{value}" into {key}',
        arrow="{key} + {value}",
        updates="set",
        field="add",
    ),
    "remove": RequestKind(
        argument="ELEMENT",
        help="remove an element from a set",
        noun="update",
        label="remove {value} from {key}",
        done='Removed "{value}" from {key}',
        arrow="{key} - {value}",
        updates="set",
        field="remove",
    ),
    "lww": RequestKind(
        argument="VALUE",
        help="write a last-write-wins register",
        noun="write",
        label="set the LWW register {key} to {value}",
        done='Wrote {key} = "{value}" with last-write-wins',
        arrow="{key} = {value}",
        updates="lww",
        field="set",
    ),
}
REQUEST_VERBS: Final[dict[str, RequestVerb]] = {verb: verb for verb in REQUESTS}


class KeyRequest(Struct, frozen=True):
    """A read or a write of one key."""

    verb: RequestVerb
    key: str
    value: str = ""
    """The value, the element of a set, or the amount of an increment."""
    node: NodeId = NOBODY
    """The node that receives the request. If it is empty, the dashboard chooses one."""
    r: int = 0
    """The quorum of a read or of the read before a write, or 0 for the default."""
    w: int = 0
    """The write quorum, or 0 for the default."""
    write_id: str = ""
    """The identifier with which the repeats of an update count once."""
    replaces_typed: bool = False
    """Whether a put may replace a typed value, such as a counter."""

    @property
    def row(self) -> RequestKind:
        return REQUESTS[self.verb]

    @property
    def is_write(self) -> bool:
        return self.verb != "get"

    @property
    def update(self) -> tuple[TypeName, dict[str, object]] | None:
        """The type and the JSON body of a typed update, or None for a get, a put or a delete."""
        match self.row.updates:
            case None:
                return None
            case "counter":
                return "counter", {self.row.field: int(self.value)}
            case "set":
                return "set", {self.row.field: [self.value]}
            case type_name:
                return type_name, {self.row.field: self.value}

    @property
    def text(self) -> str:
        """The request as a user would type it."""
        words: list[str] = [self.verb]
        if self.replaces_typed:
            words.append(REPLACE_OPTION)
        words.append(_quote_unless_plain(self.key))
        if self.row.argument:
            words.append(_quote_unless_plain(self.value))
        if self.node:
            options = {"r": self.r, "w": self.w, "id": self.write_id}
            words += ["via", self.node]
            words += [f"{name}={value}" for name, value in options.items() if value]
        return " ".join(words)

    def with_default_quorums(self, quorums: Quorums) -> KeyRequest:
        return replace(self, r=self.r or quorums.r, w=self.w or quorums.w)


def _quote_unless_plain(text: str) -> str:
    """Return a key or a value as an argument, which must not look like an option."""
    if text.startswith((REPLACE_OPTION, "r=", "w=", "id=")) and quote(text) == text:
        return f"'{text}'"
    return quote(text)


def synopsis(verb: RequestVerb) -> str:
    """Return the arguments of a verb before `via`, such as `KEY VALUE`."""
    return f"KEY {REQUESTS[verb].argument}".rstrip()


def has_route(text: str) -> bool:
    """Return whether a request ends with `via NODE`, which cues and links require."""
    return _ROUTE.search(text) is not None


def parse_request(text: str) -> KeyRequest:
    """Parse a request, without checking that its node exists. Raises `InvalidRequestError`.

    If the verb takes a value, the key is one word or a quoted string, and the value is the rest.
    """
    word, _, arguments = text.strip(" ").partition(" ")
    if word not in REQUEST_VERBS:
        raise InvalidRequestError(f"unknown request {word[:40]!r}. Use {', '.join(REQUESTS)}.")
    request = KeyRequest(REQUEST_VERBS[word], "")
    if route := _ROUTE.search(arguments):
        arguments = arguments[: route.start()]
        request = _with_options(replace(request, node=NodeId(route[1].lower())), route[2].split())
    elif request.verb not in _WITH_FREE_TEXT and (option := _LAST_OPTION.search(arguments)):
        raise InvalidRequestError(f"an option follows the node, as in `via n1 {option[1][:20]}`.")
    first, _, rest = arguments.strip(" ").partition(" ")
    if request.verb == "put" and first == REPLACE_OPTION:
        request, arguments = replace(request, replaces_typed=True), rest
    key, value = _split_key(request.verb, arguments.strip(" "))
    request = replace(request, key=unquote(key), value=_parse_value(request.verb, value))
    if not request.key:
        raise InvalidRequestError("a key can't be empty.")
    return request


def _with_options(request: KeyRequest, words: list[str]) -> KeyRequest:
    names = [word.partition("=")[0].lower() for word in words]
    if len(set(names)) < len(names):
        raise InvalidRequestError("each of r, w and id can appear only once.")
    for name, word in zip(names, words, strict=True):
        if name == "id":
            request = replace(request, write_id=_parse_write_id(request, word.partition("=")[2]))
        elif name in ("r", "w") and _QUORUM.fullmatch(word.lower()):
            request = request.with_default_quorums(parse_quorums(word))
        else:
            raise InvalidRequestError(f"invalid option {word[:40]!r}. Use r=1, w=1 or id=ID.")
    return request


def _parse_write_id(request: KeyRequest, text: str) -> str:
    # A put or a delete reads the key again, so its repeat would be another write.
    if request.row.updates is None:
        verbs = ", ".join(verb for verb, row in REQUESTS.items() if row.updates)
        raise InvalidRequestError(f"{request.verb} takes no id. Only these verbs do: {verbs}.")
    if not text:
        raise InvalidRequestError("an id can't be empty.")
    return text


def _split_key(verb: RequestVerb, arguments: str) -> tuple[str, str]:
    """Return the key and the value, both still in their quotes."""
    if not arguments:
        raise InvalidRequestError(f"{verb} needs a key, as in `{verb} {synopsis(verb)}`.")
    if not REQUESTS[verb].argument:
        if verb not in _WITH_FREE_TEXT and " " in arguments and not QUOTED.fullmatch(arguments):
            raise InvalidRequestError(f"{verb} takes one key. Put a key with spaces in quotes.")
        return arguments, ""
    if quoted := QUOTED.match(arguments):
        return quoted[1], arguments[quoted.end() :]
    if arguments[0] in "\"'":
        raise InvalidRequestError(f"the key needs a closing {arguments[0]}, followed by a space.")
    key, _, value = arguments.partition(" ")
    return key, value.strip(" ")


def _parse_value(verb: RequestVerb, text: str) -> str:
    argument = REQUESTS[verb].argument
    if argument == "[AMOUNT]":
        if text and not is_amount(text):
            raise InvalidRequestError(
                f"invalid amount {text[:20]!r}. Use a whole number of up to 9 digits."
            )
        return str(int(text or "1"))
    if argument == "VALUE" and not text:
        raise InvalidRequestError(f'{verb} needs a value after the key. Use "" for an empty value.')
    if argument == "ELEMENT" and not text:
        raise InvalidRequestError(f"{verb} needs an element, as in `{verb} basket tea`.")
    return unquote(text)


def is_amount(text: str) -> bool:
    """Return whether a text is a valid amount of an increment."""
    return re.fullmatch(r"[+-]?[0-9]{1,9}", text) is not None


def parse_quorums(text: str) -> Quorums:
    """Parse `r=1 w=1`, one of the two, or `default`. An omitted quorum is the cluster's default."""
    words = [] if text == "default" else text.lower().replace(",", " ").split()
    matches = [_QUORUM.fullmatch(word) for word in words]
    sizes = {match[1]: int(match[2]) for match in matches if match}
    if len(sizes) != len(words):
        raise InvalidRequestError(f"invalid quorums {text[:40]!r}. Use r=1 w=1, or `default`.")
    return Quorums(**sizes)


def convert_stored_request(words: list[str]) -> KeyRequest | None:
    """Return the request of a deck, a lesson or a rehearsal that names its node without `via`."""
    match words:
        case ["write", key, value, node]:
            return KeyRequest("put", key, value, NodeId(node))
        case ["read", key, node]:
            return KeyRequest("get", key, node=NodeId(node))
        case ["increment", key, node]:
            return KeyRequest("increment", key, "1", NodeId(node))
        case ["increment", key, node, write_id] if node != "via":
            return KeyRequest("increment", key, "1", NodeId(node), write_id=write_id)
        case _:
            return None
