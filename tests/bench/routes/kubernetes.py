"""A real Kubernetes API server, with a stand-in for the kubelet that forwards ports.

`kubectl port-forward` reaches the kubelet through the API server, and speaks SPDY/3.1 with it. Each
connection is a pair of streams, one for errors and one for data. A pod is a node of the rig, and the
stand-in connects to that node's loopback address, as containerd does.
"""

from __future__ import annotations

import asyncio
import ctypes
import json
import mmap
import secrets
import shutil
import socket
import ssl
import struct
import subprocess
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Thread
from typing import Any, Final

from tests.bench.drills.rig import WORK, Rig, until
from tests.bench.routes.bastion import BASTION, HOME, PROGRAMS, Laptop

BIN: Final = PROGRAMS / "kube-apiserver/bin"
NAMESPACE: Final = "prod"
ROLE: Final = [
    {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"]},
    {"apiGroups": [""], "resources": ["pods/portforward"], "verbs": ["create"]},
]
"""The Kubernetes RBAC rules that the manual recommends. The test's client has no other permissions.
"""
_FILES: Final = WORK / "kubernetes"
_KUBELET_PORT: Final = 10_250
_SYN_STREAM, _SYN_REPLY, _RST_STREAM, _PING, _FIN = 1, 2, 3, 6, 1
_UPGRADED: Final = (
    b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
    b"X-Stream-Protocol-Version: portforward.k8s.io\r\n\r\n"
)
_REFUSED: Final = (
    "error forwarding port {0} to pod 0, uid : failed to execute portforward in network namespace: "
    "failed to connect to localhost:{0} inside namespace, IPv4: dial tcp4 127.0.0.1:{0}: connect: "
    "connection refused"
)


def is_installed() -> bool:
    return (BIN / "kube-apiserver").exists() and all(map(shutil.which, ("etcd", "openssl")))


class Kubernetes:
    """A real Kubernetes API server. The test's client gets `kubectl`, and a kubeconfig with the
    context `lab/one`.
    """

    def __init__(self, rig: Rig, laptop: Laptop) -> None:
        self.rig = rig
        self.nodes: dict[str, int] = {}
        """The number of the test node that backs each pod."""
        self._servers: list[subprocess.Popen[bytes]] = []
        _FILES.mkdir()
        admin, reader = secrets.token_hex(16), secrets.token_hex(16)
        (_FILES / "tokens").write_text(f"{admin},admin,1,system:masters\n{reader},reader,2\n")
        rig.run(["openssl", "genrsa", "-out", _FILES / "account.key", "2048"])
        self._start("etcd", "--data-dir=etcd", "--listen-client-urls=http://127.0.0.1:2479",
                    "--advertise-client-urls=http://127.0.0.1:2479")  # fmt: skip
        self._start(
            BIN / "kube-apiserver", "--etcd-servers=http://127.0.0.1:2479", "--cert-dir=.",
            f"--advertise-address={BASTION}", "--endpoint-reconciler-type=none",
            "--token-auth-file=tokens", "--authorization-mode=RBAC",
            "--service-account-key-file=account.key", "--service-account-issuer=https://localhost",
            "--service-account-signing-key-file=account.key",
            "--service-cluster-ip-range=10.96.0.0/24", "--disable-admission-plugins=ServiceAccount",
        )  # fmt: skip
        _write_kubeconfig(_FILES / "admin", admin)
        _write_kubeconfig(HOME / ".kube/config", reader)
        laptop.environment["PATH"] = f"{BIN}:{laptop.environment['PATH']}"
        until(lambda: self.kubectl("get", "--raw=/readyz"), "the API server", 400)
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": _KUBELET_PORT}},
        }
        rbac = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": "masterless"}}
        self._create(
            {"kind": "Namespace", "metadata": {"name": NAMESPACE}},
            {"kind": "Node", "metadata": {"name": "worker"}, "status": status},
            {"kind": "Role", **rbac, "rules": ROLE},
            {"kind": "RoleBinding", **rbac, "roleRef": {"kind": "Role", "name": "masterless"},
             "subjects": [{"kind": "User", "name": "reader"}]},
        )  # fmt: skip
        _Kubelet(self.nodes).start()

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        """Run kubectl as the administrator."""
        options = (f"--kubeconfig={_FILES}/admin", f"--cache-dir={_FILES}/cache", f"-n{NAMESPACE}")
        return self.rig.run([BIN / "kubectl", *options, *arguments], stdin=stdin)

    def add_pod(self, name: str, node: int, app: str) -> None:
        """Create a running pod that is backed by a test node."""
        self.nodes[name] = node
        spec = {"nodeName": "worker", "containers": [{"name": "main", "image": "none"}]}
        self._create({"kind": "Pod", "metadata": {"name": name, "labels": {"app": app}}, "spec": spec})  # fmt: skip
        status = {"status": {"phase": "Running", "podIP": self.rig.host(node)}}
        self.kubectl("patch", "pod", name, "--subresource=status", "-p", json.dumps(status))

    def delete_pod(self, name: str) -> None:
        self.kubectl("delete", "pod", name, "--force", "--wait=false")

    def stop(self) -> None:
        for server in self._servers:
            server.kill()
            server.wait()

    def _create(self, *objects: dict[str, Any]) -> None:
        items = [{"apiVersion": "v1", **each} for each in objects]
        document = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
        self.kubectl("create", "--validate=false", "-f", "-", stdin=document)

    def _start(self, *command: str | Path) -> None:
        with (_FILES / "log").open("ab") as log:
            self._servers.append(subprocess.Popen(command, cwd=_FILES, stdout=log, stderr=log))


def _write_kubeconfig(path: Path, token: str) -> None:
    server = {"server": f"https://{BASTION}:6443", "certificate-authority": f"{_FILES}/apiserver.crt"}  # fmt: skip
    path.parent.mkdir(exist_ok=True)
    configuration = {
        "clusters": [{"name": "lab", "cluster": server}],
        "users": [{"name": "me", "user": {"token": token}}],
        "contexts": [{"name": "lab/one", "context": {"cluster": "lab", "user": "me"}}],
        "current-context": "lab/one",
    }
    path.write_text(json.dumps(configuration))


def _spdy_dictionary() -> bytes:
    """Return the dictionary with which SPDY compresses headers. kubectl contains a copy."""
    with (BIN / "kubectl").open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:  # fmt: skip
        start = data.find(b"\0\0\0\7options\0\0\0\4head")
        return data[start : start + 1_423]


def _socket_on(node: int) -> socket.socket:
    """Create a socket in a node's network namespace. This moves the calling thread there."""
    with open(f"/run/netns/n{node}") as namespace:
        assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
    return socket.socket()


class _Kubelet:
    def __init__(self, nodes: dict[str, int]) -> None:
        self._nodes = nodes
        self._dictionary = _spdy_dictionary()
        self._mover = ThreadPoolExecutor(1)

    def start(self) -> None:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(_FILES / "apiserver.crt", _FILES / "apiserver.key")
        loop = asyncio.new_event_loop()
        loop.run_until_complete(asyncio.start_server(self._serve, "127.0.0.1", _KUBELET_PORT, ssl=tls))  # noqa: TID251  # fmt: skip
        Thread(target=loop.run_forever, daemon=True).start()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        inputs: dict[int, asyncio.Queue[bytes]] = {}
        errors: dict[bytes, int] = {}
        relays = []
        inflate, deflate = zlib.decompressobj(zdict=self._dictionary), zlib.compressobj(zdict=self._dictionary)  # fmt: skip

        def control(kind: int, body: bytes) -> None:
            writer.write(struct.pack(">HHI", 0x8003, kind, len(body)) + body)

        with suppress(OSError, EOFError):
            path = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
            assert path.startswith("/portForward/"), f"the kubelet was asked for {path}"
            node = self._nodes[path.partition("?")[0].rpartition("/")[2]]
            writer.write(_UPGRADED)
            while True:
                head, size = struct.unpack(">II", await reader.readexactly(8))
                body = await reader.readexactly(size & 0xFFFFFF)
                kind = head & 0xFFFF if head >> 31 else None
                stream = int.from_bytes(body[:4]) if kind else head
                if kind == _PING:
                    control(_PING, body)
                elif kind == _SYN_STREAM:
                    headers = _parse_headers(inflate.decompress(body[10:]))
                    control(_SYN_REPLY, body[:4] + deflate.compress(bytes(4)) + deflate.flush(zlib.Z_SYNC_FLUSH))  # fmt: skip
                    if errors.setdefault(headers[b"requestid"], stream) != stream:
                        pair = errors.pop(headers[b"requestid"]), stream
                        inputs[stream] = asyncio.Queue()
                        relay = self._relay(node, int(headers[b"port"]), pair, inputs[stream], writer)  # fmt: skip
                        relays.append(asyncio.create_task(relay))
                elif stream in inputs:
                    if kind is None and body:
                        inputs[stream].put_nowait(body)
                    if kind == _RST_STREAM or size >> 24 & _FIN:
                        inputs.pop(stream).put_nowait(b"")
        for relay in relays:
            relay.cancel()
        writer.close()

    async def _relay(
        self,
        node: int,
        port: int,
        streams: tuple[int, int],
        received: asyncio.Queue[bytes],
        writer: asyncio.StreamWriter,
    ) -> None:
        loop = asyncio.get_running_loop()

        def send(stream: int, data: bytes, flags: int = 0) -> None:
            if not writer.is_closing():
                writer.write(struct.pack(">II", stream, flags << 24 | len(data)) + data)

        async def to_pod() -> None:
            with suppress(OSError):
                while data := await received.get():
                    await loop.sock_sendall(sock, data)
                sock.shutdown(socket.SHUT_RDWR)

        with await loop.run_in_executor(self._mover, _socket_on, node) as sock:
            sock.setblocking(False)
            sending = None
            try:
                await loop.sock_connect(sock, ("127.0.0.1", port))
                sending = asyncio.create_task(to_pod())
                while data := await loop.sock_recv(sock, 2**15):
                    send(streams[1], data)
            except ConnectionRefusedError:
                send(streams[0], _REFUSED.format(port).encode())
            except OSError as error:
                send(streams[0], f"error forwarding port {port}: {error.strerror}".encode())
            finally:
                if sending is not None:
                    sending.cancel()
                for stream in streams:
                    send(stream, b"", _FIN)


def _parse_headers(block: bytes) -> dict[bytes, bytes]:
    texts, offset = [], 4
    while offset < len(block):
        end = offset + 4 + int.from_bytes(block[offset : offset + 4])
        texts.append(block[offset + 4 : end])
        offset = end
    return dict(zip(texts[::2], texts[1::2], strict=True))
