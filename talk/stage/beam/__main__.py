"""Records a run of the BEAM nodes: `python -m talk.stage.beam > talk/elixir/recorded.txt`.

With the argument `final`, it records the final design, for `talk/elixir/recorded_final.txt`.
"""

import asyncio
import sys

from talk.stage.beam.processes import is_elixir_installed
from talk.stage.beam.recorder import SPLIT_SIDES, record_erlang_session

if __name__ == "__main__":
    if not is_elixir_installed():
        sys.exit("recording requires Elixir (mix) and Erlang")
    if sys.argv[1:] == ["final"]:
        for side in SPLIT_SIDES:
            asyncio.run(record_erlang_session(final_design=True, side=side))
    else:
        asyncio.run(record_erlang_session())
