"""Prints the alarms and answers for the recordings of this release, and for faults added to them."""
from pathlib import Path

from msgspec import to_builtins
from msgspec.structs import replace
from tui.recording.reader import Recording
from tui.status.agreement import agreement
from tui.status.alarms import Alarm, alarms, trouble_clause
from tui.status.answers import data_safe, everybody
from tui.status.incident_text import Clause, happened
from tui.status.masters import NONE, copies
from tui.status.refusals import with_refusals
from tui.status.secrets import secrets_clause


def named(view, text):
    return [name for name in view.nodes if name in text]


def describe(view, now):
    lines = [(line.tone, line.text, line.short) for line in (everybody(view, now), data_safe(view, now))]
    for alarm in alarms(view, now):
        assert alarm == Alarm(alarm.word, alarm.text, alarm.nodes) and alarm.text and not alarm.text.endswith(".")
        lines.append((alarm.word, alarm.nodes, named(view, alarm.text), list(to_builtins(alarm))))
    for trouble in view.troubles:
        text, short = clause = trouble_clause(view, now, trouble)
        lines.append((isinstance(clause, Clause), trouble.word, text.endswith("."), len(text) <= 118, len(short) <= 78))
    return lines + [named(view, happened(view, now, incident).text) for incident in view.incidents]


for name in ("redis.rec", "killed-n3.rec"):
    with Recording(Path(__file__).with_name(name)) as recording:
        last = None
        for now in range(recording.begin_us, recording.end_us, 250_000):
            if (lines := describe(recording.view_at(now), now)) != last:
                print(name, (now - recording.begin_us) / 1e6, *lines, sep="\n  ")
            last = lines
        now = recording.begin_us + 2_000_000
        view = recording.view_at(now)

print(NONE, copies(view, now, agreement(view, now)) == NONE, Alarm("split", "text"))
for full in ([], ["n1"], ["n1", "n2", "n3"]):
    nodes = {name: replace(node, refused_at=now, refusal="the disk is full") if name in full else node for name, node in view.nodes.items()}
    faulty = replace(view, nodes=nodes)
    tone, clauses = with_refusals(faulty, now, "good", [Clause("Every key has 3 copies.", ""), Clause("Mine.", "mine")])
    print(tone, [named(view, clause.text) for clause in clauses if clause.text], clauses[-1], data_safe(faulty, now).text)
    print(everybody(faulty, now).tone, [(alarm.word, alarm.nodes) for alarm in alarms(faulty, now)])

node = view.nodes["n1"]
lone = replace(view, nodes={"n1": replace(node, beliefs={}, other_secrets={"10.0.0.2:7400": now})})
print([secrets_clause(each, agreement(each, now), now) for each in (view, lone)])
