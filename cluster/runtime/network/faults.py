"""Fault injection in a node's transport (`POST /fault`): cuts, packet loss and delay.

- A cut silently drops all traffic, like an unplugged cable. Connections stay open, and connection
  attempts time out instead of being refused.
- Loss drops datagrams. On TCP connections it adds retransmission delays to outgoing packets instead,
  of which at most one continues after the fault is healed.
- Delay applies to outgoing packets.

A peer is identified by its node name or its gossip address. `PeerLinks` and `Datagrams` consult the
rules only while `active` is true.
"""

from __future__ import annotations

from random import Random
from typing import Any, Final, Literal, TypeVar

from msgspec import Struct

from cluster.values.faults import DELAY_MS_MAX, ActiveFaultDescriptions, Direction, FaultKind
from cluster.values.members import Address, NodeId

_Rule = TypeVar("_Rule")

EVERYONE: Final = NodeId("")
"""Key of the default rule, which applies to peers that have no rule of their own."""
RETRANSMIT_US: Final = 200_000
"""Delay for a lost TCP segment. This is Linux's minimum retransmission timeout (TCP_RTO_MIN)."""
RETRANSMITS_MAX: Final = 6
PEERS_MAX: Final = 1_024


FaultChanges = tuple[tuple[FaultKind, tuple[NodeId, ...]], ...]
"""The kinds of faults that changed, each with its peers. An empty tuple means all peers."""


class TransportFault(Struct, frozen=True):
    """A request to inject or heal a network fault. If `peers` is empty, it applies to all peers."""

    kind: FaultKind
    peers: tuple[NodeId, ...] = ()
    direction: Direction = "both"
    fraction: float = 0.0
    """Fraction of packets to drop for a loss fault, from 0 to 1."""
    delay_ms: int = 0

    @property
    def ends_all_rules(self) -> bool:
        """Whether the request sets the loss or the delay for all peers to zero."""
        amounts = {"loss": self.fraction, "delay": self.delay_ms}
        return not self.peers and amounts.get(self.kind) == 0


class _Loss(Struct, frozen=True):
    fraction: float
    direction: Direction


class FaultError(ValueError):
    pass


class TransportFaults:
    """The active network faults of one node."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._cut: dict[str, Direction] = {}
        self._loss: dict[str, _Loss] = {}
        self._delay_us: dict[str, int] = {}
        self.active = False
        """Whether any fault is active. If not, callers can skip all checks."""

    def apply(self, fault: TransportFault) -> FaultChanges:
        """Inject or heal a network fault. Return each kind of fault that changed, together with the
        affected peers.
        """
        if fault.ends_all_rules:
            return self._heal((), kinds=(fault.kind,))
        peers = fault.peers or (EVERYONE,)
        rules = len(self._cut) + len(self._loss) + len(self._delay_us)
        if fault.kind != "heal" and rules + len(peers) > PEERS_MAX:
            raise FaultError(
                f"cannot have more than {PEERS_MAX} fault rules; heal some faults first"
            )
        match fault.kind:
            case "cut":
                self._cut |= dict.fromkeys(peers, fault.direction)
            case "loss":
                if not 0 <= fault.fraction <= 1:
                    raise FaultError("a packet loss fault requires a fraction between 0 and 1")
                self._loss |= dict.fromkeys(peers, _Loss(fault.fraction, fault.direction))
            case "delay":
                if not 0 <= fault.delay_ms <= DELAY_MS_MAX:
                    raise FaultError(
                        f"a delay fault requires a delay_ms value between 0 and {DELAY_MS_MAX}"
                    )
                if fault.direction == "in":
                    raise FaultError("a node can delay only the packets that it sends")
                self._delay_us |= dict.fromkeys(peers, fault.delay_ms * 1_000)
            case "heal":
                if fault.direction != "both":
                    raise FaultError("a heal always applies to both directions")
                return self._heal(fault.peers, kinds=tuple(self._tables()))
            case _:  # All other kinds apply to processes or machines.
                raise FaultError(f"{fault.kind} is not a network fault")
        self.active = True
        return ((fault.kind, fault.peers),)

    def _tables(self) -> dict[FaultKind, dict[str, Any]]:
        return {"cut": self._cut, "loss": self._loss, "delay": self._delay_us}

    def _heal(self, peers: tuple[NodeId, ...], kinds: tuple[FaultKind, ...]) -> FaultChanges:
        healed: list[tuple[FaultKind, tuple[NodeId, ...]]] = []
        for kind in kinds:
            table = self._tables()[kind]
            ended = tuple(peer for peer in peers or sorted(table) if peer in table)
            for peer in ended:
                del table[peer]
            if ended:
                healed.append((kind, tuple(NodeId(peer) for peer in ended if peer != EVERYONE)))
        self.active = any(self._tables().values())
        return tuple(healed)

    def kinds_for_all_peers(self) -> tuple[FaultKind, ...]:
        """Return the kinds of faults with a default rule, which a heal of single peers doesn't end."""
        return tuple(kind for kind, table in self._tables().items() if EVERYONE in table)

    def describe_active(self) -> ActiveFaultDescriptions:
        """Describe every active fault, in a stable order."""
        suffixes = {"both": "", "in": " (incoming)", "out": " (outgoing)"}
        descriptions = [
            f"cut from {_peer_label(p)}{suffixes[d]}" for p, d in sorted(self._cut.items())
        ]
        descriptions += [
            f"{loss.fraction:.0%} loss with {_peer_label(p)}{suffixes[loss.direction]}"
            for p, loss in sorted(self._loss.items())
        ]
        descriptions += [
            f"{d // 1_000} ms delay to {_peer_label(p)}" for p, d in sorted(self._delay_us.items())
        ]
        return tuple(descriptions)

    def loss_or_delay_by_peer(self, kind: FaultKind) -> tuple[tuple[NodeId, int], ...]:
        """Return the injected amount for each peer: a percentage for "loss", or milliseconds for
        "delay". The result is empty for other kinds of faults.
        """
        if kind == "loss":
            losses = sorted(self._loss.items())
            return tuple((NodeId(p), round(100 * loss.fraction)) for p, loss in losses)
        if kind == "delay":
            return tuple((NodeId(p), us // 1_000) for p, us in sorted(self._delay_us.items()))
        return ()

    # --- queries from the transport --------------------------------------------------------------

    def is_cut(self, name: NodeId, address: Address, direction: Literal["in", "out"]) -> bool:
        """Return whether traffic in this direction is dropped for this peer."""
        return _fault_rule_for_peer(self._cut, name, address) in ("both", direction)

    def is_cut_either_way(self, name: NodeId, address: Address) -> bool:
        """Return whether either direction is cut, which makes a TCP handshake impossible."""
        return self.is_cut(name, address, "in") or self.is_cut(name, address, "out")

    def _lost_fraction(
        self, name: NodeId, address: Address, direction: Literal["in", "out"]
    ) -> float:
        loss = _fault_rule_for_peer(self._loss, name, address)
        return loss.fraction if loss is not None and loss.direction in ("both", direction) else 0.0

    def should_drop_datagram(
        self, name: NodeId, address: Address, direction: Literal["in", "out"]
    ) -> bool:
        """Decide at random whether to drop one datagram."""
        fraction = self._lost_fraction(name, address, direction)
        return fraction > 0 and self._rng.random() < fraction

    def has_loss_or_delay(self, name: NodeId, address: Address) -> bool:
        """Return whether injected loss or delay can hold back traffic to this peer."""
        lossy = self._lost_fraction(name, address, "out")
        return bool(lossy or _fault_rule_for_peer(self._delay_us, name, address))

    def delay_for_packet_us(self, name: NodeId, address: Address, *, is_tcp: bool) -> int:
        """Return the injected delay for one packet in microseconds, including any TCP
        retransmissions.
        """
        delay_us = _fault_rule_for_peer(self._delay_us, name, address) or 0
        if is_tcp:
            fraction = self._lost_fraction(name, address, "out")
            timeout = RETRANSMIT_US
            for _ in range(RETRANSMITS_MAX):
                if fraction <= 0 or self._rng.random() >= fraction:
                    break
                delay_us += timeout
                timeout *= 2
        return delay_us


def _fault_rule_for_peer(rules: dict[str, _Rule], name: NodeId, address: Address) -> _Rule | None:
    return rules.get(name, rules.get(address, rules.get(EVERYONE)))


def _peer_label(peer: str) -> str:
    return peer or "everyone"
