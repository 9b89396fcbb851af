"""The certificates of a cluster that uses TLS. All nodes and clients share one certificate."""

from __future__ import annotations

from typing import Final

from tests.bench.drills.rig import WORK, Rig

CA: Final = WORK / "ca.pem"
CERTIFICATE: Final = WORK / "node.pem"
KEY: Final = WORK / "node.key"
KEYSTORE: Final = WORK / "node.p12"
KEYSTORE_PASSWORD: Final = "for-drills"


def create_certificates(rig: Rig) -> None:
    """Create a CA, and a certificate that is valid for every address that a node can have."""
    if CA.exists():
        return
    names = [f"DNS:n{node}" for node in rig.nodes]
    names += [f"IP:{address}" for node in rig.nodes for address in rig.possible_addresses(node)]
    request = "req -x509 -days 365 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1"
    for arguments in (
        f"{request} -subj /CN=ca -keyout {WORK}/ca.key -out {CA} -addext keyUsage=keyCertSign",
        f"{request} -subj /CN=node -keyout {KEY} -out {CERTIFICATE} -CA {CA} -CAkey {WORK}/ca.key "
        f"-addext basicConstraints=CA:FALSE -addext subjectAltName={','.join(names)}",
        f"pkcs12 -export -inkey {KEY} -in {CERTIFICATE} -out {KEYSTORE} "
        f"-passout pass:{KEYSTORE_PASSWORD}",
    ):
        rig.run(["openssl", *arguments.split()])
