"""Reads the tables of old names. The package's docstring describes their formats."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

MovedModule = tuple[str, dict[str, tuple[str, str]]]
"""The successor of an old module, and the new module and name of each member that moved elsewhere
or was renamed.
"""
Renames = dict[str, str]
"""New names of parameters, fields or methods, by old name."""
RenamesByModule = dict[str, dict[str, Renames]]
"""Renames by current module, and then by current name of the class or function."""

_DIRECTORY = __file__.rpartition("/")[0]


def read_lines(table: str) -> list[str]:
    """Return the lines of a table in this package."""
    with open(f"{_DIRECTORY}/{table}", encoding="utf-8") as file:
        return file.read().splitlines()


class MovedNames:
    """The contents of `old_imports.tsv`. A row is parsed on demand, because most are never needed."""

    def __init__(self) -> None:
        self._rows = dict(line.split("\t", 1) for line in read_lines("old_imports.tsv"))
        self.folders = {name.rpartition(".")[0] for name in self._rows}
        """The old package paths that contained submodules."""

    def __iter__(self) -> Iterator[str]:
        return iter(self._rows)

    def __contains__(self, module: str) -> bool:
        return module in self._rows

    def get(self, module: str) -> MovedModule | None:
        """Return the row of an old module, or None if the table has no such row."""
        row = self._rows.get(module)
        if row is None:
            return None
        successor, *pairs = row.split("\t")
        names: dict[str, tuple[str, str]] = {}
        for pair in pairs:
            old_name, _, place = pair.partition("=")
            new_module, _, new_name = place.partition(":")
            names[old_name] = (new_module, new_name)
        return successor, names

    def locate(self, module: str, name: str) -> tuple[str, str]:
        """Return the current module and the current name of `module.name`."""
        row = self._rows.get(module, module)
        _, listed, rest = row.partition(f"\t{name}=")
        if not listed:
            return row.partition("\t")[0], name
        new_module, _, new_name = rest.partition("\t")[0].partition(":")
        return new_module, new_name


class RenamedArguments(Mapping[str, dict[str, Renames]]):
    """The contents of `old_arguments.tsv`, by current module, and then by the current name of the
    function or class. The rows of a module are parsed on demand.
    """

    def __init__(self, moved: MovedNames) -> None:
        self._rows: dict[str, list[tuple[str, str]]] = {}
        for line in read_lines("old_arguments.tsv"):
            place, _, pairs = line.partition("\t")
            module, name = moved.locate(*place.split(":"))
            self._rows.setdefault(module, []).append((name, pairs))

    def __iter__(self) -> Iterator[str]:
        return iter(self._rows)

    def __len__(self) -> int:
        return len(self._rows)

    def __contains__(self, module: object) -> bool:
        return module in self._rows

    def __getitem__(self, module: str) -> dict[str, Renames]:
        table: dict[str, Renames] = {}
        for name, pairs in self._rows[module]:
            renames = table.setdefault(name, {})
            for pair in pairs.split():
                old, new = pair.split("=")
                renames[old] = new
        return table


def read_arguments(moved: MovedNames) -> RenamesByModule:
    """Return all rows of `old_arguments.tsv`. Earlier releases offered this function."""
    return dict(RenamedArguments(moved))


def arguments(words: Renames) -> Renames:
    """Return a mapping from old to new parameter names for one row of a compatibility table. The
    `()` suffix is removed from the old names.
    """
    return {old.removesuffix("()"): new for old, new in words.items()}


MOVED = MovedNames()
RENAMED = RenamedArguments(MOVED)
SHARED = dict(line.split("\t", 1) for line in read_lines("shared_names.tsv"))
"""The tab-separated names of each module in `shared_names.tsv`."""
