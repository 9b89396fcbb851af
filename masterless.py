"""The command `masterless`: its parser, and how it ends whatever happens.

What each command does is in `tui/cli/`, one module for a group of them; a new one goes there and into
ADD. Nothing is imported before it is needed, so that `--help` and `--version` are immediate. Exit
codes: 0 fine, 1 what was asked about is not fine, 2 the call was wrong, 3 nothing answered there. An
error is one sentence on stderr that says what to do next.
"""

from __future__ import annotations

import sys

# First of all, and from C: imports take a moment, and a traceback from the middle of one helps nobody.
# Until there is something to clean up, Ctrl-C just ends the program (`tui.cli.interrupts`). An interrupt that whoever
# started us wanted ignored stays ignored.
_SIGNALS = __import__("_signal")
_STARTED = str(getattr(sys.modules["__main__"], "__file__", ""))
if _STARTED.endswith(("masterless.py", "/masterless")) and (
    _SIGNALS.getsignal(_SIGNALS.SIGINT) is _SIGNALS.default_int_handler
):
    _SIGNALS.signal(_SIGNALS.SIGINT, _SIGNALS.SIG_DFL)
if sys.flags.no_site:  # so demo.sh starts us: held back until here, and packages not looked for
    _SIGNALS.pthread_sigmask(_SIGNALS.SIG_UNBLOCK, (_SIGNALS.SIGINT,))
    __import__("site").main()

import argparse
import gc
import os
from importlib import import_module
from importlib.machinery import PathFinder
from typing import Never

ROOT = os.path.dirname(os.path.abspath(__file__))
PACKAGES = ("cluster", "tui", "talk")
APART = (
    "install masterless in an environment of its own, as `uv tool install` and `pipx install` do"
)


def _find_own_packages() -> None:
    """Something else may be called `cluster` on PYTHONPATH, or where Python was started: ours go first."""
    for name in PACKAGES:
        found = PathFinder.find_spec(name)
        places = (found and found.submodule_search_locations) or ()
        if os.path.join(ROOT, name) not in places:
            sys.path.insert(0, ROOT)
            theirs = os.environ.get("PYTHONPATH")  # for the processes that we start
            os.environ["PYTHONPATH"] = f"{ROOT}{os.pathsep}{theirs}" if theirs else ROOT
            return


def _cannot_import(error: ImportError) -> Never:
    """Say what is wrong with the installation. One that demo.sh made is set up anew, then we start again."""
    name = (error.name or "").partition(".")[0]
    if name in PACKAGES:
        from importlib.metadata import packages_distributions

        others = set(packages_distributions().get(name, ())) - {"masterless"}
        if not others:
            raise error  # a mistake of ours
        reason = f"{min(others)} has put a package named {name} into {ROOT} too; {APART}"
    else:
        reason = f"the package {name} is missing or damaged ({error}); {APART}"
        script = os.path.join(ROOT, "demo.sh")
        if "MASTERLESS_PROG" in os.environ and "MASTERLESS_REPAIRED" not in os.environ:
            os.environ["MASTERLESS_MISSING"] = name
            os.execv("/bin/sh", ["sh", script, *sys.argv[1:]])
    print(f"masterless: {reason}", file=sys.stderr)
    raise SystemExit(1)


_find_own_packages()
gc.set_threshold(
    50_000
)  # what is imported stays: to look for garbage in it takes a tenth of the time
try:
    from tui.cli.errors import FINE, INTERRUPTED, NOT_FINE, CommandError
    from tui.cli.interrupts import end_on_interrupt, raise_on_interrupt
    from tui.cli.output import discard, warn
    from tui.cli.parser import Commands, Parser
    from tui.terminal import write_plainly
except ImportError as error:
    _cannot_import(error)

VERSION = "0.1.0"
ADD = (
    "tui.cli.run:add",
    "talk.cli:add",
    "tui.cli.look:add",
    "tui.cli.look:add_recordings",
    "tui.cli.operate:add_partitions",
    "tui.cli.kv:add",
    "tui.cli.rooms:add",
    "tui.cli.flow:add",
    "tui.cli.operate:add_fault",
    "tui.cli.sim:add",
    "tui.cli.compare:add",
    "tui.cli.compare:add_pair",
    "talk.cli:add_overlay",
    "tui.cli.run:add_maelstrom",
    "tui.cli.guide:add",
)
"""What adds commands, in the order of `--help`. Imported one by one until the word that was called is there."""

OWN_OPTIONS = ("-h", "--h", "-V", "--v")
"""How `--help` and `--version` begin; other options without a command are the demo's."""
DESCRIPTION = """\
See a masterless cluster think: real nodes on this machine, or a running cluster to look at.

  %(prog)s demo                      five nodes, a quiz show, and keys that hurt them
  %(prog)s up 3                      nodes without a dashboard
  %(prog)s inspect 127.0.0.1:7400    look at a running cluster through one node's window

Without a command it is the demo. %(prog)s help lists the pages of the manual.
"""


def main(argv: list[str] | None = None) -> int:
    """Run one command and return its exit code."""
    # Started with closed streams: there is nothing to read, what is said goes nowhere, and nothing breaks on it.
    # Standard input first, so that it gets its own number back and no other file does.
    sys.stdin = sys.stdin or open(os.devnull)  # noqa: SIM115
    sys.stdout = sys.stdout or open(os.devnull, "w")  # noqa: SIM115
    sys.stderr = sys.stderr or open(os.devnull, "w")  # noqa: SIM115
    write_plainly()
    words = sys.argv[1:] if argv is None else argv
    if not words or (words[0][:1] == "-" and not words[0].startswith(OWN_OPTIONS)):
        words = ["demo", *words]
    prog = os.environ.get("MASTERLESS_PROG") or "masterless"
    try:
        args = parser(words, prog).parse_args(words)
        raise_on_interrupt()
        return args.run(args)
    except CommandError as error:
        end_on_interrupt()  # Ctrl-C while an error is printed ends us without a traceback
        warn(f"{prog}: {error}")
        return error.code
    except KeyboardInterrupt:
        return INTERRUPTED
    except ImportError as error:
        end_on_interrupt()
        _cannot_import(error)
    except BrokenPipeError:
        # Whoever read us has gone (`| head`), and the exit code is no answer (see `even_unread`).
        discard(sys.stdout)
        return FINE
    except OSError as error:
        end_on_interrupt()
        warn(f"{prog}: {error.strerror or error}; where does the output go?")
        discard(sys.stdout)
        return NOT_FINE
    finally:
        end_on_interrupt()


def parser(called: list[str], prog: str) -> Parser:
    """Every word of the command. `called`: only the word that is used needs what it imports."""
    top = Parser(
        prog=prog,
        description=DESCRIPTION,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    top.set_defaults(prog=prog)
    top.add_argument("-V", "--version", action="version", version=f"masterless {VERSION}")
    if called[0] in ("-V", "--version"):
        return top
    commands = Commands(top, called)
    for place in ADD:
        module, _, add = place.partition(":")
        getattr(import_module(module), add)(commands)
        if called[0] in commands.parsers:
            break  # the others are there for --help, and for who misspells one
    return top


if __name__ == "__main__":
    raise SystemExit(main())
