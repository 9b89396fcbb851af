"""The result of an observer's TLS handshake with the HTTP API of a masterless node.

Field order is part of the recording format. Add new fields at the end, each with a default.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.values.members import NodeId
from cluster.values.observer.request_failures import HandshakeFailure

WARNING_SHARE: Final = 0.2
"""The last part of its lifetime, before which the certificate of a masterless node causes no warning.
Automatic renewal commonly happens when a third or a half remains.
"""

TlsFailure = Literal["", HandshakeFailure]
"""The reason why a handshake failed, or an empty string if it succeeded."""


class ObservedCertificate(Struct, frozen=True, array_like=True):
    """The latest evidence about the certificate that a node presents to new connections."""

    node: NodeId
    failure: TlsFailure = ""
    detail: str = ""
    """The detail of the failure, as in `RequestFailure`."""
    hostname: str = ""
    """The node's advertised host name, if the handshake used it instead of the IP address."""
    expires_s: int = 0
    """The earliest expiry in the certificate's chain, in seconds since 1970, or 0 if it is unknown."""
    lifetime_s: int = 0
    """The whole period of validity of the certificate that expires first, in seconds."""
    is_ca_expiring_first: bool = False
