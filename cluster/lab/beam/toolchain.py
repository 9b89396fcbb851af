"""The Elixir and OTP versions in use, and the versions that a project pins for asdf or mise."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from cluster.util.input_limits import METADATA_FILE_BYTES_MAX
from cluster.util.text_files import read_text

PIN_FILES: Final = ("mise.toml", ".mise.toml", ".tool-versions")
"""The files that pin versions, in their order of precedence within one directory."""


class Toolchain(NamedTuple):
    elixir: str
    otp: str
    """The major version of OTP."""

    def __str__(self) -> str:
        return f"Elixir {self.elixir} on OTP {self.otp}"


class Pin(NamedTuple):
    tool: str
    version: str
    file: Path


def parse_toolchain(output: str) -> Toolchain | None:
    """Return the versions in the output of `elixir --version`, or None if it has none."""
    elixir = re.search(r"^Elixir (\d[\w.-]*)", output, re.MULTILINE)
    otp = re.search(r"^Erlang/OTP (\d+)", output, re.MULTILINE)
    if elixir is None or otp is None:
        return None
    return Toolchain(elixir[1], otp[1])


def unmet_pins(project: Path, toolchain: Toolchain) -> list[Pin]:
    """Return the nearest pin of Elixir and of Erlang, if it differs from the version in use.

    Only the numbers that both versions have are compared, so the pin 1.19 accepts 1.19.5.
    """
    in_use = {"elixir": toolchain.elixir, "erlang": toolchain.otp}
    unmet: list[Pin] = []
    for pin in _pins(project):
        if used := in_use.pop(pin.tool, None):
            pairs = zip(_numbers(pin.version), _numbers(used), strict=False)
            if any(pinned != actual for pinned, actual in pairs):
                unmet.append(pin)
    return unmet


def _numbers(version: str) -> list[str]:
    """Return the leading numbers of a version. A pin such as `latest` has none."""
    match = re.match(r"\d+(\.\d+)*", version)
    return match[0].split(".") if match else []


def _pins(project: Path) -> Iterator[Pin]:
    project = project.resolve()
    for directory in (project, *project.parents):
        for name in PIN_FILES:
            for tool, version in _read_pins(directory / name).items():
                yield Pin(tool, version, directory / name)


def _read_pins(file: Path) -> dict[str, str]:
    try:
        text = read_text(file, METADATA_FILE_BYTES_MAX)
        if file.suffix != ".toml":
            return dict(re.findall(r"^[ \t]*(\w+)[ \t]+([\w.:-]+)", text, re.MULTILINE))
        tools = tomllib.loads(text).get("tools")
    except (OSError, ValueError):
        return {}  # The version manager reports a damaged file.
    pins: dict[str, str] = {}
    if isinstance(tools, dict):
        for tool, version in tools.items():
            if isinstance(version, list) and version:
                version = version[0]
            if isinstance(version, dict):
                version = version.get("version")
            pins[tool] = version if isinstance(version, str) and version.isprintable() else ""
    return pins
