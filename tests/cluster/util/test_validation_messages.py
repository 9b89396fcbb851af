"""Tests of the error messages for values that fail validation."""

from __future__ import annotations

from typing import Annotated

import msgspec
import pytest
from msgspec import Meta, Struct

from cluster.util.undecodable import UNDECODABLE, describe_validation_error
from cluster.values.pipelines import FlowName


class Order(Struct):
    """A sample request body whose fields have validation constraints."""

    share: Annotated[float, Meta(ge=0, le=1)] = 0
    names: list[FlowName] = []


@pytest.mark.parametrize(
    ("body", "said"),
    [
        ('{"share": 7}', "share must be at most 1.0"),
        ('{"share": -1}', "share must be at least 0.0"),
        (
            '{"names": ["a", "no room"]}',
            "names[1] must have at most 32 characters from the set A-Z a-z 0-9 _ . -",
        ),
        ('{"names": 1}', "Expected `array`, got `int` - at `$.names`"),
    ],
)
def test_validation_error_describes_the_limit(body: str, said: str) -> None:
    with pytest.raises(UNDECODABLE) as caught:
        msgspec.json.decode(body, type=Order)
    assert describe_validation_error(caught.value) == said
