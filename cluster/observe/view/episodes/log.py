"""The episodes of a view. Those that have ended are compressed, because every stored view has them."""

from __future__ import annotations

import zlib
from functools import cache, lru_cache
from typing import Final

import msgspec
from msgspec import Struct

from cluster.facts.pack import LEVEL, DamagedError, decompress_bounded
from cluster.observe.view.episodes.link_faults import LinkEpisode
from cluster.observe.view.episodes.model import Episode, EpisodeId
from cluster.util.undecodable import UNDECODABLE

_UNPACKED_BYTES_MAX: Final = 16 * 1_048_576


class PackedEpisode(Struct, frozen=True, array_like=True, gc=False):
    id: EpisodeId
    blob: bytes


class EpisodeLog(Struct, frozen=True, gc=False):
    """One episode for each incident, and one for the latest join or drain."""

    active: tuple[Episode, ...] = ()
    """The episodes that can still change."""
    packed: tuple[PackedEpisode, ...] = ()
    links: tuple[LinkEpisode, ...] = ()
    """The cut links and the slow nodes, oldest first. Such an episode is dropped when its fault ends."""

    @property
    def ids(self) -> list[EpisodeId]:
        return [each.id for each in (*self.packed, *self.active)]

    def find(self, episode_id: EpisodeId) -> Episode | None:
        for episode in self.active:
            if episode.id == episode_id:
                return episode
        for packed in self.packed:
            if packed.id == episode_id:
                return unpack_episode(packed)
        return None


def pack_episode(episode: Episode) -> PackedEpisode:
    return PackedEpisode(episode.id, zlib.compress(msgspec.msgpack.encode(episode), LEVEL))


@lru_cache(maxsize=8)
def unpack_episode(packed: PackedEpisode) -> Episode:
    """Return a compressed episode. One that this release can't read has no reports."""
    try:
        return _decoder().decode(decompress_bounded(packed.blob, _UNPACKED_BYTES_MAX))
    except (DamagedError, zlib.error, *UNDECODABLE):
        return Episode(packed.id)


@cache
def _decoder() -> msgspec.msgpack.Decoder[Episode]:
    return msgspec.msgpack.Decoder(Episode)
