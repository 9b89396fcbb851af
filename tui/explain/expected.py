"""Selects the findings that the verdict of a demo's own dashboard omits.

The demo's user injects every fault, so the normal results of those faults aren't news. The table of
health checks marks such findings with `Rule.is_expected`.
"""

from __future__ import annotations

from cluster.observe.health.findings import assess_health
from cluster.observe.state.assessment import assess
from cluster.observe.view.screen_names import ScreenName
from tui.scene import Scene


def expected_findings(scene: Scene, screen: ScreenName) -> frozenset[str]:
    """Return the names of the rules to omit. A finding stays while the user looks at its subject."""
    if not scene.is_own_demo:
        return frozenset()
    subject = "rooms" if scene.selection.room else screen
    names: set[str] = set()
    for entry in assess_health(scene.view, scene.now).entries:
        rule = entry.rule
        if rule.is_expected is None or rule.screen == subject:
            continue
        if rule.is_expected(assess(scene.view, scene.now)):
            names.add(rule.name)
    return frozenset(names)
