"""Adds an engine, folds facts, builds the parser and describes a recording, and prints the results."""
import asyncio
import hashlib
from pathlib import Path

import masterless
from cluster.model.facts import Fact, ReignBegan, WritesDiscarded
from cluster.model.member import MemberState
from cluster.model.summary import Telling
from msgspec.structs import replace
from tui.command.words import Parser, Words
from tui.folding.draft import Draft
from tui.judge.agreement import agreement
from tui.judge.court.news import NONE, copies
from tui.judge.measured.refusals import told_refusals
from tui.judge.tale import Clause, happened, told
from tui.sources.foreign import watching
from tui.sources.foreign.seen import Look, Opinion, Row
from tui.timeline.recording import Recording
from tui.view import ClusterView
from tui.web.server import PAGE, SCRIPT


class Toy:
    trouble = ""

    def __init__(self, rest, hear):
        if not rest:
            raise ValueError(rest)
        self.names = rest.split(",")

    async def look(self, every_us):
        print("look", every_us)
        opinions = {name: Opinion(MemberState.ALIVE) for name in self.names}
        return Look(1_000_000, every_us, {name: Row(name, opinions) for name in self.names}, {}, Telling("Toy", every_us))

    async def close(self):
        print("closed")


watching.ENGINES["toy"] = toy = watching.Engine("toy", "NAME[,NAME...]", Toy, every_s=0.5)
view, _, trouble = asyncio.run(watching.looked("toy://a,b"))
print(sorted(view.nodes), repr(trouble), toy.scheme, toy.form, toy.open is Toy, watching.shown("toy://u:secret@a"))
try:
    watching.opened("toy://", print)
except watching.ForeignError as error:
    print("toy://NAME[,NAME...]" in str(error))
print([(watching.ENGINES[name].scheme, watching.ENGINES[name].every_s) for name in ("serf", "redis", "rediss")])
print(hasattr(watching.ENGINES["serf"].open("127.0.0.1:7373", print), "look"))

draft = Draft(ClusterView())
for number, payload in enumerate([ReignBegan(4), WritesDiscarded(3, "n2")], 1):
    draft.attend(Fact("n1", 1, number, number, number, payload))
court = draft.done().court
print([(reign.node, reign.term) for reign in court.reigns], [each.count for each in court.discards])

top = Parser(prog="masterless")
words = Words(top, ["--help"])
for module in masterless.MODULES:
    module.add(words)
print([module.__name__ for module in masterless.MODULES], top.parse_args(["status", "127.0.0.1:7400"]).address)
print(hashlib.sha256((PAGE.format(title="t", socket="s", size=9) + SCRIPT).encode()).hexdigest())

with Recording(Path(__file__).with_name("killed-n3.rec")) as recording:
    now, early = recording.end_us, recording.begin_us + 3_000_000
    view, healthy = recording.view_at(now), recording.view_at(early)
judged, [incident] = agreement(view, now), view.incidents
tone, clauses = told(view, now, judged, incident)
print(NONE, copies(view, now, judged) == NONE, tone, all(isinstance(clause, Clause) for clause in clauses))
text, short = happened(view, now, incident)
print("n3" in text, text.endswith("."), "n3" in short)
for full in ([], ["n1"], ["n1", "n2", "n3"]):
    nodes = {name: replace(node, refused_at=early, refusal="the disk is full") if name in full else node for name, node in healthy.nodes.items()}
    tone, clauses = told_refusals(replace(healthy, nodes=nodes), early, "good", [Clause("Mine.", "mine")])
    print(tone, clauses[-1], [name for name in nodes if name in clauses[0].text])
