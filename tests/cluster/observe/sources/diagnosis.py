"""Helpers that return a cluster's problems as codes, so that tests don't depend on wording."""

from cluster.observe.state.nodes.agreement import member_agreement
from masterless.cli.text.status_report import build_status


def reasons(view, now):
    """Return the code and the affected nodes of each problem that `status --json` lists as a reason
    for its result.
    """
    return [(reason.word, reason.nodes) for reason in build_status(view, now).reasons]


def diagnoses(view):
    """Return the code and the affected nodes of each problem that the adapter reported."""
    return [(finding.subcode, finding.nodes) for finding in view.adapter_findings]


def all_agree(view, now, count):
    """Return whether exactly `count` nodes respond, agree on the membership and have no problem."""
    views = member_agreement(view, now)
    return (
        views.all_agree
        and len(views.observers) == count
        and not view.adapter_findings
        and not reasons(view, now)
    )
