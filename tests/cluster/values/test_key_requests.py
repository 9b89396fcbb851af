"""The grammar of requests, and the same meaning of a request in cues and links."""

from __future__ import annotations

from urllib.parse import urlencode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.sim.interactive.links import ReplayLinkError, parse_link
from cluster.values.key_names import is_text
from cluster.values.key_requests import REQUESTS, InvalidRequestError, KeyRequest, parse_request
from talk.deck.model import DeckError, slide_actions
from talk.deck.parser import read_deck


def in_link(text: str) -> KeyRequest:
    ((_, action),) = parse_link("#" + urlencode({"do": f"8 {text}"})).actions
    return action.request


def in_cue(text: str) -> KeyRequest | None:
    deck = read_deck(f"# Slide\n\n```cue\nstart nodes=5\n{text}\n```\n", "deck.md")
    (action,) = slide_actions(deck.slides[0])
    return action.request


@pytest.mark.parametrize("parse", [parse_request, in_link, in_cue])
@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("get cat via n2 r=3", KeyRequest("get", "cat", node="n2", r=3)),
        ("put 5 6 via n1", KeyRequest("put", "5", "6", "n1")),
        ("put n1 tea via n2", KeyRequest("put", "n1", "tea", "n2")),
        ('put "a b" "c via n3" via n1', KeyRequest("put", "a b", "c via n3", "n1")),
        ("put --replace a b via n1", KeyRequest("put", "a", "b", "n1", replaces_typed=True)),
        ("delete cat via N3 w=1", KeyRequest("delete", "cat", node="n3", w=1)),
        ("increment likes via n1", KeyRequest("increment", "likes", "1", "n1")),
        ("increment likes -5 via n1 id=a", KeyRequest("increment", "likes", "-5", "n1", write_id="a")),
        ("insert box green tea via n1", KeyRequest("insert", "box", "green tea", "n1")),
        ("remove box tea via n1", KeyRequest("remove", "box", "tea", "n1")),
        ("lww cat A via n4 w=1 r=2", KeyRequest("lww", "cat", "A", "n4", r=2, w=1)),
    ],
)  # fmt: skip
def test_request_means_the_same_everywhere(parse, text: str, meaning: KeyRequest) -> None:
    assert parse(text) == meaning


@pytest.mark.parametrize(
    ("parse", "text", "meaning"),
    [
        (parse_request, "put route Paris via Lyon", KeyRequest("put", "route", "Paris via Lyon")),
        (in_cue, "put 50", None),
        (in_cue, "write it's via n1", KeyRequest("put", "it's", "via", "n1")),
        (in_cue, "write via x master", KeyRequest("put", "via", "x", "master")),
        (in_cue, "read via n2", KeyRequest("get", "via", node="n2")),
        (in_cue, "increment via n2", KeyRequest("increment", "via", "1", "n2")),
        (in_cue, "increment a n2 x7", KeyRequest("increment", "a", "1", "n2", write_id="x7")),
        (in_link, "put n1 tea green", KeyRequest("put", "tea", "green", "n1")),
        (in_link, "put n1 via n2 w=1", KeyRequest("put", "via", "n2", "n1", w=1)),
        (in_link, "put n1 a 'b via n2'", KeyRequest("put", "a", "b via n2", "n1")),
        (in_link, "get n1 via r=1", KeyRequest("get", "via", node="n1", r=1)),
        (in_link, "put n1 a x increments=1", KeyRequest("increment", "a", "1", "n1", write_id="x")),
    ],
)
def test_spelling_without_a_route_keeps_its_meaning(parse, text, meaning) -> None:
    assert parse(text) == meaning


@pytest.mark.parametrize("parse", [parse_request, in_link, in_cue])
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("increment likes 1.5 via n1", "invalid amount"),
        ("insert box via n1", "needs an element"),
        ("lww cat via n1", "needs a value"),
        ("delete via n1", "needs a key"),
        ("delete cat via n1 w=0", "invalid option"),
        ("delete cat via n1 w=1 w=2", "only once"),
        ("delete cat via n1 q=1", "invalid option"),
        ("delete a b via n1", "in quotes"),
        ("put a b via n1 id=7", "takes no id"),
    ],
)
def test_invalid_request_names_its_cause(parse, text: str, message: str) -> None:
    with pytest.raises((InvalidRequestError, ReplayLinkError, DeckError), match=message):
        parse(text)


@pytest.mark.parametrize("text", ["delete c w=1", "lww c x w=1", "increment c 5 id=a"])
def test_option_without_a_node_does_not_become_part_of_a_value(text: str) -> None:
    with pytest.raises(InvalidRequestError, match="via"):
        parse_request(text)


@pytest.mark.parametrize("parse", [in_link, in_cue])
def test_cue_or_link_needs_a_node(parse) -> None:
    with pytest.raises((ReplayLinkError, DeckError), match="via"):
        parse("delete cat")


_WORDS = st.sampled_from(["via", "n1", "w=1", "--replace", '"', "'", "\\", "", "#", "\xa0", "猫"])
_TEXTS = st.one_of(st.lists(_WORDS, max_size=4).map(" ".join), st.text(max_size=6).filter(is_text))


@given(st.sampled_from(list(REQUESTS)), _TEXTS.filter(bool), _TEXTS, st.sampled_from(["", "n2"]))
def test_text_of_a_request_parses_to_that_request(verb, key, value, node) -> None:
    value = {"": "", "[AMOUNT]": str(len(value) - 3)}.get(REQUESTS[verb].argument, value)
    request = KeyRequest(verb, key, value, node)
    assert parse_request(request.text) == request
    if node:
        assert in_link(request.text) == request
