"""Turns captured chunks into messages, updates and totals."""

from __future__ import annotations

from collections import defaultdict
from itertools import count

from cluster.lab.beam.capture import Chunk, Stream
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import LinkCount, LinkMode, MessageUpdate
from masterless.adapters.erlang.dist.terms import TermError
from masterless.adapters.erlang.tap.counts import StreamTotals
from masterless.adapters.erlang.tap.fates import CallTracker, DeliveryTracker, Sighting
from masterless.adapters.erlang.tap.packets import EncryptedStreamError, Packet, PacketReader
from masterless.adapters.erlang.tap.sampling import Sampler, Shape
from masterless.adapters.erlang.tap.signals import read_signal


class _StreamState:
    def __init__(self, stream: Stream, sampler: Sampler) -> None:
        self.stream = stream
        self.reader = PacketReader(sampler)
        self.failure: LinkMode | None = None
        self.samples: dict[Shape, list[Sighting]] = defaultdict(list)
        self.counted_bytes = 0
        self.is_held = False

    @property
    def mode(self) -> LinkMode:
        if self.failure:
            return self.failure
        if self.stream.is_overloaded:
            return "overloaded"
        for shape in self.reader.shapes.values():
            if not shape.is_ignored and shape.packets > len(self.samples[shape]):
                return "sampled"
        return "decoded"

    def take_totals(self) -> StreamTotals:
        stream, reader = self.stream, self.reader
        link = LinkCount(
            source=stream.sender,
            target=stream.receiver,
            mode=self.mode,
            messages=sum(shape.packets for shape in reader.shapes.values()),
            bytes=stream.sent_bytes - self.counted_bytes,
            ticks=reader.ticks,
        )
        samples = {shape: self.samples[shape] for shape in reader.shapes.values()}
        self.samples.clear()
        self.counted_bytes = stream.sent_bytes
        reader.start_interval()
        return StreamTotals(link, samples)


class TrafficDecoder:
    def __init__(self) -> None:
        self._sampler = Sampler()
        self._streams: dict[Stream, _StreamState] = {}
        self._calls = CallTracker()
        self._deliveries = DeliveryTracker()
        self._ids = count(1)
        self._messages: list[Sighting] = []
        self._last_skip_to: dict[NodeId, int] = defaultdict(int)

    def feed(self, chunk: Chunk, *, is_behind: bool = False) -> None:
        """Decode a chunk. After any error, the rest of its stream is only counted."""
        stream = chunk.stream
        state = self._streams.get(stream)
        if state is None:
            state = self._streams[stream] = _StreamState(stream, self._sampler)
        if state.failure:
            return
        self._sampler.is_behind = is_behind
        state.is_held = chunk.is_held
        try:
            for packet in state.reader.feed(chunk.data, self._calls.awaited[stream.receiver]):
                self._add_packet(state, packet, chunk.at, chunk.delay_ms)
        except EncryptedStreamError:
            state.failure = "encrypted"
        except Exception:  # A defect in the decoder must not end the application's run.
            state.failure = "unreadable"

    def give_up(self) -> None:
        """Treat all current streams as unreadable."""
        for state in self._streams.values():
            state.failure = state.failure or "unreadable"

    def take_messages(self, now: int) -> tuple[list[Sighting], list[MessageUpdate]]:
        """Return the news since the last call. All chunks from before `now` must have been fed."""
        for stream, state in self._streams.items():
            is_stalled = stream.ended_at or (state.is_held and stream.is_full)
            if is_stalled and not stream.queued_bytes and not state.failure:
                self._add_unfinished(state, now)
        self._record_skips()
        messages, self._messages = self._messages, []
        updates = self._deliveries.take_updates(now)
        return messages, updates + self._calls.take_updates(now, self._last_skip_to.__getitem__)

    def take_totals(self) -> list[StreamTotals]:
        """End the counting interval. Call this directly after `take_messages`."""
        totals = [state.take_totals() for state in self._streams.values()]
        self._sampler.start_interval(shape for each in totals for shape in each.samples)
        for stream in list(self._streams):
            if stream.ended_at and not stream.queued_bytes:
                del self._streams[stream]
        return totals

    def _record_skips(self) -> None:
        for stream, state in self._streams.items():
            if state.mode != "decoded":
                previous = self._last_skip_to[stream.receiver]
                self._last_skip_to[stream.receiver] = max(previous, stream.last_sent_at)

    def _add_unfinished(self, state: _StreamState, now: int) -> None:
        try:
            for packet in state.reader.take_unfinished():
                if not packet.shape.is_ignored:
                    self._add_packet(state, packet, now, 0)
        except TermError:
            state.failure = "unreadable"

    def _add_packet(self, state: _StreamState, packet: Packet, at: int, delay_ms: float) -> None:
        message = Sighting(
            id=next(self._ids),
            at=at,
            stream=state.stream,
            signal=read_signal(packet),
            size=packet.size,
            end_offset=packet.end_offset,
            is_held=state.is_held,
        )
        self._calls.add(message)
        if message.call is not None:
            message.latency_us = at - message.call.at + round(delay_ms * 1_000)
        state.samples[packet.shape].append(message)
        if message.signal.kind != "signal":
            self._deliveries.add(message)
            self._messages.append(message)
