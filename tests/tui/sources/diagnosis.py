"""Reads the diagnosis of a polled cluster without looking at any text."""

from tui.cli.text.status_report import status
from tui.status.state.agreement import agreement


def reasons(view, now):
    """Return the code and the nodes of each reason in `status --json`."""
    return [(reason.word, reason.nodes) for reason in status(view, now).reasons]


def diagnoses(view):
    """Return the subcode and the nodes of each finding that the adapter reported."""
    return [(finding.subcode, finding.nodes) for finding in view.troubles]


def all_agree(view, now, count):
    """Return whether exactly `count` nodes report, all agree, and nothing is wrong."""
    views = agreement(view, now)
    return (
        views.all and len(views.observers) == count and not view.troubles and not reasons(view, now)
    )
