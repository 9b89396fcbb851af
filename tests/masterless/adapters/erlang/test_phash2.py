"""Compares the hash of libring keys with the result of a real Erlang runtime."""

import shutil
import subprocess
from random import Random

import pytest

from cluster.observe.rings.key_hashes import KEY_HASHES

SEED = 36


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(not shutil.which("erl"), reason="Debian's erlang-base is not installed")
def test_position_equals_phash2_for_every_length_of_key():
    random = Random(SEED)
    keys = [random.randbytes(length) for length in range(130)]
    keys += [b"\xff" * 47, "cart-é-☃".encode()]
    binaries = ",".join(f"<<{','.join(map(str, key))}>>" for key in keys)
    program = f'[io:format("~b~n", [erlang:phash2(K, 4294967295)]) || K <- [{binaries}]], halt().'
    output = subprocess.check_output(["erl", "-noshell", "-eval", program], text=True, timeout=50)
    position = KEY_HASHES["phash2"].position
    assert [position(key) for key in keys] == [*map(int, output.split())]
