"""Compares all outputs of one view: each node's state, the leading problem and the effect on clients.

The checks read the rendered text, as a user does. Wording only locates a statement, and never
excuses one.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import takewhile
from typing import Any, Final

from msgspec.structs import replace

from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.health.findings import assess_health
from cluster.observe.health.order import rule_for
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from tests.system.truth.judges.headline_checks import (
    culprit_in_headlines,
    incident_in_headlines,
    stages_in_events,
)
from tests.system.truth.outputs import Outputs, banner_of, node_regions
from tui.draw.frame import Frame, style_by_id
from tui.explain.filtering import filtered_nodes
from tui.explain.stage_pictures import stage_picture
from tui.explain.stage_selection import drawn_stage_index
from tui.explain.stages import displayed_incident
from tui.panels.cards.pictured_nodes import snapshot_nodes
from tui.scene import has_stage_pictures

Contradictions = Iterator[str]

_STATE: Final = (
    "alive|suspect|dead|removed|left|gone|down|joining|starting|silent|refusing|cut off|no reply"
    "|not ready|not serving|outdated|catching up|diverged"
)
_CAUSE: Final = "paused|killed|wiped"
_CELL: Final = re.compile(rf"(?:^ ?|  |[│▌] |([●◐✕○◌]) )({_STATE}|{_CAUSE})(?= ?$|  | \d| ?[│▐])")
"""Matches a state that stands alone in a table or a picture, and the symbol before it."""
_TILES: Final = re.compile("(?:[●◐✕○◌·] ){2}$")
"""Matches the tiles of a dense matrix, whose last tile directly precedes the row's state."""
_PREDICATE: Final = rf"(?:is|are|sends?) ({_STATE})\b"
_SERVED: Final = re.compile("Clients can read and write|Still serving|Healthy")
_ALL_FAIL: Final = re.compile("All (?:reads and writes|requests|writes) fail")
_GREEN_REQUESTS: Final = re.compile(r"✓[^✓◐◌✕│─]*(?:failed|served|succeeded)")
_SUCCESS_RATE: Final = re.compile(r"[\d.]+% (?:of \w+ )?(?:succe|served|answered)\w*(?! since)\b")
_LASTING_US: Final = 4_000_000
_LABELLED_MAX: Final = 9
"""The most nodes for which the Overview has room for a label on each."""
_RESOURCE_ALARMS: Final = ("rabbitmq-memory-alarm", "rabbitmq-disk-alarm")
_SERVED_EFFECTS: Final = ("served", "can-time-out", "reads-incomplete")


# --- The state of each node ----------------------------------------------------------------------


def _labels_by_json(node: dict[str, Any]) -> tuple[str, ...]:
    """Return the labels that the stable fields of a node allow."""
    replica = node["says"].get("replica state")
    if replica == "not ready":
        return (replica,)
    if node["cut_off"] or node["stuck"]:
        return ("cut off" if node["cut_off"] else "no reply",)
    if node["state"] in ("dead", "removed") and node["reporting"]:
        return "cut off", node["state"]
    if node["state"] == "alive":
        return (
            replica or "alive",
            "not serving",
            "cut off",
            "refusing",
        )  # An adapter's alarm gives the last three.
    return node["state"], {"gone": "down"}.get(node["state"], "")


def _causes(view: ClusterView, name: NodeId) -> set[str]:
    """Return the words for the injected faults that are active on a node."""
    words = {"kill": "killed", "pause": "paused", "wipe": "wiped"}
    kinds = {fault.kind for fault in view.incident_log.cluster.faults if fault.subject == name}
    return {words[kind] for kind in kinds if kind in words}


def state_in_json(out: Outputs) -> Contradictions:
    for node in out.json["nodes"]:
        if (label := out.labels[node["name"]]) not in _labels_by_json(node):
            yield f"status says that {node['name']} is {label}, but its JSON says {node['state']}"


def state_of_alarmed_broker(out: Outputs) -> Contradictions:
    for reason in out.json["reasons"]:
        for name in reason["nodes"] if reason["subcode"] in _RESOURCE_ALARMS else ():
            if out.labels.get(name) == "alive":
                yield f"{name} is plainly alive, although {reason['cause']}"


def _state_cells(frame: Frame) -> Iterator[tuple[NodeId, str, tuple[str, str] | None]]:
    """Yield each state in a node's row, box or card, with its symbol and colour if it has a symbol."""
    for name, x, y, text in node_regions(frame):
        title = re.compile(rf"^\W*?{re.escape(name)}(?= )")  # The title of a card is "n4 paused".
        for cell in _CELL.finditer(title.sub(lambda match: " " * len(match[0]), text)):
            if not cell[1] or _TILES.search(text[: cell.start()]):
                yield name, cell[2], None
            elif " self " not in text:  # The tiles of the matrix are the node's opinions of peers.
                yield name, cell[2], (cell[1], style_by_id(frame.inks[y][x + cell.start(2)]).fg)


def _words_of_drawn_stage(out: Outputs) -> set[tuple[NodeId, str]]:
    """Return the nodes' states at the end of the finished stage that the Recovery tab draws."""
    incident = displayed_incident(out.scene)
    if incident is None or not has_stage_pictures(out.view):
        return set()
    stages = incident_stages(out.scene.view, out.scene.now, incident)
    stage = stages[drawn_stage_index(out.scene, incident, stages)]
    snapshot = stage_picture(out.view, incident, stage, "").snapshot if stage.ended else None
    states = snapshot_nodes(snapshot).states if snapshot is not None else {}
    return {(name, word) for name, each in states.items() for word in (each.label, each.cause)}


def state_in_rows_and_pictures(out: Outputs) -> Contradictions:
    looks: dict[NodeId, set[tuple[str, str]]] = defaultdict(set)
    unmarked = {name for name, label in out.labels.items() if label not in ("alive", "left")}
    if len(out.labels) > _LABELLED_MAX:
        unmarked.clear()
    # The picture also gives the state of each node's copy of the followed key.
    of_copy = ("outdated", "wiped") if out.view.followed.key else ()
    earlier_words = _words_of_drawn_stage(out)
    for tab, frame in out.tabs.items():
        for name, word, look in _state_cells(frame):
            if tab.startswith("rooms") and look is None:
                continue  # A column such as Redis's "master link" doesn't describe the node.
            if tab.startswith("recovery") and (name, word) in earlier_words:
                continue
            label = out.labels.get(name, word)
            if word not in (label, *_causes(out.view, name), *of_copy):
                yield f"{name} is {label}, but {tab} says {word}"
            if word == label and look is not None and label != "alive":
                looks[name].add(look)
            if tab.startswith("overview") and word in (label, *_causes(out.view, name)):
                unmarked.discard(name)
    for name, found in looks.items():
        if len(found) > 1:
            yield f"{name} has different symbols or colours: {sorted(found)}"
    for name in unmarked:
        yield f"{name} is {out.labels[name]}, but the Overview doesn't say so"


def symbols_before_names(out: Outputs) -> Contradictions:
    """Check the tabs that give a state only as a symbol, such as Keys and the lifelines of Messages.

    The story of Messages is in the past, so a node that took part in it can have no symbol.
    """
    states = node_states(out.view, out.now)
    frames = {tab: frame for tab, frame in out.tabs.items() if tab.startswith(("messages", "key"))}
    if out.json["architecture"] is not None:
        frames["step mode"] = out.step_mode
    for tab, frame in frames.items():
        for name, _, _, text in node_regions(frame):
            match = re.match(rf" ?([●◐✕○◌]?) ?{re.escape(name)}(?![\w@-])", text)
            if match is None or name not in states or not (match[1] or tab == "step mode"):
                continue
            if (match[1] or "●") != states[name].glyph(out.scene.glyphs):
                yield f"{name} is {out.labels[name]}, but {tab} draws {match[0].strip()!r}"


def state_in_filters(out: Outputs) -> Contradictions:
    for name, label in out.labels.items():
        if name not in [node.name for node in filtered_nodes(replace(out.scene, filter=label))]:
            yield f"the filter /{label} hides {name}"


def state_on_node_pages(out: Outputs) -> Contradictions:
    for name, label in out.labels.items():
        if label == "alive" and name != next(iter(out.labels)):
            continue
        text = banner_of(out.node_page(name)).text
        stated = re.findall(rf"\b(?:is|was|has|sends) ({_STATE})\b", text)
        if set(stated) - {label} or (label != "alive" and label not in text):
            yield f"{name} is {label}, but its page says: {text}"


def state_in_sentences(out: Outputs) -> Contradictions:
    """Check the statements about the present, such as "n2 and n4 are dead" or "n2 killed: dead".

    Two words are more general than a label. A node that doesn't report is down, and the nodes on one
    side of a split are cut off from the other side.
    """
    name = rf"(?<![\w@.-])(?:{'|'.join(map(re.escape, out.labels))})(?![\w@-])"
    statement = re.compile(rf"((?:{name}(?:, | and | ))+){_PREDICATE}")
    headline = re.compile(rf"({name}) [a-z ]+: ({_STATE})(?: for|,) \d")
    texts = {"status": " ".join(out.summary)}
    texts["the report's title"] = out.title
    texts |= {f"the banner of {tab}": banner.text for tab, banner in out.banners.items()}
    for tab, frame in out.tabs.items():
        texts[f"a title of {tab}"] = " ".join(re.findall("╭[^╮\n]*╮", "\n".join(frame.lines())))
    found = [(where, m) for where, text in texts.items() for m in statement.finditer(text)]
    texts |= {tab: "\n".join(frame.lines()) for tab, frame in out.tabs.items()}
    found += [(where, m) for where, text in texts.items() for m in headline.finditer(text)]
    reporting = {node["name"] for node in out.json["nodes"] if node["reporting"]}
    is_split = any("SPLIT" in banner_of(frame).badge for frame in out.tabs.values())
    also_true = {
        "down": out.labels.keys() - reporting,
        "cut off": reporting if is_split else (),
    }
    for where, match in found:
        for subject in re.findall(name, match[1]):
            if match[2] != out.labels[subject] and subject not in also_true.get(match[2], ()):
                yield f"{subject} is {out.labels[subject]}, but {where} says: {match[0]}"


# --- The leading problem -------------------------------------------------------------------------


def _identity(finding: Finding) -> tuple[str, str, tuple[NodeId, ...]]:
    return finding.code, finding.subcode, finding.nodes


def leading_problem(out: Outputs) -> Contradictions:
    if not out.json["reasons"]:
        return
    worst, health = out.json["reasons"][0], assess_health(out.view, out.now)
    assert _identity(health.alarms[0]) == (worst["word"], worst["subcode"], tuple(worst["nodes"]))
    lines = {"status": verdict(out.view, out.now)}
    for tab, banner in out.banners.items():
        show_rooms = not tab.startswith("overview") or out.view.load is None
        line = brief_verdict(out.view, out.now, banner.room, show_rooms=show_rooms)
        lines[f"the banner of {tab}"] = line
        if not banner.text.startswith(line.text_for_width(banner.room)):
            yield f"{tab} has a banner of its own: {banner.text}"
    # A masterless cluster's verdict gives the cause before the worst alarm, which is its effect.
    count = 1 if out.json["architecture"] is None else None
    for where, line in lines.items():
        shown = [_identity(span.finding) for span in line.spans[:count]]
        if _identity(health.headlines[0].finding) not in shown:
            yield f"JSON leads with {worst['impact']!r}, but {where} says: {line.text}"
    subjects = {each["subject"] for each in out.json["incidents"] if not each["ended"]}
    reasons = out.json["reasons"]
    if "" in subjects:  # The alarms that a fault of every link raises name arbitrary nodes.
        failed = subjects - {""}
        reasons = [each for each in reasons if failed.intersection(each["nodes"] or failed)]
    if reasons and out.title not in (worst["impact"], reasons[0]["impact"]):
        yield f"JSON leads with {reasons[0]['impact']!r}, but the report's title is {out.title!r}"


def cause_in_banner(out: Outputs) -> Contradictions:
    """Check that every banner gives the cause of an adapter's leading alarm. If the alarm has no
    separate cause, its impact includes it.
    """
    lead = assess_health(out.view, out.now).entries[0]
    if not (lead.is_reported and lead.finding.alarm):
        return
    causes = [text.lower() for text in (lead.finding.cause, lead.finding.short_cause) if text]
    impact = lead.finding.impact.lower().removesuffix(")")  # An age can precede the parenthesis.
    for tab, (_, banner, _) in out.banners.items():
        if not any(cause in banner.lower() for cause in causes or [impact]):
            yield f"the banner of {tab} lacks the cause {causes or impact}: {banner}"


def step_in_recovery(out: Outputs) -> Contradictions:
    problems = assess_health(out.view, out.now).problems
    worst = next((each for each in problems if each.next_step), None)
    if worst is None:
        return
    steps = [step for step in (worst.next_step, worst.first_step, worst.short_step) if step]
    for tab, frame in out.tabs.items():
        if tab.startswith(("overview", "recovery")):
            text = " ".join(line.strip("│ ") for line in frame.lines())
            if f"{worst.next_step}.".lower() in _operator_steps(frame).lower():
                continue
            labels = "Action needed", "Next step"
            if not any(f"{label}: {step}." in text for label in labels for step in steps):
                yield f"Recovery on {tab} lacks the step {steps[-1]!r}"


def _operator_steps(frame: Frame) -> str:
    """Return the text of the Overview's panel "What to do", or of the step in its Recovery panel."""
    lines = frame.lines()
    for y, line in enumerate(lines):
        if (x := line.find("│ → ")) >= 0:
            rows = takewhile(lambda row: row.startswith("│"), (row[x:] for row in lines[y:]))
            return " ".join(row.strip("│ ") for row in rows)
    return ""


def ranking(out: Outputs) -> Contradictions:
    """Check that the worst row of the table leads, in whichever order the findings arrived."""
    alarms = [finding for finding in out.view.adapter_findings if finding.alarm]
    if len(alarms) < 2:
        return
    reordered = replace(out.view, adapter_findings=out.view.adapter_findings[::-1])
    first, other = (verdict(view, out.now).spans[0].finding for view in (out.view, reordered))
    if rule_for(first.code, first.subcode) is not rule_for(other.code, other.subcode):
        yield f"the order of arrival decides between {first.impact!r} and {other.impact!r}"


def _is_network_fault_only(out: Outputs) -> bool:
    """Return whether loss or a delay on the links of all nodes is the only active fault."""
    faults = out.view.incident_log.cluster.faults
    kinds = {fault.kind for fault in faults}
    is_everywhere = {fault.subject for fault in faults} >= out.labels.keys()
    all_report = all(node["reporting"] for node in out.json["nodes"])
    if not faults:
        return all_report and bool(_inferred_fault_start(out))
    return kinds in ({"loss"}, {"delay"}) and is_everywhere and all_report


def _inferred_fault_start(out: Outputs) -> int:
    incident = out.view.incident_log.network_fault
    return incident.began if incident is not None else 0


def culprit_of_network_fault(out: Outputs) -> Contradictions:
    if not _is_network_fault_only(out):
        return
    faults = out.view.incident_log.cluster.faults
    began = min((fault.at for fault in faults), default=0) or _inferred_fault_start(out)
    incidents = [each for each in out.json["incidents"] if each["began"] >= began]
    subjects = [each["subject"] for each in incidents if each["fault"] in ("loss", "delay", "")]
    if subjects != [""] and all(each["fault"] in ("loss", "delay", "") for each in incidents):
        yield f"a fault of every link has incidents about {subjects}"
    if any(
        each["subject"] and each["fault"] in ("kill", "pause", "partition", "isolate")
        for each in out.json["incidents"]
    ):
        return  # The screens may still describe that other incident.
    texts = {"status": out.summary[0].partition(". ")[0]}
    texts["the report's title"] = out.title
    for tab, banner in out.banners.items():
        texts[f"the banner of {tab}"] = banner.text.partition(". ")[0]
    for tab, frame in out.tabs.items():
        lines = frame.lines()
        texts[f"the timeline of {tab}"] = (
            re.sub(r"\w+ joins", "", lines[-2]) if frame.height > 24 else ""
        )
        borders = re.findall(r"╭[ \d]*(?:Recovery|Stages)[^╮]*", "\n".join(lines))
        countdowns = re.findall(r"(?:Next, in|In) \d.*dead[^│]*", "\n".join(lines))
        texts[f"Recovery on {tab}"] = " ".join(borders + countdowns)
    for where, text in texts.items():
        if out.labels.keys() & set(re.findall(r"\w+", text)):
            yield f"{where} blames a node for a fault of every link: {text.strip()}"


# --- The effect on clients -----------------------------------------------------------------------


def _requests_fail(out: Outputs) -> bool | None:
    """Return whether the JSON says that requests fail, or None if it doesn't say."""
    if out.json["architecture"] is None:
        return any(reason["severity"] == "critical" for reason in out.json["reasons"]) or None
    effects = [each["subcode"] for each in out.json["notices"] if each["word"] == "client-effect"]
    if effects:
        return effects[0] not in _SERVED_EFFECTS
    return False if out.json["fine"] else None


def effect_on_clients(out: Outputs) -> Contradictions:
    screens = {tab: "\n".join(frame.lines()) for tab, frame in out.tabs.items()}
    summaries = {f"the banner of {tab}": banner.text for tab, banner in out.banners.items()}
    summaries["status"] = " ".join(out.summary)
    summaries["the report's title"] = out.title
    badges = {banner_of(frame).badge for frame in out.tabs.values()}
    if len(badges) > 1:
        yield f"the tabs have different badges: {sorted(badges)}"
    fail = {where: m[0] for where, text in summaries.items() if (m := _ALL_FAIL.search(text))}
    served = {where: m[0] for where, text in summaries.items() if (m := _SERVED.search(text))}
    if "UNAVAILABLE" in badges:
        fail["the badge"] = "UNAVAILABLE"
    if "HEALTHY" in badges:
        served["the badge"] = "HEALTHY"
    if (fails := _requests_fail(out)) is not None:
        (fail if fails else served)["the JSON"] = "requests fail" if fails else "requests succeed"
    served |= {tab: m[0] for tab, text in screens.items() if (m := _GREEN_REQUESTS.search(text))}
    if fail and served:
        (one, failure), (other, success) = next(iter(fail.items())), next(iter(served.items()))
        yield f"{one} says {failure!r}, but {other} says {success!r}"
    for tab, text in screens.items():
        if len(rates := _SUCCESS_RATE.findall(text)) > 1:
            yield f"{tab} has several success rates: {rates}"


def impacts_in_report(out: Outputs) -> Contradictions:
    has_impact = any(line.startswith("| Impact |") for line in out.report)
    if has_impact != bool(out.json["reasons"]):
        yield f"JSON has {len(out.json['reasons'])} problems, unlike the report: {out.title}"


def master_in_masterless_cluster(out: Outputs) -> Contradictions:
    if out.json["architecture"] != "masterless":
        return
    texts = {"status": "\n".join(out.summary), "the report": "\n".join(out.report)}
    for tab, frame in out.tabs.items():
        if not tab.startswith("compare"):  # That tab is about the other architectures.
            texts[tab] = "\n".join(frame.lines())
    for where, text in texts.items():
        if match := re.search(r".{0,40}\b[Mm]asters?\b.{0,40}", text):
            yield f"{where} speaks of a master: {match[0]}"


CHECKS: Final = (
    state_in_json, state_in_rows_and_pictures, state_in_filters, state_on_node_pages,
    state_in_sentences, leading_problem, ranking, culprit_of_network_fault, effect_on_clients,
    impacts_in_report, cause_in_banner, step_in_recovery, state_of_alarmed_broker,
    symbols_before_names, master_in_masterless_cluster, incident_in_headlines,
    culprit_in_headlines, stages_in_events,
)  # fmt: skip


def _is_split_without_incident(out: Outputs) -> bool:
    """The incidents of an external system are those of its single nodes."""
    if out.json["architecture"] is None:
        return False
    has_badge = any("NETWORK SPLIT" in banner.badge for banner in out.banners.values())
    return has_badge and not any(i["sides"] and not i["ended"] for i in out.json["incidents"])


def contradictions(views: list[tuple[ClusterView, int]]) -> list[str]:
    """Return the first contradiction that each check finds in the views, each with its time."""
    found: dict[str, str] = {}
    explained_at = 0
    for number, (view, now) in enumerate(views):
        out = Outputs(view, now)
        if not explained_at or not view.nodes or not _is_split_without_incident(out):
            explained_at = now
        elif now - explained_at > _LASTING_US:
            found.setdefault("split", f"view {number}: a lasting split has no incident with sides")
        for check in CHECKS if view.nodes else ():
            for text in check(out):
                found.setdefault(check.__name__, f"{check.__name__}, view {number}: {text}")
    return list(found.values())
