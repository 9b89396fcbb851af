"""The Erlang adapter for nodes that masterless has started, about which it knows more than polls show."""

from __future__ import annotations

import ssl
from random import Random
from secrets import randbits
from typing import Final

from msgspec.structs import replace

from cluster.client.network.tls import client_context
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.options import LOOPBACK
from cluster.lab.lab_facts import LabError
from cluster.observe.polling.poll import Poll, PolledNode
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import PORT_LABEL, SHELL_LABEL, VERSION_LABEL, SystemTraits
from masterless.adapters.erlang.adapter import ErlangAdapter
from masterless.adapters.erlang.boot import BootProgress
from masterless.adapters.erlang.dist.transport import Transport

_HEAL: Final = "heal the network"
_SYMPTOMS: Final = ("links-missing", "views-differ", "owners-disagree", "member-away")
"""Codes of the alarms that a cut link or a paused node explains."""
_TRAITS: Final = SystemTraits(
    checks_quorum=True, launched=True, stage_titles=(("dead", "Detected"),)
)


def with_undo_fault_advice(poll: Poll, paused: set[NodeId], *, has_cut_links: bool) -> Poll:
    """Advise ending an injected fault, instead of searching for a cause or treating a symptom."""

    def advise(finding: Finding) -> Finding:
        to_resume = [name for name in finding.nodes if name in paused]
        step = f"resume {joined(to_resume, len(to_resume))}" if to_resume else _HEAL * has_cut_links
        if not (step and finding.alarm and finding.code in _SYMPTOMS):
            return finding
        return replace(finding, next_step=step, first_step="", short_step="")

    return replace(poll, findings=tuple(map(advise, poll.findings)))


def _tls_context(lab: BeamLab) -> ssl.SSLContext | None:
    files = lab.tls_client_files()
    if files is None:
        return None
    try:
        context = client_context("", *files)
    except (OSError, ValueError) as error:
        message = f"Cannot use the nodes' TLS files {', '.join(files)}: {error}."
        raise LabError(message, kind="not-started") from None
    # The nodes are child processes on loopback, and the random cookie authenticates them.
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


class LocalClusterAdapter(ErlangAdapter):
    """Polls the nodes of a `BeamLab` that has started, and follows the nodes that join or leave."""

    info = replace(ErlangAdapter.info, traits=_TRAITS)

    def __init__(self, lab: BeamLab) -> None:
        self._lab = lab
        self._hosts: dict[str, str] = {}
        cookie, rng = lab.cookie_file.read_text(), Random(randbits(64))
        transport = Transport(tls=_tls_context(lab), hosts=self._hosts)
        super().__init__([], lab.observer_port, cookie, rng, transport)
        self.monitored_nodes = self._application.monitored_nodes

    async def look(self, every_us: int) -> Poll:
        started = [node for node in self._lab.nodes.all() if node.name in self._lab.ports]
        self._hosts |= {node.name: LOOPBACK for node in started}
        # A node that is being added counts once it runs, and a node that has left doesn't count.
        known = [n for n in started if n.process is not None or n.name in self._members.named]
        names = [node.name for node in known if not node.left]
        self._members.set_seed_nodes(
            names or self._members.named, (n.name for n in started if n.left)
        )
        for node in known:
            member = self._members.nodes.get(node.name)
            if member and node.process is not None and member.boot.is_awaiting_boot:
                member.boot.record_progress(BootProgress(False, False, (), 0))
        poll = await super().look(every_us)
        poll = replace(
            poll, rows={n: self._with_port_and_shell(n, row) for n, row in poll.rows.items()}
        )
        paused = {node.name for node in known if node.process is not None and node.process.paused}
        if paused or self._lab.network.has_cut_links:
            self._health_checker.reconnections.reset()
        return with_undo_fault_advice(poll, paused, has_cut_links=self._lab.network.has_cut_links)

    def _with_port_and_shell(self, name: NodeId, row: PolledNode) -> PolledNode:
        if name not in self._lab.ports:
            return row
        port, shell = str(self._lab.ports[name]), str(self._lab.remote_shell_path(name))
        extras = (*row.extras, (PORT_LABEL, port), (SHELL_LABEL, shell))
        if self._lab.old is not None:
            extras = ((VERSION_LABEL, self._lab.builds[name].label), *extras)
        return replace(row, extras=extras)
