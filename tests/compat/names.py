"""Checks that every Python name that an earlier release exported still works.

A line of `names.txt` is `module`, `module:name` or `module:Class.member`. The parameters of a
callable follow in parentheses: `?` marks a default, and `/` and `*` mean what they do in Python.
Types and values aren't compared.
"""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from inspect import Parameter, signature
from pathlib import Path
from typing import Any

from cluster.compat.errors import RemovedError

HERE = Path(__file__).parent
RETIRABLE = (
    "tui.screens.", "tui.draw.", "tui.status.", "tui.sources.", "talk.pictures.", "talk.stage.painting",
)  # fmt: skip
NEVER_RETIRED = ("tui.sources.live", "tui.sources.simulated", "tui.draw.frame")

# The compatibility layer treats callers inside this project differently from external programs. To
# act as an external program, use a function that belongs to no module.
_get_from_outside = eval("lambda owner, name: getattr(owner, name)", {})


def old(place: str) -> Any:
    """Import and return the object at the path `module:name`, as an external program would."""
    module, _, path = place.partition(":")
    value = import_module(module)
    for name in path.split(".") if path else ():
        value = _get_from_outside(value, name)
    return value


def retired() -> set[str]:
    """Return the names that `retired.txt` lists as removed, except those that must stay
    supported.
    """
    file = HERE / "retired.txt"
    lines = file.read_text("utf-8").splitlines() if file.exists() else []
    places = (line.split()[0] for line in lines if line.strip())
    return {
        place
        for place in places
        if ":" in place and place.startswith(RETIRABLE)
        if not place.startswith(NEVER_RETIRED) and not place.endswith(":paint")
    }


def _accepts_keywords(callee: Any, positional: int, keywords: list[str]) -> bool:
    """Return whether a wrapper function accepts these keyword arguments. The call adds an invalid
    keyword, so that it fails before the function's body runs.
    """
    try:
        callee(*[None] * positional, **dict.fromkeys(keywords), invalid_keyword=None)
    except TypeError as error:
        return "invalid_keyword" in str(error) and not any(f"'{k}'" in str(error) for k in keywords)
    return False


def call_problem(callee: Any, words: list[str]) -> str:
    """Check that `callee` still accepts the parameters that it had in an earlier release, which
    `words` lists. Return a description of the mismatch, or an empty string.
    """
    try:
        current = list(signature(callee).parameters.values())
    except (TypeError, ValueError, NameError):  # NameError: a type exists only for type checkers
        return "" if callable(callee) else "is not callable"
    star = next((i for i, word in enumerate(words) if word.startswith("*")), len(words))
    old_positional = [word.rstrip("?") for word in words[:star] if word != "/"]
    old_words = [word for word in words if word != "/" and not word.startswith("*")]
    unnamed = words.index("/") if "/" in words else int(old_positional[:1] == ["self"])
    old_keywords = [word.rstrip("?") for word in old_words[unnamed:]]
    kinds, names = {p.kind for p in current}, [p.name for p in current]
    positional = [p.name for p in current if p.kind <= Parameter.POSITIONAL_OR_KEYWORD]

    if len(positional) < len(old_positional) and Parameter.VAR_POSITIONAL not in kinds:
        return "takes fewer positional arguments"
    moved = [n for i, n in enumerate(old_positional) if n in names and positional[i : i + 1] != [n]]
    if moved:
        return f"has moved {moved}"
    lost = [name for name in old_keywords if name not in names]
    takes_any = Parameter.VAR_KEYWORD in kinds
    if lost and not takes_any and not _accepts_keywords(callee, unnamed, old_keywords):
        return f"does not take {lost}"
    variadic = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
    required = [p.name for p in current if p.default is p.empty and p.kind not in variadic]
    was_required = sum(not word.endswith("?") for word in old_words)
    if len(required) > was_required or any(f"{name}?" in words for name in required):
        return f"requires {required}"
    return ""


def problems(names: Path) -> Iterator[str]:
    """Yield a message for each name of a release that no longer works.

    A name from release 04459d9 may instead raise an error that names its replacement. If a retired
    helper already existed in 04459d9, its path in that release must raise such an error too.
    """
    exempt = retired()
    for line in names.read_text("utf-8").splitlines():
        place, has_parameters, parameters = line.partition("(")
        module, _, path = place.partition(":")
        if exempt & {place, f"{module}:{path.partition('.')[0]}"}:
            continue
        try:
            value = old(place)
        except RemovedError:
            if names.parent.name != "04459d9":
                yield f"{place} may not be removed"
        except (ImportError, AttributeError) as error:
            yield f"{place}: {error}"
        else:
            if has_parameters and (problem := call_problem(value, parameters[:-1].split())):
                yield f"{line} {problem}"
