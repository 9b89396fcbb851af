"""Uses the simulator's histories, errands and liveness phase, and prints the results."""
from random import Random

from cluster.config import DEMO, SECOND
from cluster.model.versions import Sibling, Versions
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.sim.check.finding import BrokenPromiseError
from cluster.sim.check.outcome import Outcome
from cluster.sim.config import SIM
from cluster.sim.faults.options import draw
from cluster.sim.load.deeds import deeds_of, final_of
from cluster.sim.load.history import History, Op
from cluster.sim.rooms.deeds import Deed, Deeds
from cluster.sim.trial.aftermath import Aftermath
from cluster.sim.trial.trial import Trial
from cluster.sim.watch.players import Errand
from cluster.sim.world import World

FIELDS = "number client kind key invoked value amount saw acks ended outcome acknowledged_at writes possible"


def versions(*values):
    return Versions({"a": len(values)}, tuple(Sibling("a", n, v, "", 0) for n, v in enumerate(values, 1)))


history = History()
first = history.begin(1, "put", b"r1", 10)
first.outcome, first.ended, first.acks, first.acknowledged_at = "ok", 20, 2, 25
second = history.begin(2, "put", b"r1", 30, saw=history.seen_by(b"r1", versions(first.value)))
second.outcome, second.ended, second.acks, second.acknowledged_at = "ok", 40, 1, 40
history.begin(1, "delete", b"r1", 50, saw=3).outcome = "failed"
read = history.begin(3, "get", b"r1", 60)
read.read, read.outcome, read.ended = versions(b"w2"), "ok", 70
history.begin(3, "count", b"c1", 80, amount=4)
print(history.begin(3, "add", b"s1", 90, amount=2).elements)
for op in [*history.ops, Op(9, 1, "put", b"k", 5, b"v", acks=1)]:
    print(isinstance(op, Op), [getattr(op, name) for name in FIELDS.split()])
print([history.seen_by(b"r1", versions(value)) for value in (b"w1", b"w2", None, b"other")])
print([[op.number for op in history.changes(key)] for key in (b"r1", b"c1", b"s1", b"none")])
print(history.counts(), list(history.writes), history.by_value[b"w2"][1])
print([(d.kind, d.outcome, d.saw, d.told) for d in deeds_of(history)], final_of([(b"r1", versions(b"w2"))]))
for event in history.events():
    print(event)
for value in (b"w2", b"w1"):
    try:
        print(Outcome(history, 2, lambda *_: False).judge(b"r1", versions(value), "n1"))
    except BrokenPromiseError as error:
        print("broken:", error.judge)

deeds = Deeds()
deeds.begin("host", "quiz", "open", 1).outcome = "ok"
deeds.begin("ada", "quiz", "answer", 2, question=3, points=7).counted = True
deeds.begin("bob", "quiz", "cheer", 3).outcome = "failed"
for deed in [*deeds.all, Deed(7, "eve", "room", "join", 4, again=True)]:
    print(deed.number, deed.client, deed.room, deed.what, deed.question, deed.points, deed.again, deed.counted, deed.outcome, deed.possible)
print(deeds.counts(), [d.client for d in deeds.answers["quiz"] + deeds.cheers["quiz"]])

world, names = World(1, DEMO), ["n1", "n2", "n3"]
for name in names:
    world.start(name, () if name == "n1" else ("n1",))
world.run(world.now + 3 * SECOND)
for fault, request in [(None, PutRequest(b"k", b"v", "text/plain", {})), (None, GetRequest(b"k")), (world.pause, GetRequest(b"k")), (world.kill, GetRequest(b"k"))]:
    if fault:
        fault("n1")
    Errand(world, ["n1"], Random(1), request, lambda response, sure: print(type(response).__name__, sure)).go()
    world.run(world.now + 7 * SECOND)

trial = Trial(draw(3, "calm", 2 * SECOND, 3, rooms=1))
assert trial.run().broken is None
aftermath = Aftermath(trial, SIM)
aftermath.judge()
print(aftermath.agreed(), list(aftermath.took), isinstance(trial.aftermath, Aftermath))
acknowledged = [op for op in trial.history.ops if op.kind == "put" and op.outcome == "ok"]
print(bool(acknowledged), all(op.acks and op.acknowledged_at == op.ended and op.key in trial.history.writes for op in acknowledged))
print(len(trial.history.events()) == 2 * len(trial.history.ops), trial.history.changes(b"r0"), trial.judged.checked > 0)
print(list(trial.rooms.clients.deeds.opened) == list(trial.rooms.clients.rooms), trial.rooms.clients.deeds.all[0].what)
