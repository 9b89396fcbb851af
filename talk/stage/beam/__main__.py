"""Records a run of the BEAM nodes: `python -m talk.stage.beam > talk/elixir/recorded.txt`.

With the argument `final`, it records the final design, for `talk/elixir/recorded_final.txt`.
"""

import asyncio
import sys

from talk.stage.beam.processes import is_elixir_installed
from talk.stage.beam.recorder import record_erlang_session, record_final_design

if __name__ == "__main__":
    if not is_elixir_installed():
        sys.exit("recording requires Elixir (mix) and Erlang")
    if sys.argv[1:] == ["final"]:
        asyncio.run(record_final_design())
    else:
        asyncio.run(record_erlang_session())
