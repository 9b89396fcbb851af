"""Packs Pyodide, the project and its dependencies into the three files that the page's worker loads.

The worker unpacks the files, so their size and their media type don't depend on the web server.
Pyodide's two files use gzip, which the browser can unpack. The app uses the stronger xz format,
so it also has the part of the standard library that Python doesn't need to start.
"""

from __future__ import annotations

import gzip
import json
import lzma
import re
from io import BytesIO
from pathlib import Path
from typing import Final
from zipfile import ZipFile, ZipInfo

from masterless.site.vendor import FilesByPath, cache_directory, run_tool, scratch_directory

ROOT: Final = Path(__file__).resolve().parents[2]
STANDARD_LIBRARY: Final = "/lib/python314.zip"
UNUSED: Final = re.compile(
    r"""(
    tui/(export|web) | talk/(elixir|handout|presenter|stage/beam)
    | cluster/(client|lab|runtime|observe/tunnels) | pygments/(formatters|lexers)
    | textual/(demo|widgets)
    | _pyrepl | email | encodings | html | http | multiprocessing | sqlite3 | unittest | wsgiref
    | xml | xmlrpc | logging | urllib
    | cluster/experiments/pairs | talk/slideshow/layout | masterless/\w+ | mdit_py_plugins
    | linkify_it | tomllib | textual/document | (?!textual)[^/]+\.dist-info
    | cluster/sim/invariants
    )/
    | (talk/\w+|talk/slideshow/(app|navigation|backends/(live|recorded|recording_gaps))|talk/deck/lint
    |talk/learn/export|cluster/experiments/compare/real|tui/help/(?:manual_\w+|code_index))\.py
    | (cluster/sim/(trial|http_routes|clients/(public|repeats))|talk/learn/(live|recorder)
    |cluster/observe/recording/(reader|repair|scan))\.py
    | (cluster/observe/sources/(clock_watcher|copy_poller|demo|followed_demo|history|http_probe|live
    |history_reader|master_alias|node_certificates|pod_evidence|polled|routed|trouble_\w+)
    |cluster/observe/polling/(adapter|addresses|base|certificates|checks|mesh|passwords|poller)
    |talk/slideshow/(dashboard|dashboard_choice|number_input|painting|reload|text_pager))\.py
    | (textual/(_binary_encode|_doc|_markup_playground|_text_area_theme|_win_sleep)
    |markdown_it/cli/parse|platformdirs/ios|ctypes/(wintypes|macholib/\w+)|pty)\.py
    | rich/_unicode_data/unicode([4-9]|1[0-6])-[\d-]+\.py  # Rich loads only the newest table.
    | (rich/(_inspect|_spinners|live|live_render|spinner|status)|pygments/sphinxext
    |getopt|graphlib|py_compile)\.py
    | (rich/(_win32_console|layout|logging|markdown|progress|prompt)|pygments/(cmdline|unistring)
    |ctypes/_aix
    |textual/drivers/(linux_inline_driver|web_driver|win32|windows_driver)
    |platformdirs/(android|macos|windows))\.py
    | (_markupbase|cmd|code|compileall|cProfile|filecmp|fileinput|modulefinder|netrc|profile|pstats
    |pyclbr|rlcompleter|runpy|sched|shelve|socketserver|stringprep|symtable|tabnanny|timeit|trace
    |wave|zipapp)\.py
    | (_py_abc|_strptime|_threading_local|calendar|csv|ctypes/util|getpass|quopri|tracemalloc
    |rich/(bar|json|progress_bar)|textual/(eta|highlight|renderables/(bar|digits|sparkline))
    |tui/dashboard/demo/(fault|tour)_script)\.py
    | (_pydatetime|_pyio|argparse|bdb|configparser|doctest|ftplib|imaplib|mailbox|optparse|pdb
    |pickletools|plistlib|poplib|pydoc|smtplib|tarfile)\.py
    | (.*/__main__|asyncio/(proactor_events|tools|windows_\w+)|json/tool|pyodide/(console|http/\w+)
    |concurrent/(futures/(interpreter|process)|interpreters/\w+))\.py
    | (_collections_abc|codecs|importlib/_bootstrap\w*|ntpath|os|posixpath|site|zipimport)\.py  # frozen
    | .*(-linux-gnu\.so|\.pyi|\.scm|/RECORD|\.json)$""",
    re.VERBOSE,
)
"""Matches the files that are left out, unless `precompile` finds that the page imports them."""
_PRECOMPILE: Final = """
const [directory, cache] = process.argv.slice(1);
const { loadPyodide } = await import(`${directory}/pyodide/pyodide.mjs`);
// Column numbers compress badly, and a traceback can't show them without the source.
const pyodide = await loadPyodide({ env: { PYTHONPATH: "/app", PYTHONNODEBUGRANGES: "1" } });
pyodide.mountNodeFS("/app", `${directory}/app`);
pyodide.mountNodeFS("/cache", cache);
try {
  pyodide.runPython("import sys; sys.path_importer_cache.clear(); from masterless.site.precompile import main; main()");
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
"""


def pack_runtime(
    nodejs_path: str, pyodide_files: FilesByPath, extra_files: FilesByPath
) -> FilesByPath:
    """Return the compressed files, named as the worker requests them.

    `nodejs_path` is the path of Node.js, and `extra_files` has the files to install beside the project's packages.
    """
    app = extra_files | {
        path.relative_to(ROOT).as_posix(): path.read_bytes()
        for package in ("cluster", "tui", "talk", "masterless")
        for path in sorted((ROOT / package).rglob("*"))
        if path.suffix == ".py" and "talk/elixir/" not in path.as_posix()
    }
    bytecode, early = _bytecode_and_boot_packages(nodejs_path, pyodide_files, app)
    with ZipFile(BytesIO(pyodide_files["python_stdlib.zip"])) as source:
        library = {name: source.read(name) for name in source.namelist() if name[-1] != "/"}
    app = _select_files_to_ship(app, "/app", bytecode)
    with ZipFile(stored := BytesIO(), "w") as archive:
        for name, data in _select_files_to_ship(library, STANDARD_LIBRARY, bytecode).items():
            if re.split("[/.]", name)[0] in early:
                archive.writestr(ZipInfo(name), data)
            else:
                app[name] = data
    # Similar files compress better if they are adjacent.
    app = dict(sorted(app.items(), key=lambda file: Path(file[0]).suffix))
    index = json.dumps({name: len(data) for name, data in app.items()}).encode()
    files = {
        "pyodide.asm.wasm": pyodide_files["pyodide.asm.wasm"],
        "python_stdlib.zip": stored.getvalue(),
    }
    packed = {name: gzip.compress(data, 9, mtime=0) for name, data in files.items()}
    filters = [{"id": lzma.FILTER_LZMA2, "pb": 0, "lc": 4, "dict_size": 16 * 1_048_576}]
    return packed | {"app": lzma.compress(b"".join((index, b"\n", *app.values())), filters=filters)}


def _bytecode_and_boot_packages(
    nodejs_path: str, pyodide_files: FilesByPath, app_files: FilesByPath
) -> tuple[FilesByPath, list[str]]:
    """Return the bytecode of the modules that the page imports, by the path of their source, and the
    names of the packages that Python needs before it can unpack the app.
    """
    cache = cache_directory() / "bytecode-without-columns"
    cache.mkdir(parents=True, exist_ok=True)
    with scratch_directory() as directory:
        for folder, files in (("pyodide", pyodide_files), ("app", app_files)):
            for name, data in files.items():
                path = directory / folder / name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(data)
        command = (
            nodejs_path,
            "--input-type=module",
            "--eval",
            _PRECOMPILE,
            str(directory),
            str(cache),
        )
        run_tool("compile the Python modules with Node.js", *command, directory=directory)
        compiled, early = json.loads((directory / "app/compiled.json").read_text("utf-8"))
    return {source: (cache / target).read_bytes() for source, target in compiled.items()}, early


def _select_files_to_ship(files: FilesByPath, directory: str, bytecode: FilesByPath) -> FilesByPath:
    """Replace the compiled files of a directory with their bytecode, and remove the unused ones."""
    selected: FilesByPath = {}
    for name, data in files.items():
        if (code := bytecode.get(f"{directory}/{name}")) is not None:
            selected[f"{name}c"] = code
        elif not UNUSED.match(name):
            selected[name] = data
    return selected
