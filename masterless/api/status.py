"""`Status`: the health of a cluster at one moment."""

from __future__ import annotations

from cluster.analysis.incidents.model import Incident, one_incident_per_node
from cluster.observe.health.findings import assess_health, health_findings
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.observed import skipped_text
from cluster.observe.view.model import ClusterView
from cluster.values.observer.findings import Finding
from masterless.cli.text.json_text import to_json
from masterless.cli.text.status import status_text, summary_lines, with_applicable_advice
from masterless.cli.text.status_report import PredictionStatus, build_status, predict_outage


class Status:
    """The health of a cluster. `str()` returns the text that the `status` command prints."""

    def __init__(self, view: ClusterView, at: int) -> None:
        self._report = build_status(view, at)
        self.view = view
        """Everything that is known about the cluster."""
        self.at = at
        """The time of the observation, in microseconds since 1970."""
        self.findings: tuple[Finding, ...] = tuple(health_findings(view, at))
        """The conclusions about the cluster, most important first."""

    @property
    def healthy(self) -> bool:
        """Whether the cluster is verified and has no problem, so that `status` would exit with 0."""
        return self._report.fine

    @property
    def verified(self) -> bool:
        """Whether everything could be checked. If it couldn't, `healthy` is false."""
        return self._report.verified

    @property
    def unverified(self) -> tuple[str, ...]:
        """Descriptions of the things that couldn't be checked."""
        return tuple(map(skipped_text, assess_health(self.view, self.at).unverified))

    @property
    def single_points_of_failure(self) -> tuple[str, ...]:
        """The names of the nodes whose failure alone would make something fail."""
        return tuple(self._report.single_points_of_failure)

    @property
    def operations(self) -> tuple[str, ...]:
        """Descriptions of the operations in progress, such as transfers."""
        return tuple(self._report.operations)

    def without(self, *nodes: str) -> PredictionStatus:
        """Predict what would fail if the nodes stopped, like `status --without`.

        The result has the fields of `without` in the JSON document. Its `outcome` is "safe", "fails"
        or "unknown". Raises ValueError if a node is unknown or the system isn't supported.
        """
        return predict_outage(self.view, self.at, nodes)

    @property
    def verdict(self) -> str:
        """A human-readable summary of the cluster's health. Programs should read `findings`
        instead.
        """
        return self._report.verdict

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the known nodes, including those that are down."""
        return tuple(self.view.nodes)

    @property
    def incidents(self) -> tuple[Incident, ...]:
        """The known node failures, each with the stages of its recovery."""
        return tuple(self._report.incidents)

    @property
    def incident_accounts(self) -> tuple[Incident, ...]:
        """The same incidents with the stages that the dashboard shows, including an election."""
        return tuple(one_incident_per_node(incident_accounts(self.view, self.at)))

    def to_json(self) -> str:
        """Return the document that `status --json` prints."""
        return to_json(self._report)

    def __str__(self) -> str:
        report = with_applicable_advice(self._report, self.view, self.at)
        return "\n".join(status_text(report, summary=summary_lines(self.view, self.at)))

    def __repr__(self) -> str:
        codes = [finding.code for finding in self.findings]
        return f"Status(healthy={self.healthy}, nodes={len(self.nodes)}, findings={codes})"
