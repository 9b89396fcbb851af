"""A scripted application under `mix`: a cart that is duplicated in a split, and killed after it."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.facts.observer import MessagesCounted, MessagesObserved, WritesAudited, WritesCounted
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import LAB
from cluster.values.members import NodeId
from cluster.values.observer.observed import NamedProcess
from cluster.values.observer.process_messages import (
    LinkCount,
    LinkMode,
    MessageCount,
    MessageKind,
    MessageOutcome,
    MessageUpdate,
    ProcessMessage,
    ProcessRef,
)
from cluster.values.observer.writes import NodeWrites
from tests.tui.observed_cluster import ObservedCluster

N1, N2, N3 = (NodeId(f"n{number}@127.0.0.1") for number in (1, 2, 3))
CART: Final = ProcessRef(N3, "<0.150.0>", ":cart", ":global")
SECOND_CART: Final = ProcessRef(N1, "<0.170.0>", ":cart", ":global")
STOCK: Final = ProcessRef(N2, "<0.150.0>", ":stock", ":global")
CLIENT: Final = ProcessRef(N2, "<0.200.0>")
GLOBAL: Final = ProcessRef(N1, "<0.55.0>", ":global_name_server")


class ObservedApplication(ObservedCluster):
    def __init__(self) -> None:
        super().__init__((N1, N2, N3))
        self.rings = {}
        self._message_count = 0
        self.list_names(CART, STOCK)
        self.poll(5)
        self.report(WritesCounted(tuple(map(NodeWrites, self.names)), source="workload.exs"))
        self.report(WritesAudited(10))

    def list_names(self, *processes: ProcessRef) -> None:
        named = (NamedProcess(each.registry, each.name, each.node, each.pid) for each in processes)
        self.fields["named_processes"] = tuple(named)
        self.poll()

    def report(self, payload: Payload) -> None:
        self.at += 1_000
        fact = Fact(LAB, 1, len(self.facts), self.at, self.at, payload)
        self.facts.append(fact)
        self.view = fold(self.view, [fact])

    def send(
        self, kind: MessageKind, sender: ProcessRef, receiver: ProcessRef, tag: str, **fields: Any
    ) -> ProcessMessage:
        self._message_count += 1
        message = ProcessMessage(
            self._message_count, self.at + 1, kind, sender, receiver, tag, text=tag, size=80
        )
        message = replace(message, **fields)
        self.report(MessagesObserved((message,)))
        return message

    def call(self, receiver: ProcessRef) -> ProcessMessage:
        call = self.send("call", CLIENT, receiver, ":add", text="{:add, _}")
        self.send("reply", receiver, CLIENT, ":ok", call_id=call.id, latency_us=400)
        return call

    def update(self, message: ProcessMessage, outcome: MessageOutcome) -> None:
        self.report(MessagesObserved((), (MessageUpdate(message.id, self.at, outcome),)))

    def count(self, *counts: MessageCount, mode: LinkMode = "decoded") -> None:
        self.report(MessagesCounted(1_000_000, counts, (LinkCount(N2, N3, mode, 10, 800, 1),)))

    def split(self) -> None:
        self.call(CART)
        self.report(FaultInjected("partition", N3, (N1, N2)))
        held = self.send("call", CLIENT, CART, ":add", text="{:add, _}", held=True)
        self.poll(4)
        self.update(held, "unanswered")
        self.poll(4)
        self.update(held, "lost")
        self.list_names(CART, SECOND_CART, STOCK)
        self.call(SECOND_CART)
        self.count()

    def heal_and_lose_writes(self) -> None:
        self.poll(4)
        self.report(FaultHealed("partition", N3, (N1, N2)))
        self.send("exit", GLOBAL, CART, ":kill", library=":global")
        self.send("down", CART, GLOBAL, ":killed", library=":global")
        self.list_names(SECOND_CART, STOCK)
        self.report(WritesAudited(418, lost=291))
        self.count(
            MessageCount(N2, N1, ":cart", "call", ":add", "", messages=20, bytes=1_600),
            MessageCount(N1, N3, "Shop.PubSub", "send", ":photo", "Phoenix.PubSub", 2, 600_000),
        )
