"""Generates docs/reference/configuration.md from the settings, the environment variables and the profiles."""

from __future__ import annotations

import re
from collections.abc import Iterator

from cluster.config import DEMO, LAN, NEVER_US
from masterless.cli.settings import CHOICES
from tests.docs import source
from tests.docs.markdown import code_list, page, table

SETTINGS = {
    "theme": "Selects the colour theme. The default is `light` in a light terminal, and `dark` otherwise.",
    "glyphs": "Selects the characters that diagrams are drawn with. The default is `unicode` in a UTF-8 locale. It is `ascii` in other locales, and on the Linux console, whose fonts lack the symbols.",
    "motion": "Controls animations. The default is `full`.",
}
CLUSTER_SETTINGS = {
    "address": "The HTTP address of a masterless node, or the URL of an external system. This key is required.",
    "secret-file": "The file that contains the access token of a masterless cluster, or the password, key or cookie of an external system.",
    "via": "The [route](../addons/routes.md) to the cluster, as for `--via`.",
    "map": "A list of `ANNOUNCED=LOCAL` strings, as for `--map`.",
}
VARIABLES = {
    "MASTERLESS_TOKEN": "The access token that commands send to nodes. It takes precedence over `MASTERLESS_TOKEN_FILE`.",
    "MASTERLESS_TOKEN_FILE": "For the `node` command, the default of `--token-file`. Other commands send the last token in this file to the nodes.",
    "MASTERLESS_SECRET_FILE": "The default of the `--secret-file` option of the `node` command.",
    "MASTERLESS_TLS": "If this variable is not empty, commands connect to all nodes with HTTPS. An `https://` address has the same effect.",
    "MASTERLESS_NODE": "masterless sets this variable to the number of each Elixir node that it starts.",
    "MASTERLESS_NODES": "masterless sets this variable to the comma-separated names of those Elixir nodes.",
    "SSL_CERT_FILE": "A file with the CA certificates that commands and clients trust.",
    **{f"MASTERLESS_{key.upper()}": f"Overrides `{key}` in the configuration file." for key in CHOICES},
    "XDG_CONFIG_HOME": "The directory that contains `masterless/config.toml`.",
    "XDG_STATE_HOME": "The directory that contains the [state directory](../install.md#where-the-demo-keeps-its-files) `masterless`.",
    "NO_COLOR": "If this variable is not empty, the output has no colours.",
    "TERM": "The terminal type. If it is `dumb`, commands print lines of text instead of opening the dashboard.",
    "COLORTERM": "If this variable is `truecolor` or `24bit`, the dashboard uses 24-bit colours.",
    "COLORFGBG": "The terminal's colours. The dashboard uses them to choose a theme if the terminal doesn't report its background colour.",
    "TEXTUAL_ANIMATIONS": "If this variable is `none`, the dashboard reduces its animations.",
    "PAGER": "The program that `help` uses to display long pages.",
    "REDISCLI_AUTH, ETCDCTL_PASSWORD, CASSANDRA_PASSWORD, COUCHDB_PASSWORD": "The password for Redis or Valkey, etcd, Cassandra or CouchDB, if you don't pass `--password-file`.",
    "ETCDCTL_USER, CASSANDRA_USER, COUCHDB_USER": "The user name for that system, optionally followed by a colon and the password.",
    "ETCDCTL_CACERT, CASSANDRA_CACERT, COUCHDB_CACERT": "The file with the CA certificate of that system.",
    "ETCDCTL_CERT, CASSANDRA_CERT, COUCHDB_CERT": "The file with the client certificate for that system.",
    "ETCDCTL_KEY, CASSANDRA_KEY, COUCHDB_KEY": "The file with the private key of that client certificate.",
    "ERL_EPMD_PORT": "The port of the Erlang port mapper, epmd (default: 4369).",
}  # fmt: skip
INTERNAL_VARIABLES = (
    "MASTERLESS_PROG", "MASTERLESS_MISSING", "MASTERLESS_REPAIRED",
    "MASTERLESS_DIRECTORY", "MASTERLESS_NAME", "MASTERLESS_PROJECT", "MASTERLESS_READY", "MASTERLESS_ASKPASS",
    "MASTERLESS_DEPLOY", "MASTERLESS_ENTER", "MASTERLESS_ERRORS", "MASTERLESS_FILE_USES",
)  # fmt: skip
"""Variables that masterless sets for demo.sh and for its own child processes."""

INTRODUCTION = """
This page describes the configuration file, the environment variables and the timing profiles of a node.
A command-line option overrides an environment variable, and an environment variable overrides the file.
The [command-line reference](cli.md) lists the options.

## Configuration file

The optional configuration file stores your display preferences and short names for clusters. Nodes
don't read this file.

| System | Path |
|---|---|
| Linux | `~/.config/masterless/config.toml` |
| macOS | `~/Library/Application Support/masterless/config.toml` |
| Either system, if `XDG_CONFIG_HOME` is set | `$XDG_CONFIG_HOME/masterless/config.toml` |

```toml
theme = "light"
motion = "reduced"

[clusters.prod]
address = "redis://ops@10.0.0.5:6379"
secret-file = "prod.password"
```
"""
CLUSTERS = """
An invalid value stops the dashboard. Plain output prints a warning, and uses the defaults.

Each `[clusters.NAME]` table defines a name that you can use instead of an address, as in
`./demo.sh inspect prod`. A name consists of letters, digits, hyphens and underscores. File paths are
relative to the configuration file.
"""
ENVIRONMENT = """
## Environment variables

The Python clients don't read the `MASTERLESS_` variables, so pass the token to their constructors.
The nodes that `demo` and `up` start don't inherit these variables either.
"""
PROFILES = """
## Profiles

A profile is a complete set of node parameters. Select one with `--profile`.

- The `local` profile is the default of `node`, `up` and `LocalCluster`. It detects failures quickly, which suits one machine.
- The `demo` profile has the timing of `local`, but removes a crashed node from the ring after 8 seconds.
- The `interactive` profile is the `demo` profile, except that it removes a crashed node after 20 seconds. It is the default
  of `demo` and `sim` in a dashboard, and of the site.
- The `lan` profile is for real networks. It tolerates longer delays, so it detects failures more slowly. Its
  membership parameters follow the LAN defaults of HashiCorp's memberlist library.
- The `lesson` profile is the `demo` profile for the nodes of [the tutorial](../guide/tutorial.md). Its suspicion timeout is
  6 to 7 seconds, and it keeps dead nodes on the ring and hints on disk for a year. It purges a tombstone after 5 seconds.

`local` and `lan` never [remove a member](../concepts/membership.md#stopping-leaving-and-removal), and no profile removes a node that was stopped with a signal.

The following table lists the main parameters. On a real node,
you can change only the parameters that have an [option of the `node` command](cli.md#node). In a simulation, you can change
any parameter by passing a [`Config`](../applications/python.md#simulate-a-cluster). A parameter whose name ends in `_us`
is stored in microseconds. If `crash_confirmed_us` is 0, `crash_suspicion_us` applies instead.
To list every parameter with its value, print `masterless.Simulation.DEFAULT_CONFIG`.
"""


PARAMETERS = {
    "membership": (
        "probe_period_us", "probe_timeout_us", "suspicion_min_us", "suspicion_max_us",
        "crash_suspicion_us", "crash_confirmed_us", "evict_after_us",
    ),
    "ring": ("partitions", "replicas"),
    "data": (
        "read_quorum", "write_quorum", "operation_timeout_us", "hints_max", "hint_window_us",
        "transfer_bytes_per_s",
    ),
    "repair": ("exchange_period_us",),
    "reap": ("tombstone_grace_us",),
    "rooms": ("call_timeout_us",),
    "architecture": ("queue_max", "failover_after_us", "election_after_us"),
}  # fmt: skip


def render() -> str:
    settings = [(f"`{key}`", code_list(CHOICES[key]), SETTINGS[key]) for key in CHOICES]
    return page(
        "Configuration reference",
        INTRODUCTION,
        table(("Key", "Values", "Description"), settings),
        CLUSTERS,
        table(("Key", "Description"), [(f"`{k}`", text) for k, text in CLUSTER_SETTINGS.items()]),
        ENVIRONMENT,
        table(
            ("Variable", "Description"),
            [(code_list(k.split(", ")), text) for k, text in VARIABLES.items()],
        ),
        PROFILES,
        table(("Parameter", "`demo`", "`lan`", "Description"), _parameters()),
    )


def _parameters() -> Iterator[tuple[str, ...]]:
    for group, names in PARAMETERS.items():
        demo, lan = getattr(DEMO, group), getattr(LAN, group)
        docs = {each.name: each.doc for each in source.attributes(source.definition(type(demo)))}
        for name in names:
            values = (format_value(name, getattr(profile, name)) for profile in (demo, lan))
            yield (
                f"`{group}.{name}`",
                *values,
                re.sub(r",\s+in\s+microseconds", "", re.split(r"(?<=\.)\s", docs[name])[0]),
            )


def format_value(name: str, value: object) -> str:
    """Format a configuration value in the largest unit that represents it exactly."""
    if not isinstance(value, int) or isinstance(value, bool):
        return f"`{value!r}`"
    if value == NEVER_US:
        return "Never"
    units: dict[str, int] = {}
    if name.endswith("_us"):
        units = {"h": 3_600_000_000, "min": 60_000_000, "s": 1_000_000, "ms": 1_000, "µs": 1}
    elif "bytes" in name:
        units = {"MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1}
    unit = next((unit for unit, size in units.items() if value and value % size == 0), None)
    return f"{value // units[unit]:,} {unit}" if unit else f"{value:,}"
