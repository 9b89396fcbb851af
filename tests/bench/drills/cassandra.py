"""Fault injection test (drill) for Cassandra: four nodes in three racks, with three replicas.

Nodes 1 and 2 share a rack, so QUORUM survives the loss of both, but not that of any other pair.
`--server` names a directory of jars. Cassandra 4.1 needs Java 11 first in $PATH.
"""

from __future__ import annotations

import json
import logging
from bisect import bisect_left
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path
from time import sleep
from typing import Any, ClassVar, Final

from tests.bench.drills.faults import LAGS, MOVES, Fault, targets
from tests.bench.drills.journals.cassandra import TABLE, CassandraConnection, statement
from tests.bench.drills.journals.connection import Connection
from tests.bench.drills.rig import WORK, Rig, RigError, until
from tests.bench.drills.system import BeyondRepairError, DataStore, Json, Request, Switch
from tests.bench.drills.tls import CA, KEYSTORE, KEYSTORE_PASSWORD
from tests.masterless.adapters.cassandra.servers import JARS, JAVA, LOGBACK, MISSING, OPENS

PORT: Final = 9042
STORAGE_PORT: Final = 7000
JMX_PORT: Final = 7199
RACKS: Final = {1: "a", 2: "a", 3: "b", 4: "c"}
TOKENS: Final = {n: [(n - 5 + 4 * turn) * 2**61 + 2**60 for turn in (0, 1)] for n in RACKS}
ATTEMPTS: Final = 3
"""Maximum number of attempts per request. Requests are retried because they occasionally time out
on a busy machine.
"""
_VALUE: Final = "stored"
_PROPERTIES: Final = (
    "ring_delay_ms=4000", "broadcast_interval_ms=2000", "skip_wait_for_gossip_to_settle=0",
    "fd_initial_value_ms=1000", "fd_max_interval_ms=1100", "superuser_setup_delay_ms=2000",
    "auth_bcrypt_gensalt_log2_rounds=4", "shutdown_announce_in_ms=500",
    "commitlog.ignorereplayerrors=true", "available_processors=1",
)  # fmt: skip
_SETTINGS: Final = {
    "cluster_name": "drill",
    "num_tokens": 2,
    "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
    "endpoint_snitch": "GossipingPropertyFileSnitch",
    "commitlog_sync": "batch",
    # Compression prevents a memory-mapped commit log, which would crash Cassandra with SIGBUS when
    # the tmpfs is full.
    "commitlog_compression": [{"class_name": "LZ4Compressor"}],
    "commitlog_segment_size": "2MiB",
    "disk_failure_policy": "stop",
    "authenticator": "PasswordAuthenticator",
    "authorizer": "CassandraAuthorizer",
    "auth_read_consistency_level": "LOCAL_ONE",
    "default_keyspace_rf": 3,
    "phi_convict_threshold": 5,
    "internode_tcp_user_timeout": "4000ms",
    "read_request_timeout": "4000ms",
    "write_request_timeout": "4000ms",
    "dynamic_snitch": False,
}
_ENCRYPTION: Final = {
    "enabled": True,
    "optional": True,
    "store_type": "PKCS12",
    "keystore": str(KEYSTORE),
    "keystore_password": KEYSTORE_PASSWORD,
}
_ARCHIVE: Final = WORK / "cassandra.jsa"
"""The JVM class data sharing (CDS) archive, which shortens the start-up of each node."""
_CLASS_LIST: Final = WORK / "cassandra.classes"


class Drill(DataStore):
    node_count = len(RACKS)
    detection_s = 13.0
    recovery_s = 600.0
    journals = ("1", "2")
    """Each journal is stored on the node that it is named after, and on nodes 3 and 4."""
    adopts_new_addresses = True
    settings = (
        "cassandra-driver logs in, and reads and writes every token range at QUORUM. While all "
        "nodes run, it also reads at ALL, and a closed client port counts as a failure. phi_convict_threshold is 5, "
        "internode_tcp_user_timeout is 4 s, and logins read at LOCAL_ONE."
    )
    status_environment: ClassVar[Mapping[str, str]] = {"CASSANDRA_PASSWORD": "monitor"}

    def __init__(self, rig: Rig, server: str | None) -> None:
        super().__init__(rig, server)
        self._jars = Path(server or JARS)
        self._keys: dict[int, int] = {}
        """The key of one stored row in each token range, indexed by the range's last token."""
        logging.getLogger("cassandra").setLevel(logging.CRITICAL)

    @classmethod
    def is_installed(cls) -> bool:
        return not MISSING

    def version(self) -> str:
        return f"Cassandra {self._run(1, 'SELECT release_version FROM system.local')[0][0]}"

    def create(self) -> None:
        listing = () if _ARCHIVE.exists() else (f"-XX:DumpLoadedClassList={_CLASS_LIST}",)
        for node in self.rig.nodes:
            self._spawn(node, "-Dcassandra.allow_unsafe_join=true", *(listing if node == 1 else ()))
        until(lambda: self.rig.listens(1, PORT) or 1 not in self.rig.running(), "n1 to start", 600)
        if 1 not in self.rig.running():
            raise RigError(f"n1 has exited: {self.rig.log(1).read_text()[-500:]}")
        peers = "SELECT peer FROM system.peers_v2"
        until(lambda: len(self._run(1, peers, role="cassandra")) == 3, "the superuser", 600)
        until(lambda: self._agree(role="cassandra"), "the nodes to meet", 300)
        views = (
            "gossip_info", "internode_inbound", "internode_outbound", "pending_hints", "streaming",
            "settings", "thread_pools",
        )  # fmt: skip
        for text in (
            "ALTER KEYSPACE system_auth WITH replication = "
            "{'class': 'SimpleStrategy', 'replication_factor': 4}",
            "CREATE KEYSPACE IF NOT EXISTS shop WITH replication = "
            "{'class': 'NetworkTopologyStrategy', 'east': 3}",
            "CREATE TABLE IF NOT EXISTS shop.items (id int PRIMARY KEY, body text, note text) "
            "WITH speculative_retry = '100ms'",
            TABLE,
            # This read triggers a read repair of the new replica.
            "SELECT * FROM system_auth.roles",
            "CREATE ROLE IF NOT EXISTS monitor WITH LOGIN = true AND PASSWORD = 'monitor'",
            "CREATE ROLE IF NOT EXISTS app WITH LOGIN = true AND PASSWORD = 'app'",
            "GRANT ALL ON KEYSPACE shop TO app",
            *(f"GRANT SELECT ON system_views.{view} TO monitor" for view in views),
        ):
            until(lambda s=text: self._run(1, s, role="cassandra") is not None, text)
        inserts = [f"INSERT INTO shop.items (id, body) VALUES ({n}, '{_VALUE}')" for n in range(64)]
        until(lambda: self._run(1, *inserts) is not None, "the data")
        ends = sorted(token for tokens in TOKENS.values() for token in tokens)
        stored = self._run(1, "SELECT token(id), id FROM shop.items")
        self._keys = {ends[bisect_left(ends, token) % len(ends)]: key for token, key in stored}
        if len(self._keys) < len(ends):
            raise RigError("a token range has no key")
        if listing:
            # Skip the last line, which can be incomplete.
            classes = _CLASS_LIST.read_text().splitlines(keepends=True)[:-1]
            (WORK / "classes").write_text("".join(classes))
            dump = ("-Xshare:dump", f"-XX:SharedClassListFile={WORK / 'classes'}")
            with suppress(RigError):  # The archive is optional, so ignore a failure.
                self.rig.run([*self._java(), *dump, "-cp", f"{self._jars}/*"])

    def start(self, node: int) -> None:
        # A node with data skips the check for another node at its address, which takes seconds.
        has_data = any(self.rig.disk(node).iterdir())
        self._spawn(node, f"-Dcassandra.allow_unsafe_join={str(has_data).lower()}")

    def address(self, nodes: Sequence[int]) -> str:
        endpoints = ",".join(self.rig.endpoint(node, PORT) for node in nodes)
        if self.rig.layout.uses_tls:
            return f"cassandras://monitor@{endpoints}?cacert={CA}"
        return f"cassandra://monitor@{endpoints}"

    def name(self, node: int) -> str:
        if self.rig.layout.shares_hosts:
            return self.rig.endpoint(node, STORAGE_PORT)
        return self.rig.host(node)

    def connect(self, node: int, journal: str, label: str) -> Connection:
        owner = int(journal)
        key, is_replica = self._keys[TOKENS[owner][0]], node in (owner, 3, 4)
        return CassandraConnection(self._session(node, "app"), key, label, is_replica=is_replica)

    def replica_and_partner(self, candidates: Sequence[int]) -> tuple[int, int]:
        replica = candidates[0]
        return replica, next(node for node in candidates if RACKS[node] != RACKS[replica])

    def exposes_lag(self, faults: Sequence[Fault]) -> bool:
        """Cassandra has no replication positions. It shows messages that are queued or have expired,
        but only a repair finds the writes that a node has lost.
        """
        return bool(targets(faults, *LAGS))

    def await_quiet(self) -> None:
        def are_delivered() -> bool:
            return not any(any(self.rig.disk(n).glob("hints/*.hints")) for n in self.rig.nodes)

        with suppress(RigError):  # The hints for a replaced node are never delivered.
            until(are_delivered, "the hints", 60)

    def remembers_lag(self) -> bool:
        """Once messages flow again, only hints show the missing writes. A killed coordinator loses
        the hints that it hadn't flushed.
        """
        hints = "SELECT files FROM system_views.pending_hints"
        sending = (
            "SELECT active_tasks FROM system_views.thread_pools WHERE name = 'HintsDispatcher'"
        )
        rows = (row for n in self.rig.nodes for row in self._run(n, hints, sending, role="monitor"))
        return any(count for (count,) in rows)

    def requests(self, node: int) -> list[Request]:
        """Read and write every token range at QUORUM through a node.

        While all nodes are running, connecting and reading at ALL must succeed too. Otherwise, only
        nodes that accept clients are tested, which matches the prediction of `status --without`.
        """
        all_run = len(self.rig.running()) == self.node_count
        if not all_run and not self.is_readable(node):
            return []
        planned: dict[Request, tuple[str, str]] = {}
        for end, key in self._keys.items():
            read, subject = f"SELECT body FROM shop.items WHERE id = {key}", f"range ..{end}"
            write = f"UPDATE shop.items SET note = 'through {node}' WHERE id = {key}"
            planned[Request("read", subject)] = read, "QUORUM"
            planned[Request("write", subject)] = write, "QUORUM"
            if all_run:
                planned[Request("read at ALL", subject)] = read, "ALL"
        errors = dict.fromkeys(planned, "not sent")
        try:
            with self._session(node, "app") as session:
                for _ in range(ATTEMPTS):
                    sent = {r: session.execute_async(statement(*planned[r])) for r in errors}
                    errors = {r: e for r, future in sent.items() if (e := _error_of(r, future))}
        except RigError as error:
            return [Request("connect", "the node", str(error))]
        return [request._replace(error=errors.get(request, "")) for request in planned]

    def switches(self) -> Mapping[str, Switch]:
        def feature(name: str, *, hides_node: bool = False) -> Switch:
            return Switch(
                lambda node: self._nodetool(node, f"disable{name}"),
                lambda node: self._nodetool(node, f"enable{name}"),
                hides_node,
            )

        return {
            "disablegossip": feature("gossip"),
            "disablebinary": feature("binary", hides_node=True),
            "disablehandoff": feature("handoff"),
            "drain": Switch(lambda node: self._nodetool(node, "drain"), self.start, True),
        }

    def is_whole(self) -> bool:
        # Gossip state isn't checked here. The caller then reads at ALL, which succeeds only if each
        # node considers all other nodes up.
        return all(self.rig.listens(node, PORT) for node in self.rig.nodes) and self._agree()

    def await_detection(self, faults: Sequence[Fault]) -> None:
        for fault in faults:
            node = fault.nodes[0]
            if fault.kind == "empty-disk":
                until(lambda n=node: n not in self.rig.running(), "the empty node to exit", 300)
            elif fault.kind in ("restore", *MOVES):
                until(self._have_started, "the nodes to start", 300)
                sleep(self.detection_s)
            elif fault.kind == "full-disk":
                until(lambda n=node: self._has_stopped_writing(n), "the disk error", 120)

    def repair(self, faults: Sequence[Fault]) -> None:
        emptied = [fault.nodes[0] for fault in faults if fault.kind == "empty-disk"]
        if len(emptied) > 1:
            raise BeyondRepairError("two nodes have lost their data")
        stopped = {*self.rig.nodes} - {*self.rig.running(), *emptied}
        for node in stopped | {fault.nodes[0] for fault in faults if fault.kind == "full-disk"}:
            self.start(node)
        for node in emptied:
            others = [other for other in self.rig.nodes if other != node]
            until(lambda o=others: not any(self._fails_at_quorum(n) for n in o), "the others", 240)
            self.rig.empty_disk(node)
            option = (
                f"-Dcassandra.replace_address_first_boot={self.rig.endpoint(node, STORAGE_PORT)}"
            )
            self._spawn(node, option, auto_bootstrap=True)

    def is_readable(self, node: int) -> bool:
        return self.rig.listens(node, PORT)

    def claim(self, reason: Json) -> str | None:
        if reason["subcode"] == "link-broken" and len(self.rig.running()) == self.node_count:
            return "any"
        return "write" if super().claim(reason) else None

    def blamed(self, reason: Json) -> list[str]:
        names_cause = reason["subcode"] in ("dead-owner", "gossip-disabled", "link-broken")
        return reason["nodes"] if names_cause or self.claim(reason) else super().blamed(reason)

    def _have_started(self) -> bool:
        return all(map(self.is_readable, self.rig.running()))

    def _fails_at_quorum(self, node: int) -> bool:
        return not self.is_readable(node) or any(r.error for r in self.requests(node))

    def _has_stopped_writing(self, node: int) -> bool:
        """Return whether a node with a full disk has closed its CQL port. If the port is still
        open, send more requests to trigger the disk failure.
        """
        if not self.rig.listens(node, PORT):
            return True
        self.requests(node)
        return False

    def _agree(self, role: str = "app") -> bool:
        """Return whether every node knows all of its peers, and all nodes have the same schema
        version.
        """
        tables = [f"SELECT schema_version FROM system.{table}" for table in ("local", "peers_v2")]
        versions = [row for node in self.rig.nodes for row in self._run(node, *tables, role=role)]
        return len(versions) == self.node_count**2 and len({*versions}) == 1

    def _java(self) -> list[str]:
        return [*JAVA, *OPENS, f"-XX:SharedArchiveFile={_ARCHIVE}", "-Xms320m", "-Xmx320m"]

    def _spawn(self, node: int, *options: str, auto_bootstrap: bool = False) -> None:
        home, host = self.rig.home(node), self.rig.host(node)
        seeds = ",".join(self.rig.endpoint(n, STORAGE_PORT) for n in self.rig.nodes if n != node)
        provider = "org.apache.cassandra.locator.SimpleSeedProvider"
        settings: Json = _SETTINGS | {
            "initial_token": ",".join(map(str, TOKENS[node])),
            "auto_bootstrap": auto_bootstrap,
            "listen_address": host,
            "rpc_address": host,
            "storage_port": self.rig.port(node, STORAGE_PORT),
            "native_transport_port": self.rig.port(node, PORT),
            "seed_provider": [{"class_name": provider, "parameters": [{"seeds": seeds}]}],
        }
        if self.rig.layout.uses_tls:
            settings["client_encryption_options"] = _ENCRYPTION
        (home / "cassandra.yaml").write_text(json.dumps(settings))
        (home / "cassandra-rackdc.properties").write_text(f"dc=east\nrack={RACKS[node]}\n")
        (home / "logback.xml").write_text(LOGBACK.replace("LEVEL", "INFO"))
        command = [
            *self._java(), "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
            "-Dcassandra-foreground=yes", f"-Dcassandra.jmx.local.port={self.rig.port(node, JMX_PORT)}",
            f"-javaagent:{next(self._jars.glob('jamm-*.jar'))}", f"-Djava.io.tmpdir={home}",
            *(f"-Dcassandra.{p}" for p in (*_PROPERTIES, f"storagedir={self.rig.disk(node)}")),
            *options, "-cp", f"{self._jars}/*:{home}", "org.apache.cassandra.service.CassandraDaemon",
        ]  # fmt: skip
        self.rig.spawn(node, command)

    def _nodetool(self, node: int, command: str) -> None:
        home = self.rig.home(node)
        options = (f"-Duser.home={home}", "-cp", f"{self._jars}/*:{home}")
        tool = ("org.apache.cassandra.tools.NodeTool", "-p", str(self.rig.port(node, JMX_PORT)))
        self.rig.run([*self._java(), *options, *tool, command], on=node)

    @contextmanager
    def _session(self, node: int, role: str) -> Generator[Any]:
        """Log in to one node, which then coordinates every request. Raises RigError if that fails."""
        driver, policies = import_module("cassandra.cluster"), import_module("cassandra.policies")
        host, port = self.rig.host(node), self.rig.port(node, PORT)

        def is_this_node(peer: Any) -> bool:
            return str(peer.endpoint) == f"{host}:{port}"

        only_this_node = policies.HostFilterPolicy(policies.RoundRobinPolicy(), is_this_node)
        profile = driver.ExecutionProfile(
            only_this_node, policies.FallthroughRetryPolicy(), request_timeout=30
        )
        cluster = driver.Cluster(
            [host], port, protocol_version=4,
            execution_profiles={driver.EXEC_PROFILE_DEFAULT: profile},
            auth_provider=import_module("cassandra.auth").PlainTextAuthProvider(role, role),
            schema_metadata_enabled=False, token_metadata_enabled=False, connect_timeout=20,
            control_connection_timeout=20, monitor_reporting_enabled=False,
        )  # fmt: skip
        try:
            yield cluster.connect()
        except Exception as error:  # The driver's exceptions have no common base class.
            raise RigError(f"{type(error).__name__}: {error}"[:300]) from None
        finally:
            cluster.shutdown()

    def _run(self, node: int, *statements: str, role: str = "app") -> list[Any]:
        """Run CQL statements at consistency level ALL, and return their combined rows."""
        with self._session(node, role) as session:
            return [tuple(row) for s in statements for row in session.execute(statement(s, "ALL"))]


def _error_of(request: Request, future: Any) -> str:
    try:
        rows = [tuple(row) for row in future.result()]
    except Exception as error:
        return f"{type(error).__name__}: {error}"[:200]
    return "" if request.operation == "write" or rows == [(_VALUE,)] else "the row is missing"
