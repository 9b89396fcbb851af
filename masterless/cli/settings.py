"""User settings: the dashboard's appearance and named clusters.

The settings are stored in `config.toml`, in the user's configuration directory as defined by
`platformdirs`:

    theme = "light"        # or set MASTERLESS_THEME; likewise for glyphs and motion
    glyphs = "ascii"
    motion = "reduced"

    [clusters.prod]        # allows `inspect prod`
    address = "redis://ops@10.0.0.5:6379"
    secret-file = "~/prod.password"     # a token, a password, a key or a cookie
    via = "ssh://bastion"  # as for --via; map = ["ANNOUNCED=LOCAL"] is as for --map

A command-line option overrides the environment, and the environment overrides the file.
"""

from __future__ import annotations

import os
import re
import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Annotated, Any, Final, NamedTuple

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.observe.polling.registry import ENGINES, with_secret_file
from cluster.observe.tunnels.options import parse_route
from cluster.runtime.http_api.http_client import TOKEN_FILE
from cluster.util.json_depth import exceeds_nesting_depth
from cluster.util.text_files import read_text
from masterless.cli.appearance_names import GLYPHS, MOTIONS, THEMES
from masterless.cli.errors import EXIT_USAGE, CommandError, UnknownClusterError
from masterless.cli.parser import suggest_closest

CHOICES: Final = {"theme": THEMES, "glyphs": GLYPHS, "motion": MOTIONS}
FILE_BYTES_MAX: Final = 262_144
DEPTH_MAX: Final = 32
"""Levels of nested arrays and tables. The cost of `tomllib` is quadratic in the parts of a key."""
_STRING_OR_COMMENT: Final = (
    r'(?s)"""(?:[^"\\]|\\.|"(?!""))*+"{0,5}'
    r"|'''(?:[^']|'(?!''))*+'{0,5}"
    r'|"(?:[^"\\\n]|\\.)*+"?'
    r"|'[^'\n]*'?|#[^\n]*"
)
_WITHOUT_NULL: Final = r"^[^\0]*$"


class NamedCluster(Struct, frozen=True, forbid_unknown_fields=True, rename="kebab"):
    """A `[clusters.NAME]` table."""

    address: Annotated[str, Meta(min_length=1, pattern=_WITHOUT_NULL)]
    secret_file: Annotated[str, Meta(pattern=_WITHOUT_NULL)] = ""
    via: Annotated[str, Meta(pattern=_WITHOUT_NULL)] | None = None
    maps: tuple[str, ...] = msgspec.field(default=(), name="map")

    def __post_init__(self) -> None:
        for key, via, maps in (("via", self.via, ()), ("map", None, self.maps)):
            try:
                parse_route(via, maps)
            except ValueError as error:
                raise ValueError(f"{key}: {error}") from None


class _SettingsFile(Struct, frozen=True, forbid_unknown_fields=True):
    """The top level of the file."""

    theme: str | None = None
    glyphs: str | None = None
    motion: str | None = None
    clusters: dict[str, dict[str, Any] | str] = {}
    """The table or the address of each cluster. Each is converted separately, because msgspec's
    errors omit the keys of a dictionary.
    """


class Settings(NamedTuple):
    choices: Mapping[str, str]
    """The appearance settings that have a value."""
    clusters: Mapping[str, NamedCluster]


def settings_path() -> Path:
    from platformdirs import user_config_path

    return user_config_path("masterless") / "config.toml"


@cache
def settings(*, with_appearance: bool = True) -> Settings:
    """Load the settings from the environment and config.toml. Raises `CommandError` if they are
    invalid. Without `with_appearance`, the appearance settings are neither checked nor returned.
    """
    try:
        path = settings_path()
    except RuntimeError:  # The user has no home directory.
        read = Settings({}, {})
    else:
        read = read_settings(path, with_appearance=with_appearance)
    if not with_appearance:
        return read
    chosen: dict[str, str] = {}
    for key in CHOICES:
        variable = f"MASTERLESS_{key.upper()}"
        if value := os.environ.get(variable):
            chosen[key] = _parse_choice(key, value, source=variable)
    return Settings({**read.choices, **chosen}, read.clusters)


def configured_clusters() -> Mapping[str, NamedCluster]:
    return settings(with_appearance=False).clusters


def lookup_cluster_address(name: str) -> str:
    """Look up a cluster by name in config.toml, and return its address. The cluster's credentials
    take effect as a side effect. Return an empty string if no clusters are configured.
    """
    clusters = configured_clusters()
    if not clusters:
        return ""
    if name not in clusters:
        names = (
            suggest_closest(name, clusters)
            or f"the clusters in {settings_path()} are: {', '.join(clusters)}"
        )
        raise UnknownClusterError(
            f"{name!r} is not an address or the name of a configured cluster; {names}", EXIT_USAGE
        )
    parsed = clusters[name]
    if not parsed.secret_file:
        return parsed.address
    scheme, _, rest = parsed.address.partition("://")
    if scheme.lower() not in ENGINES:
        os.environ.setdefault(TOKEN_FILE, parsed.secret_file)
        return parsed.address
    try:
        return with_secret_file(f"{scheme.lower()}://{rest}", parsed.secret_file)
    except ValueError as error:
        raise CommandError(f"cluster {name}: {error}", EXIT_USAGE) from None
    except OSError as error:
        message = f"cluster {name}: cannot read {parsed.secret_file}: {error.strerror}"
        raise CommandError(message, EXIT_USAGE) from None


def read_settings(path: Path, *, with_appearance: bool = True) -> Settings:
    """Read a settings file, which may be missing. An invalid setting raises `CommandError` with its
    key.
    """
    document = _read_toml(path)
    if not with_appearance:
        document = {key: value for key, value in document.items() if key not in CHOICES}
    try:
        file = msgspec.convert(document, _SettingsFile)
    except msgspec.ValidationError as error:
        raise CommandError(f"{path}: {error}", EXIT_USAGE) from None
    choices: dict[str, str] = {}
    for key in CHOICES:
        if (value := getattr(file, key)) is not None:
            choices[key] = _parse_choice(key, value, source=f"{key} in {path}")
    clusters = {name: _parse_cluster(path, name, table) for name, table in file.clusters.items()}
    return Settings(choices, clusters)


def _read_toml(path: Path) -> dict[str, Any]:
    try:
        text = read_text(path, FILE_BYTES_MAX)
    except OSError as error:
        # The file also counts as missing if the home directory is inaccessible.
        if isinstance(error, FileNotFoundError) or not os.path.lexists(path):
            return {}
        raise CommandError(f"{path}: {error.strerror or error}", EXIT_USAGE) from None
    if _is_nested_too_deeply(text):
        message = f"arrays or tables are nested more than {DEPTH_MAX} levels deep"
        raise CommandError(f"{path}: {message}", EXIT_USAGE)
    try:
        return tomllib.loads(text)
    except ValueError as error:  # A syntax error, or an integer with too many digits.
        message = f'{error}. Write each setting in the form theme = "light", with straight quotes and plain spaces'
        raise CommandError(f"{path}: {message}", EXIT_USAGE) from None


def _is_nested_too_deeply(text: str) -> bool:
    structure = re.sub(_STRING_OR_COMMENT, "", text)
    return exceeds_nesting_depth(structure, DEPTH_MAX) or any(
        key.count(".") >= DEPTH_MAX for key in re.split(r"[\n=,]", structure)
    )


def _parse_choice(key: str, value: str, *, source: str) -> str:
    """Return an appearance setting in lower case. `source` names the setting in an error."""
    choice, valid = value.lower(), CHOICES[key]
    if choice not in valid:
        advice = suggest_closest(choice, valid) or f"choose from: {', '.join(valid)}"
        raise CommandError(f"invalid value {value!r} for {source}; {advice}", EXIT_USAGE)
    return choice


def _parse_cluster(path: Path, name: str, table: dict[str, Any] | str) -> NamedCluster:
    """Convert the table of a cluster in the settings file at `path`."""
    if not re.fullmatch(r"[\d-]*+[^\W\d][\w-]*", name):
        rule = "a name must contain a letter, and may contain only letters, digits, - and _"
        raise CommandError(f"{path}, cluster {name}: {rule}", EXIT_USAGE)
    if isinstance(table, str):
        table = {"address": table}
    if "token-file" in table and "secret-file" not in table:  # An old spelling in stored files.
        table["secret-file"] = table.pop("token-file")
    try:
        cluster = msgspec.convert(table, NamedCluster)
    except msgspec.ValidationError as error:
        raise CommandError(f"{path}, cluster {name}: {error}", EXIT_USAGE) from None
    if not cluster.secret_file:
        return cluster
    return replace(cluster, secret_file=str(path.parent / os.path.expanduser(cluster.secret_file)))
