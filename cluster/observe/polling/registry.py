"""The table of external systems that masterless can inspect, and the syntax of their addresses.

To add a system:

1. Add an entry to `ENGINES`. The entry describes only the address, so that the command line can print
   help and hide passwords without importing the adapter.
2. Create a package in `masterless.adapters`. The package `serf` is the smallest example:

   - `client` polls one node in its method `fetch`. It lists every command that it can send in
     `ALLOWED`. A system with an HTTP API uses `masterless.adapters.http.HttpClient`.
   - `replies` decodes the node's responses, and does no I/O.
   - `health` turns the decoded responses into findings, and does no I/O. `cluster.observe.polling.checks` has
     the checks that apply to every system.
   - `diagnoses` declares the code, the subcode and the effect on clients of each finding.
   - `adapter` has a subclass of `cluster.observe.polling.base.PollingAdapter`, which supplies scheduling,
     discovery, timeouts and retries. The module's function `open_engine(scheme, location, on_fact)`
     receives the address after `scheme://`, and returns an instance of that subclass.

3. In the subclass, implement `connect`, `identify`, `peers` and `describe`, and set `info` and
   `diagnoses`. Open connections only with `cluster.client.network.connections`, so that routes apply.
4. Override `evidence` to return the members and the requirements that a poll has verified. Without
   evidence, the verdict is never healthy. Give each requirement for data the state of its `replicas`,
   which the trackers in `masterless.adapters.replication` derive from log positions. Report anything
   that the adapter doesn't understand as a `SkippedCheck`, and what the system can never show as a
   `Caveat`.
5. If shared code must treat the system differently, and `SystemTraits` has no field for that, add one
   with a default at its end. Read it with `cluster.observe.state.system.traits_of`.
6. Run `tests/masterless/adapters/test_declarations.py`, which tests every adapter in `ENGINES`. Also
   test which commands reach the server, because client libraries send commands of their own.

Each poll returns a `Poll`:

- `rows` has the nodes that sent a new reply. Each node has its own pending request, so a slow node doesn't
  delay the others. The first poll also queries the nodes that the responses list, because
  `masterless status` might poll only once.
- `silent` has a message for each member that couldn't be read, and `failures` has the kind of each
  of those failures. If no specified node can be read, the adapter's `failure` gives the reason.
  The kind `timeout` puts the step in `cluster.observe.polling.hangs` before the adapter's advice.
- `engine_info` is an `EngineInfo` that lists the figures that the system reports. Screens omit the others.
  Its `traits` declare how the system behaves.
- `findings` has the problems. Each `Finding` has a code from `cluster.values.observer.findings`, a `subcode` for the
  diagnosis, and separate fields for the impact, the cause, the next step and their short forms. The
  verdict and the exit status of `status` are derived from the findings, never from their text.
- `unsettled` is set while a problem might be transient (see `FindingDebouncer`), and makes `status` poll again.

If partitions have masters, set `RingTable.led`, and promotions are detected automatically. A system
with one leader for all keys has one partition, and no ring is drawn for it. Figures that only one
system has go into the `extras` of its rows, as text.

These values also have the same meaning for every adapter:

- With `RingTable.slots`, ranges are called slots. Transfers aren't counted, because the partitions only
  group the slots.
- For an `out-of-reach` notice with the subcode `BOOTING`, the verdict shows the notice instead of
  calling the nodes unreachable.
- For the notice of `partial_polling_findings`, the verdict reports that only some member lists are
  compared.
- For the finding of `lost_quorum_finding`, the cluster diagram is omitted if it has no ring, traffic or
  split to show.
- The Ring screen shows a key in `extras` that starts with `MOVES_PREFIX` as a data migration, unless
  the adapter reports a finding.
"""

from __future__ import annotations

import os
import re
from typing import Final, Literal, NamedTuple


class SecretFileOption(NamedTuple):
    """A command-line option that specifies a file with an external system's password."""

    option: str
    """Name of the option, as in `--OPTION FILE`. An address can have it too, as in `?OPTION=FILE`."""
    text: str
    """The option's help text. Several systems can share one option."""
    variable: str = ""
    """Name of the environment variable that supplies the password without a file, if any."""


class Engine(NamedTuple):
    """The address syntax of one external system, and the adapter that reads its clusters."""

    adapter: str
    """Name of the adapter module."""
    form: str
    """The syntax after `scheme://`, as shown in help text."""
    file: SecretFileOption
    options: str = ""
    """A regular expression for the option names after `?`. Other text is not treated as an option,
    because a password can contain `?`.
    """
    login: bool = True
    """Whether the text before `@` is a user name with an optional password. Otherwise it is part of
    a node name.
    """
    inline_secret: Literal["login", "auth"] | None = None
    """Where an address in config.toml or in a Python program can contain the secret: as
    `USER:PASSWORD@`, or as `?auth=KEY`. An address on the command line never can.
    """
    tls: str = ""
    """The address option that specifies a CA file. If it is set, the scheme has a TLS variant that
    ends in `s`.
    """
    same_as: str = ""
    """The scheme that this entry is an alias of. Help text omits aliases."""

    @property
    def short_address_syntax(self) -> str:
        """The address syntax without its optional parts, such as HOST:PORT."""
        return re.sub(r"\[.*?\]", "", self.form)


_HOSTS: Final = "HOST:PORT[,HOST:PORT...]"


def _password_file_option(env_variable: str) -> SecretFileOption:
    text = f"File that contains the password (default: the password in ${env_variable})"
    return SecretFileOption("password-file", text, env_variable)


def _engine_with_login(adapter_module: str, password_env_var: str, *extra_options: str) -> Engine:
    """Return the entry of a system whose adapter uses `parse_connect_options`."""
    options = "|".join(("cacert", "cert", "key", "password-file", *extra_options))
    file = _password_file_option(password_env_var)
    return Engine(adapter_module, f"[USER@]{_HOSTS}", file, options, tls="cacert")


_REDIS: Final = Engine(
    "masterless.adapters.redis.adapter",
    f"[USER@]{_HOSTS}",
    file=_password_file_option("REDISCLI_AUTH"),
    options=r"ssl_\w+|cacert|cert|key|password-file",
    inline_secret="login",
    tls="ssl_ca_certs",
)
ENGINES: Final = {
    "serf": Engine(
        "masterless.adapters.serf.adapter",
        _HOSTS,
        file=SecretFileOption("password-file", "File that contains the RPC auth key"),
        options="auth|password-file",
        inline_secret="auth",
    ),
    "redis": _REDIS,
    "valkey": _REDIS._replace(same_as="redis"),
    "etcd": _engine_with_login("masterless.adapters.etcd.adapter", "ETCDCTL_PASSWORD"),
    "cassandra": _engine_with_login("masterless.adapters.cassandra.adapter", "CASSANDRA_PASSWORD"),
    "couchdb": _engine_with_login(
        "masterless.adapters.couchdb.adapter", "COUCHDB_PASSWORD", "database"
    ),
    "erlang": Engine(
        "masterless.adapters.erlang.adapter",
        "NAME@HOST[,NAME@HOST...]",
        login=False,
        file=SecretFileOption(
            "cookie-file",
            "File that contains the Erlang cookie, or - to enter it at a prompt (default: ~/.erlang.cookie)",
        ),
        tls="cacert",
    ),
}
ENGINES.update(
    {
        f"{name}s": engine._replace(
            form=f"{engine.form}[?{engine.tls}=FILE]", same_as=engine.same_as or name
        )
        for name, engine in ENGINES.items()
        if engine.tls
    }
)


class EngineError(Exception):
    """Raised when the address of an external system is invalid or none of its nodes responds."""


def example_addresses() -> list[str]:
    """Return an example address for each external system, for use in help text."""
    return [
        f"{name}://{engine.short_address_syntax}"
        for name, engine in ENGINES.items()
        if not engine.same_as
    ]


_HOST_LIST: Final = r"(^|@)[\w.\[\]:-]*:\d+(,[\w.\[\]:-]*:\d+)*/?$"


def is_external_address(address: str) -> bool:
    """Return whether an address refers to an external system."""
    return "://" in address and not address.startswith("http://")


def with_secret_file(address: str, file: str) -> str:
    """Add the secret from `file` to a cluster address, and return the new address. The secret is a
    password, a key or a cookie.

    The new address contains either the secret itself or an option that names the file. Raises
    OSError if the file can't be read, and ValueError if the address already has a password.
    """
    from urllib.parse import quote  # Imported here to keep --help fast.

    from cluster.util.input_limits import PASSWORD_FILE_BYTES_MAX
    from cluster.util.text_files import read_text

    scheme, _, rest = address.partition("://")
    engine = ENGINES[scheme]
    separator = "&" if "?" in rest else "?"
    if engine.inline_secret is None:
        return f"{address}{separator}{engine.file.option}={quote(file)}"
    secret = quote(read_text(file, PASSWORD_FILE_BYTES_MAX).strip(), safe="")
    if engine.inline_secret == "auth":
        return f"{address}{separator}auth={secret}"
    user, at, hosts = rest.rpartition("@")
    if ":" in user:
        raise ValueError(f"{without_secrets(address)} has a password already")
    if secret and os.path.isfile(file):
        # The adapter needs the file's name in order to read a renewed password.
        return f"{address}{separator}{engine.file.option}={quote(file)}"
    return f"{scheme}://{user if at else ''}:{secret}@{hosts}"


_SECRET_OPTIONS: Final = frozenset(("auth", "cookie", "password", "token"))


def contains_secret(address: str) -> bool:
    """Return whether an address of any system contains a password, a key, a cookie or a token. The
    address doesn't have to be valid.
    """
    from urllib.parse import parse_qs  # Imported here to keep --help fast.

    scheme, separator, rest = address.partition("://")
    if not separator:
        scheme, rest = "", address
    base, _, query = rest.partition("?")
    if _SECRET_OPTIONS & parse_qs(query).keys():
        return True
    engine = ENGINES.get(scheme.lower())
    if engine is None:
        return re.match("[^:@]*:[^@]*@", rest) is not None
    if not engine.login:
        return _without_node_passwords(base) != base
    # Unless a known option follows it, a "?" can be part of a password.
    has_options = re.match(f"({engine.options})=", query)
    # The colon of a repeated scheme doesn't start a password.
    urls = (base if has_options else rest).split(f",{scheme}://")
    return any(":" in url.rpartition("@")[0] for url in urls)


def describe_secret_in_address(address: str) -> str:
    """Return the error for an address that contains a secret. It names the alternative, and repeats
    no part of the address.
    """
    engine = ENGINES.get(address.partition("://")[0].lower())
    if engine is None:
        alternative = (
            "For a masterless node, set $MASTERLESS_TOKEN_FILE. For an external system, use "
            "--password-file FILE and its scheme, as in couchdb://USER@HOST:PORT"
        )
    else:
        alternative = f"Remove it, and use --{engine.file.option} FILE"
        if engine.file.variable:
            alternative += f" or set ${engine.file.variable}"
    return f"the address contains a credential, which other users could read. {alternative}"


def without_secrets(address: str) -> str:
    """Return the address without its key or password, so that it is safe to display or store."""
    if not is_external_address(address):
        return address
    base, _, query = address.partition("?")
    scheme, _, rest = base.partition("://")
    login = scheme not in ENGINES or ENGINES[scheme].login
    engines = [ENGINES[scheme]] if scheme in ENGINES else ENGINES.values()
    options = "|".join(engine.options for engine in engines if engine.options) or "-"
    has_options = re.match(f"({options})=", query) and re.search(_HOST_LIST, rest)
    # The password contains a "?", so drop everything before the last "@".
    if "@" in query and login and not has_options:
        return f"{scheme}://{query.rpartition('@')[2]}"
    if not login:  # Hosts can contain colons, but the name before each "@" can't.
        return f"{scheme}://{_without_node_passwords(rest)}"
    user, at, host = rest.rpartition("@")
    name = user.partition(":")[0]
    return f"{scheme}://{name}{at if name else ''}{host}"


def _without_node_passwords(nodes: str) -> str:
    """Remove a password that was mistakenly written into a list of `NAME@HOST` entries."""
    if all(re.fullmatch(r"[^:@]*@[^@]*", entry) for entry in nodes.split(",")):
        return nodes
    user, at, host = nodes.rpartition("@")
    return f"{user.partition(':')[0]}{at}{host}"
