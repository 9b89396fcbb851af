"""Runs each kind of worker process, and prints the results."""
import io
import subprocess
import sys
from collections import deque

import msgspec

from cluster.sim.workers import Worker, WorkerDiedError, serve

if __spec__ is not None:  # run with -m
    raise SystemExit(serve(int, lambda number: 1 / number))

from cluster.sim.compare.play import Order as Comparison
from cluster.sim.trial.worker import Answer, Order
from cluster.sim.watch import orders
from cluster.sim.watch import worker as watch
from talk.grounds.playing import Word

own = Worker("restored_workers", float, env={"PYTHONWARNINGS": "ignore"})
queue, busy = deque([4]), {}
own.give_next(queue, busy)
own.give_next(queue, busy)
print(own.take(), busy == {own: 4})
own.give(0)
try:
    own.take()
except WorkerDiedError:
    print("died")
own.stop()

trials = Worker[Order, Answer]("cluster.sim.trial.worker", Answer)
trials.give(Order(5, "calm", 1_000_000, 3))
print(trials.take().result.broken)
trials.stop()

comparisons = Worker("cluster.sim.compare.worker", dict)
comparisons.give(Comparison("kill-one", 1, "single"))
print(comparisons.take()["architecture"])
comparisons.stop()


def frames(*requests):
    bodies = map(msgspec.msgpack.encode, requests)
    return b"".join(len(body).to_bytes(watch.HEAD, "big") + body for body in bodies)


def run(module, *args):
    return subprocess.Popen([sys.executable, "-m", module, *args], stdin=subprocess.PIPE, stdout=subprocess.PIPE)


requests, sink = frames(orders.Setup(1, 3), orders.Play(0, 0)), io.BytesIO()
print(watch.HEAD, watch.serve(io.BytesIO(frames(orders.Play(0, 0))), sink), watch.serve(io.BytesIO(requests), sink))
output = run("cluster.sim.watch.worker").communicate(requests)[0]
answer = msgspec.msgpack.decode(output[4 : 4 + int.from_bytes(output[:4], "big")], type=orders.Answer)
print(output == sink.getvalue(), repr(answer.refused))

lines = run("talk.grounds.playing", "one-token", "1").communicate()[0].splitlines()
record = msgspec.json.decode(lines[-1], type=Word).played
print(record.name, record.seed, all(claim.held for claim in record.claims))

with run("talk.live.filming", "queues", "1") as process:
    print(len(msgspec.msgpack.decode(process.stdout.read())), process.wait())
with run("talk.live.filming", "overlay", "1") as process:
    print(process.communicate()[0], process.returncode)
