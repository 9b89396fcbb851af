"""Reads what the document of `status --json` says about clients.

A script has `fine`, the codes of the findings, and `requests` of each node. A user also has the
sentences, which can promise writes or exclude missing keys although no field does. A more precise
finding can replace `client-effect`, so the sentences of all findings count.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from masterless.cli.text.status_report import Reason, Status
from tests.system.truth.drill.promises.clients import KEY_REQUESTS, READS, Kind

_WRITES_SUCCEED: Final = re.compile(r"^Writes( through [^;]*)? succeed|sides accept writes")
_EXCLUDES_MISSING_KEYS: Final = re.compile(r"missing keys|existing keys|any key that only")
_ALL_READS_FAIL: Final = re.compile(r"\ball reads\b")
_ONLY_HOLDER: Final = re.compile(r"(might|may) be only on")
_ROOM_PROBLEMS: Final = re.compile(r"^rooms?-(?!well|recovered|run-twice)")
_EVERY_KIND: Final[tuple[Kind, ...]] = (*KEY_REQUESTS, "room calls")
_SOME_FAIL: Final[dict[str, tuple[Kind, ...]]] = {
    "client-effect/can-time-out": _EVERY_KIND,
    "client-effect/some-fail": _EVERY_KIND,
    "client-effect/reads-fail": READS,
    "application-stopped/room-lacks-majority": ("room calls",),
    "queries-refused": KEY_REQUESTS,
    "too-few-owners": KEY_REQUESTS,
    "writes-refused": ("writes",),
}
"""The codes that say that some requests of these kinds fail. A code alone stands for all its subcodes."""
_ALL_FAIL: Final[dict[str, tuple[Kind, ...]]] = {
    "client-effect/none-served": KEY_REQUESTS,
    "client-effect/some-nodes-fail": KEY_REQUESTS,
    "client-effect/writes-fail": ("writes",),
}
_OTHER_EFFECTS: Final = ("served", "unverified", "reads-incomplete", "some-failed")
"""The subcodes of `client-effect` that predict no failure."""


class Claim(NamedTuple):
    """A statement about some kinds of request through some nodes."""

    source: str
    """The part of the document that makes the statement."""
    nodes: Collection[str]
    kinds: Collection[Kind]


class Claims(NamedTuple):
    all_succeed: list[Claim]
    some_fail: list[Claim]
    all_fail: list[Claim]


def read_claims(status: Status) -> Claims:
    claims = Claims([], [], [])
    read = [node.name for node in status.nodes if node.reporting]
    promised = list(_promised_kinds(status))
    for node in status.nodes:
        source = f"requests={node.requests}"
        if node.requests == "served":
            claims.all_succeed.append(Claim(source, [node.name], promised))
        elif node.requests == "failing":
            claims.some_fail.append(Claim(source, [node.name], _EVERY_KIND))
    if status.fine and all(each.word != "client-effect" for each in _findings(status)):
        claims.all_succeed.append(Claim("fine", read, promised))
    for finding in _findings(status):
        _add_claims_of(finding, claims, read=read, promised=promised)
    return claims


def _add_claims_of(
    finding: Reason, claims: Claims, *, read: list[str], promised: list[Kind]
) -> None:
    code = f"{finding.word}/{finding.subcode}"
    if _ONLY_HOLDER.search(finding.text):
        return  # The finding is about earlier writes.
    if code == "client-effect/served":
        claims.all_succeed.append(Claim(code, read, promised))
    elif _WRITES_SUCCEED.search(finding.impact):
        claims.all_succeed.append(Claim(code, read, ["writes"]))
    if finding.word == "client-effect" and _ALL_READS_FAIL.search(finding.impact):
        claims.all_fail.append(Claim(code, read, ["stored reads"]))
    if kinds := _SOME_FAIL.get(code) or _SOME_FAIL.get(finding.word):
        claims.some_fail.append(Claim(code, read, kinds))
    elif code in _ALL_FAIL:
        claims.all_fail.append(Claim(code, finding.nodes or read, _ALL_FAIL[code]))
    elif finding.word == "client-effect" and finding.subcode not in _OTHER_EFFECTS:
        raise ValueError(f"the drill doesn't know what {code} claims")


def _promised_kinds(status: Status) -> Iterator[Kind]:
    """Yield the requests that "served" includes, which are those that no finding excludes."""
    yield "stored reads"
    yield "writes"
    if not any(_EXCLUDES_MISSING_KEYS.search(each.text) for each in _findings(status)):
        yield "missing reads"
    codes = (code for each in _findings(status) for code in (each.word, each.subcode))
    if not any(map(_ROOM_PROBLEMS.search, codes)):
        yield "room calls"


def only_holders(status: Status) -> Iterator[list[str]]:
    """Yield the nodes of each finding that says that writes might be only on those nodes."""
    for finding in _findings(status):
        if _ONLY_HOLDER.search(finding.text):
            yield list(finding.nodes)


def _findings(status: Status) -> list[Reason]:
    return [*status.reasons, *status.notices]
