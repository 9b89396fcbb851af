"""Starts real Cassandra nodes on loopback addresses, from the jars that `pom.xml` resolves.

Node N has the address 127.0.0.1N, requires a password, and accepts clients with or without TLS.

The nodes require Linux, JDK 17, and the server's jars in `$CASSANDRA_JARS` (default:
`~/.cache/masterless/cassandra`). These commands fetch the jars and run the slow tests:

    mvn -f tests/masterless/adapters/cassandra/pom.xml dependency:copy-dependencies -DoutputDirectory="$HOME/.cache/masterless/cassandra"
    ./demo.sh test --slow tests/masterless/adapters/cassandra

Set `RECORD_CASSANDRA=1` to rewrite the recorded replies that the quick tests use.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from random import Random

import yaml

from tests.masterless.adapters.cassandra.relay import Relay
from tests.support.loopback import free_port
from tests.support.setup_errors import wait_until_listening


def _has_jdk_17() -> bool:
    home = Path(shutil.which("java") or "/usr/bin/java").resolve().parents[1]
    release = home / "release"
    is_17 = release.exists() and 'JAVA_VERSION="17' in release.read_text()
    return is_17 and (home / "bin" / "javac").exists()


JARS = Path(os.environ.get("CASSANDRA_JARS") or Path.home() / ".cache/masterless/cassandra")
MISSING = not (
    sys.platform == "linux"
    and _has_jdk_17()
    and shutil.which("openssl")
    and any(JARS.glob("cassandra-all-*.jar"))
    and find_spec("cassandra")
)
MISSING_REASON = "needs Linux, JDK 17, openssl, cassandra-driver and the jars in $CASSANDRA_JARS"
TOKENS_PER_NODE = 8
JAVA = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-XX:-UsePerfData")
OPENED_PACKAGES = (
    "java.base/java.io", "java.base/java.lang", "java.base/java.lang.reflect", "java.base/java.net",
    "java.base/java.nio", "java.base/java.util", "java.base/java.util.concurrent",
    "java.base/java.util.concurrent.atomic", "java.base/jdk.internal.misc",
    "java.base/jdk.internal.ref", "java.base/sun.nio.ch", "java.rmi/sun.rmi.registry",
    "java.rmi/sun.rmi.server", "java.rmi/sun.rmi.transport.tcp",
    "java.management/com.sun.jmx.remote.security",
    "java.management.rmi/com.sun.jmx.remote.internal.rmi",
    "jdk.management/com.sun.management.internal",
)  # fmt: skip
OPENS = tuple(f"--add-opens={package}=ALL-UNNAMED" for package in OPENED_PACKAGES)
PROPERTIES = (
    "ring_delay_ms=5000", "broadcast_interval_ms=3000", "skip_wait_for_gossip_to_settle=0",
    "superuser_setup_delay_ms=3000", "auth_bcrypt_gensalt_log2_rounds=4",
    "allow_unsafe_join=true",
)  # fmt: skip
LOGBACK = """<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender">
<encoder><pattern>%d %level %logger{0} %msg%n</pattern></encoder></appender>
<root level="LEVEL"><appender-ref ref="out"/></root></configuration>"""


def host(number: int) -> str:
    """Return the broadcast and client address of a node, which is also its name."""
    return f"127.0.0.{10 + number}"


def _listen_address(number: int) -> str:
    return f"127.0.1.{10 + number}"


class Servers:
    """The nodes of one cluster. Node 1 is the seed."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.port = free_port()
        self.relay = Relay(free_port())
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.certificate = directory / "certificate.pem"
        self._jmx_ports: dict[int, int] = {}
        (directory / "logback.xml").write_text(LOGBACK.replace("LEVEL", "ERROR"))
        names = ",".join(f"IP:{host(number)}" for number in range(1, 10))
        for command in (
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -days 2 "
            f"-keyout key.pem -out certificate.pem -addext subjectAltName={names}",
            "pkcs12 -export -inkey key.pem -in certificate.pem -out keystore -passout pass:keystore",
        ):
            subprocess.run(
                ["openssl", *command.split()], cwd=directory, check=True, capture_output=True
            )

    def add(
        self, number: int, rack: str, dc: str = "dc1", *options: str, **settings: object
    ) -> None:
        """Configure and start a node. `options` are for Java, and `settings` for cassandra.yaml."""
        home = self.directory / str(number)
        home.mkdir()
        random = Random(number)
        tokens = [random.randrange(-(2**63), 2**63) for _ in range(TOKENS_PER_NODE)]
        seeds = {"seeds": f"{host(1)}:{self.relay.port}"}
        configuration = {
            "cluster_name": "test",
            "num_tokens": TOKENS_PER_NODE,
            "initial_token": ",".join(map(str, tokens)),
            "auto_bootstrap": False,
            "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
            "endpoint_snitch": "GossipingPropertyFileSnitch",
            "commitlog_sync": "batch",
            "listen_address": _listen_address(number),
            "broadcast_address": host(number),
            "rpc_address": host(number),
            "storage_port": self.relay.port,
            "native_transport_port": self.port,
            "seed_provider": [
                {"class_name": "org.apache.cassandra.locator.SimpleSeedProvider", "parameters": [seeds]}
            ],
            "authenticator": "PasswordAuthenticator",
            "authorizer": "CassandraAuthorizer",
            "auth_read_consistency_level": "LOCAL_ONE",
            "default_keyspace_rf": 3,
            "hints_flush_period": "1000ms",
            "client_encryption_options": {
                "enabled": True, "optional": True, "store_type": "PKCS12",
                "keystore": str(self.directory / "keystore"), "keystore_password": "keystore",
            },
        } | settings  # fmt: skip
        (home / "cassandra.yaml").write_text(yaml.safe_dump(configuration))
        (home / "cassandra-rackdc.properties").write_text(f"dc={dc}\nrack={rack}\n")
        (home / "logback.xml").write_text(LOGBACK.replace("LEVEL", "INFO"))
        self._jmx_ports[number] = free_port()
        self.relay.add(host(number), _listen_address(number))
        self.start(number, *options)

    def start(self, number: int, *options: str) -> None:
        """Start a configured node, without waiting for it."""
        home = self.directory / str(number)
        properties = (
            *PROPERTIES,
            f"storagedir={home}",
            f"jmx.local.port={self._jmx_ports[number]}",
        )
        command = [
            *JAVA, *OPENS, "-Xms512m", "-Xmx512m", f"-javaagent:{next(JARS.glob('jamm-*.jar'))}",
            f"-Djava.io.tmpdir={home}", "-Dcassandra-foreground=yes",
            *(f"-Dcassandra.{entry}" for entry in properties), *options,
            "-cp", f"{home}:{JARS}/*", "org.apache.cassandra.service.CassandraDaemon",
        ]  # fmt: skip
        with (home / "log").open("ab") as log:
            self.processes[number] = subprocess.Popen(
                command,
                cwd=home,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def wait_for_clients(self, *numbers: int, within_s: float = 400.0) -> None:
        """Wait until the nodes accept clients."""
        for number in numbers:
            wait_until_listening(
                self.processes[number],
                self.port,
                log=self.directory / str(number) / "log",
                host=host(number),
                within_s=within_s,
            )

    def kill(self, number: int) -> None:
        process = self.processes.pop(number)
        process.kill()
        process.wait()

    def tool(self, number: int, *arguments: str) -> list[str]:
        """Return the command line of a Java program that connects to the JMX port of a node."""
        port = str(self._jmx_ports[number])
        classes = f"{self.directory}:{JARS}/*"
        main, *rest = arguments
        return [
            *JAVA,
            *OPENS,
            "-Xmx128m",
            f"-Duser.home={self.directory}",
            "-cp",
            classes,
            main,
            "-p",
            port,
            *rest,
        ]

    def nodetool(self, number: int, *arguments: str) -> str:
        command = self.tool(number, "org.apache.cassandra.tools.NodeTool", *arguments)
        result = subprocess.run(command, capture_output=True, text=True, timeout=240)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def close(self) -> None:
        for number in list(self.processes):
            self.kill(number)
        self.relay.close()
