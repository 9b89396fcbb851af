"""Checks that no code depends on the wording of messages, by testing a copy with scrambled text.

    .venv/bin/python -m tests.wording.garble [PYTEST ARGS...]

The copy replaces the letters of every English phrase in the source. Tests with the `wording` mark
are left out. Any other failure means that either the product or the test depends on the wording of
a message.

Each string literal gets its own substitution, so two equal phrases no longer match each other.
Lengths, punctuation, placeholders, flags and code in backticks are preserved. Regular expressions
and the operands of comparisons and searches are not garbled, so they still match the output of
other programs but no longer match the project's own messages. A phrase that is part of a protocol
or a file format needs the comment `# verbatim` on the first or last line of its statement.
"""

import ast
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from random import Random
from string import ascii_lowercase

from masterless import PACKAGES

ROOT = Path(__file__).parents[2]
SOURCES = PACKAGES
VERBATIM = "# verbatim"
PROTECTED = re.compile(r"`[^`]*`|\{[^}]*\}|%\(\w+\)\w|\S*(?:[\d_/=<>@%\\]|--|\w[.:]\w)\S*")
WORD = re.compile(r"\b[A-Za-z][a-z]+\b")
PHRASE = re.compile(r"[A-Za-z][a-z]+[,.:;]? | [A-Za-z][a-z]+")
SEARCHES = {
    *("startswith", "endswith", "removeprefix", "removesuffix", "partition", "rpartition"),
    *("split", "rsplit", "find", "rfind", "index", "count", "encode", "strftime"),
}


def garble_text(text, seed):
    """Return the text with the letters of its ordinary words replaced."""
    letters = "".join(Random(seed).sample(ascii_lowercase, len(ascii_lowercase)))
    table = str.maketrans(ascii_lowercase + ascii_lowercase.upper(), letters + letters.upper())
    protected = [match.span() for match in PROTECTED.finditer(text)]

    def garble_word(match):
        if any(start <= match.start() < end for start, end in protected):
            return match[0]
        return match[0].translate(table)

    return WORD.sub(garble_word, text)


def find_literal_values(tree):
    """Return the members of `Literal[...]` types, which are codes even if they contain spaces."""
    return {
        constant.value
        for node in ast.walk(tree)
        if isinstance(node, ast.Subscript) and getattr(node.value, "id", "") == "Literal"
        for constant in ast.walk(node.slice)
        if isinstance(constant, ast.Constant)
    }


def find_exempt_nodes(tree, lines):
    """Yield the AST nodes whose strings must not be scrambled, because users don't read them as
    messages.
    """
    for node in ast.walk(tree):
        match node:
            case ast.Expr(value=ast.Constant()) | ast.MatchValue() | ast.Compare():
                yield node
            case ast.Call(func=ast.Attribute(value=ast.Name(id="re"))):
                yield from node.args[:1]
            case ast.Call(func=ast.Attribute(attr="replace")):
                yield from node.args[:1]
            case ast.Call(func=ast.Attribute(attr=name)) if name in SEARCHES:
                yield from node.args
                if isinstance(node.func.value, ast.Constant):
                    yield node.func.value
            case ast.AnnAssign(annotation=ast.Name(id="TypeAlias")):
                yield node
            case ast.stmt() if any(VERBATIM in lines[n - 1] for n in _marker_lines(node)):
                yield node


def _marker_lines(statement):
    is_compound = hasattr(statement, "body") or hasattr(statement, "cases")
    return (statement.lineno,) if is_compound else (statement.lineno, statement.end_lineno)


def garble_source(source, name, codes=frozenset()):
    """Return Python source code with its phrases garbled. The strings in `codes` are kept."""
    tree = ast.parse(source)
    roots = find_exempt_nodes(tree, source.splitlines())
    exempt = {id(node) for root in roots for node in ast.walk(root)}
    for node in ast.walk(tree):
        is_text = isinstance(node, ast.Constant) and isinstance(node.value, str)
        if is_text and id(node) not in exempt and node.value not in codes:  # noqa: SIM102
            if PHRASE.search(node.value):
                node.value = garble_text(node.value, f"{name}:{node.lineno}:{node.value}")
    return ast.unparse(tree) + "\n"


def make_garbled_copy(target):
    """Copy the project into an empty directory, and garble the copy's source."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.check_output(listing, cwd=ROOT, text=True).split("\0")
    for name in names:
        if (ROOT / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, target / name)
    (target / ".venv").symlink_to(Path(sys.prefix).resolve())
    paths = [target / name for name in names if name.startswith(SOURCES) and name.endswith(".py")]
    sources = {path: path.read_text() for path in paths if path.exists()}
    codes = {code for text in sources.values() for code in find_literal_values(ast.parse(text))}
    for path, source in sources.items():
        path.write_text(garble_source(source, str(path.relative_to(target)), codes))


def main(arguments):
    with tempfile.TemporaryDirectory(prefix="garbled-") as directory:
        make_garbled_copy(Path(directory))
        command = [sys.executable, "-m", "pytest", "--without-wording", *arguments]
        return subprocess.call(command, cwd=directory)


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
