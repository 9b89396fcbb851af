"""The diagnoses that the Serf adapter reports, and the effect of each on clients."""

from __future__ import annotations

from typing import Final

from cluster.observe.polling.diagnoses import Diagnosis, DiagnosisTable, Section

_SERF: Final = Section(
    "Serf",
    (
        Diagnosis(
            "member-away",
            ("agent-stuck",),
            "affected",
            "An agent doesn't respond, although its peers consider it alive.",
        ),
        Diagnosis(
            "member-away",
            ("agent-unreachable",),
            "affected",
            "An agent's RPC address can't be reached.",
        ),
        Diagnosis(
            "member-away",
            ("agent-unknown",),
            "affected",
            "No known member matches an address that doesn't respond.",
        ),
        Diagnosis(
            "member-away",
            ("agent-ambiguous",),
            "affected",
            "Several members share the host of an address that doesn't respond.",
        ),
        Diagnosis("member-away", ("duplicate-name",), "affected", "Two agents have the same name."),
        Diagnosis(
            "member-away",
            ("agent-renamed",),
            "at-risk",
            "An agent with a new name has the address of a failed member.",
        ),
        Diagnosis(
            "out-of-reach",
            ("key-rejected", "request-rejected"),
            "none",
            "An agent rejects the RPC key, or a request.",
        ),
        Diagnosis(
            "links-missing", ("never-joined",), "affected", "An agent has never joined the cluster."
        ),
        Diagnosis(
            "links-missing",
            ("not-rejoined",),
            "affected",
            "An agent has restarted without joining the cluster again.",
        ),
        Diagnosis(
            "links-missing",
            ("encryption-missing",),
            "affected",
            "An agent has no encryption key, but the other agents have one.",
        ),
        Diagnosis(
            "links-missing",
            ("encryption-unexpected",),
            "affected",
            "An agent encrypts its gossip, but the other agents don't.",
        ),
        Diagnosis(
            "links-missing",
            ("udp-blocked",),
            "affected",
            "UDP packets between some agents are lost, although TCP works.",
        ),
        Diagnosis(
            "links-missing",
            ("wildcard-address",),
            "affected",
            "An agent advertises an address such as `0.0.0.0`, at which its peers can't reach it.",
        ),
        Diagnosis(
            "links-missing",
            ("shared-address",),
            "affected",
            "Several running agents advertise the same gossip address.",
        ),
    ),
)
DIAGNOSES: Final = DiagnosisTable(_SERF)
