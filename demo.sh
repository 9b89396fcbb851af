#!/bin/sh
# masterless: sets itself up on first use, then runs.
#
#   ./demo.sh                 the live demo (the same as ./demo.sh demo)
#   ./demo.sh ARGS...         the masterless command, e.g. ./demo.sh status 127.0.0.1:7400
#   ./demo.sh test [--slow] [PYTEST ARGS...]
#
# Works from any directory, and through links to it. Needs Python 3.11 or newer, or uv. Everything it
# installs is in .venv beside this file; deleting .venv starts over.

set -eu
self=$0
while [ -L "$self" ]; do
    link=$(readlink "$self")
    case $link in
        /*) self=$link ;;
        *) self=$(dirname -- "$self")/$link ;;
    esac
done
here=$(CDPATH='' cd -- "$(dirname -- "$self")" && pwd -P)
venv=$here/.venv
made=$venv/masterless-made # only an environment with this mark is ever emptied
mark=$venv/masterless-installing
turn=$here/.venv-setup
python=$venv/bin/python
lock=$here/requirements.lock

fail() {
    printf 'demo.sh: %s\n' "$1" >&2
    exit "${2:-1}"
}

say() { printf '%s\n' "$1" >&2; }

new_enough() {
    "$1" -c 'import sys; sys.exit(sys.version_info < (3, 11))' >/dev/null 2>&1
}

find_python() {
    for name in python3.13 python3.12 python3.11 python3 python; do
        if command -v "$name" >/dev/null 2>&1 && new_enough "$name"; then
            command -v "$name"
            return
        fi
    done
}

quiet_venv='import signal, venv
signal.signal(signal.SIGINT, signal.SIG_DFL)
venv.main()'

# Removes what is in the environment, but for the mark: interrupted here, it is still known as ours.
empty_venv() {
    if [ -d "$venv" ] && [ ! -e "$made" ] && ! rmdir "$venv" 2>/dev/null; then
        fail "$venv was not made by me, so I leave it alone, and I cannot use it as it is; move it away, then run me again."
    fi
    mkdir -p "$venv" && : >"$made" || fail "I cannot write to $here; copy it to a folder of yours, then run me again."
    leave_running
    rm -f "$venv"/masterless-*.lock # first of all: what they say is true no longer
    for each in "$venv"/* "$venv"/.[!.]*; do
        [ "$each" = "$made" ] || rm -rf "$each"
    done
}

# The environment, made anew. uv first: it is quick, and can fetch a Python where there is none.
make_venv() {
    empty_venv
    found=$(find_python)
    if [ -n "$has_uv" ] && uv venv --quiet --allow-existing --python "${found:->=3.11}" "$venv" 2>/dev/null; then
        return
    fi
    if [ -z "$found" ]; then
        old=$(python3 --version 2>/dev/null || echo "no Python at all")
        fail "Python 3.11 or newer is needed and this machine has $old; install it (or uv) and run me again."
    fi
    # Ctrl-C ends it without a word of Python's; what is half made is made anew the next time.
    no_venv="$found could not make $venv; is the disk full or the folder read-only?"
    "$found" -c "$quiet_venv" "$venv" --without-pip >/dev/null || fail "$no_venv"
    if ! has_pip; then
        "$found" -c 'import ensurepip' >/dev/null 2>&1 ||
            fail "this Python cannot make virtual environments; on Debian or Ubuntu install python3-venv, then run me again."
        "$found" -c "$quiet_venv" "$venv" >/dev/null || fail "$no_venv"
    fi
}

# Reads an installer's chatter, whose last line is "exit N", and shows the package that it is at: in one line where a
# terminal can rewrite it. Ends with N, and shows its last lines if N is not 0. (awk is no help: some read a pipe only
# when it is full.)
progress() {
    from='  ' to='\n' number=0 kept=0 last=
    if [ -t 2 ] && [ "${TERM:-dumb}" != dumb ]; then from='\r  ' to='\033[K'; fi
    while IFS= read -r line && [ "${line#exit [0-9]}" = "$line" ]; do
        last="$last$line$newline"
        kept=$((kept + 1))
        [ "$kept" -le 12 ] || last=${last#*"$newline"}
        case $line in
            "Collecting "*)
                number=$((number + 1))
                line=${line#Collecting }
                printf "$from%s (%s of %s)$to" "${line%% *}" "$number" "$(grep -c == "$wanted")" >&2
                ;;
            "Installing collected"*) printf "${from}unpacking$to" >&2 ;;
        esac
    done
    [ "$to" = '\n' ] || printf '\r\033[K' >&2
    [ "$line" = "exit 0" ] || printf '%s' "$last" >&2
    [ "$line" = "exit 0" ]
}

newline='
'

# install SECTIONS: what the lock says, into the environment. Where uv cannot, pip may (it knows
# other places to look), for which the environment is made anew: uv's has no pip.
install() {
    if [ -n "$has_uv" ]; then
        want "$1"
        if uv pip install --python "$python" --compile-bytecode -r "$wanted" >&2; then
            return
        fi
        [ -n "$(find_python)" ] || fail "$no_luck"
        say "uv could not install the packages; trying pip ..."
        has_uv=
        if ! has_pip; then
            make_venv
            : >"$mark"
        fi
    fi
    want "$1"
    { run_pip install --disable-pip-version-check --progress-bar off -r "$wanted" 2>&1 &&
        echo "exit 0" || echo "exit 1"; } | progress ||
        fail "$no_luck"
}

no_luck="installing the packages failed (see above); check the network and run me again."

# want SECTIONS: writes the part of the lock that is needed.
want() {
    wanted=$venv/wanted.txt
    if [ "$1" = run ]; then
        sed '/^# --- test ---$/,$d' "$lock" >"$wanted"
    else
        cat "$lock" >"$wanted"
    fi
}

# set_up SECTIONS: does nothing when the stamp says that this lock is installed already. The mark
# says that an installation began; if it is still there, it was interrupted and we start over.
# masterless.py calls us again with MASTERLESS_MISSING where it finds a package missing.
set_up() {
    stamp=$venv/masterless-$1.lock
    missing=${MASTERLESS_MISSING:-}
    unset MASTERLESS_MISSING
    if ready; then
        return
    fi
    take_turn
    [ -z "$told" ] || missing= # whom we waited for has seen to it
    if ready; then
        end_turn
        return
    fi
    [ ! -L "$venv" ] ||
        fail "$venv is a link, and what it leads to needs other packages; remove the link, then run me again."
    has_uv=$(command -v uv || true)
    if [ -n "$missing" ]; then
        say "$missing is missing from .venv; setting it up anew ..."
        export MASTERLESS_REPAIRED=1
        make_venv
    elif { [ -e "$mark" ] && [ -e "$made" ]; } || ! new_enough "$python" || ! has_pip; then
        say "Setting up .venv (first time only; well under a minute on a usual line) ..."
        make_venv
    else
        say "Bringing .venv up to date ..."
        if ! cmp -s "$lock" "$venv/masterless-run.lock"; then
            only_adds || leave_running
            rm -f "$venv"/masterless-*.lock
        fi
    fi
    : >"$mark"
    "$python" -m compileall -q "$here/cluster" "$here/tui" "$here/talk" "$here/masterless.py" >/dev/null 2>&1 &
    install "$1"
    wait
    cp "$lock" "$stamp"
    if [ "$1" = test ]; then cp "$lock" "$venv/masterless-run.lock"; fi
    rm -f "$mark"
    end_turn
}

# Whether all is there. The Python that the environment was made with may have been removed or replaced since.
ready() {
    [ -z "$missing" ] && [ -x "$python" ] && cmp -s "$lock" "$stamp"
}

# One sets up at a time; others wait. Whose turn it is stands in a link, which is made in one step.
take_turn() {
    told=
    until ln -s "$$:${0##*/}" "$turn" 2>/dev/null; do
        [ -w "$here" ] || fail "I cannot write to $here; copy it to a folder of yours, then run me again."
        whose=$(readlink "$turn") || {
            [ ! -e "$turn" ] || fail "remove $turn, then run me again."
            continue
        }
        if runs "${whose%%:*}" "${whose#*:}"; then
            [ -n "$told" ] || say "Another demo.sh (process ${whose%%:*}) is setting up .venv; waiting for it ..."
            told=yes
            sleep 1
        elif mv "$turn" "$turn-$$" 2>/dev/null; then
            # It was killed. Unless somebody else saw that too and has taken the turn since.
            [ "$(readlink "$turn-$$")" = "$whose" ] || mv "$turn-$$" "$turn"
            rm -f "$turn-$$"
        fi
    done
    trap end_turn EXIT
    trap 'exit 130' INT TERM HUP # else some shells leave the turn behind
}

# runs PROCESS NAME: a number alone may belong to another program by now.
runs() {
    if [ -r /proc/self/cmdline ]; then
        grep -qF -- "$2" "/proc/$1/cmdline" 2>/dev/null
    else
        ps -p "$1" -o args= | grep -qF -- "$2"
    fi
}

end_turn() {
    rm -f "$turn"
    trap - EXIT INT TERM HUP
}

# Packages are not changed under a process that uses them. Where /proc has no such lists, ps knows.
leave_running() {
    [ -d "$venv/lib" ] || return 0
    if [ -r /proc/self/maps ]; then
        user=$(grep -lF "$venv/lib" /proc/[0-9]*/maps 2>/dev/null | sed -n '1s/[^0-9]//gp')
    else
        user=$(ps -A -o pid= -o args= | a=$venv/bin/ b=$here/masterless.py awk \
            'index($0, ENVIRON["a"]) || index($0, ENVIRON["b"]) { print $1; exit }')
    fi
    [ -z "$user" ] ||
        fail "process $user runs from .venv, whose packages must change; end it, then run me again."
}

# Whether every package of the last installation stays as it is.
only_adds() {
    [ -e "$venv/masterless-run.lock" ] && ! grep -qvxF -f "$lock" "$venv/masterless-run.lock"
}

# The environment has no pip of its own where another Python can lend one: to put it in takes a third as long as
# all packages do.
found=
lender=
lends_pip='import pip, sys; sys.exit(tuple(map(int, pip.__version__.split(".")[:2])) < (22, 3))'
run_pip() {
    if [ -n "$lender" ]; then
        "$lender" -m pip --python "$python" "$@"
    else
        "$python" -m pip "$@"
    fi
}

has_pip() {
    [ -z "$has_uv" ] || return 0
    lender=
    "$python" -c 'import pip' >/dev/null 2>&1 && return
    lender=${found:-$(find_python)}
    [ -z "$lender" ] || "$lender" -c "$lends_pip" >/dev/null 2>&1 || lender=
    [ -n "$lender" ]
}

# step WHAT COMMAND...: says what it does, fails fast with a sentence.
step() {
    what=$1
    shift
    printf '==> %s\n' "$what"
    "$@" || fail "$what: failed; see above."
}

run_tests() {
    set_up test
    cd "$here"
    slow="not slow"
    if [ "${1:-}" = --slow ]; then
        slow="slow or not slow"
        shift
    fi
    bin=$venv/bin
    step "format (ruff)" "$bin/ruff" format --check --quiet .
    step "lint (ruff)" "$bin/ruff" check --quiet .
    step "types (pyrefly, strict)" "$bin/pyrefly" check --output-format min-text
    # Its first line names the Python of the folder that it was installed in, which may have been moved.
    step "layers (import-linter)" "$python" "$bin/lint-imports" --no-cache
    printf '==> tests (pytest)\n'
    "$python" -m pytest -n 3 --dist loadgroup -m "$slow" "$@" ||
        fail "tests: failed; see above."
}

if [ "${1:-}" = test ]; then
    shift
    case "${1:-}" in
        -h | --help)
            echo "usage: ./demo.sh test [--slow] [PYTEST ARGS...]"
            echo "Check formatting, lint rules, types and import layers, then run the quick tests."
            echo "With --slow, also run the slow tests. Other arguments are passed to pytest."
            exit 0
            ;;
    esac
    run_tests "$@"
else
    set_up run
    [ $# -gt 0 ] || set -- demo
    export MASTERLESS_PROG=./demo.sh
    # Python answers a Ctrl-C while it starts with a page of its own. -S starts it sooner: masterless.py
    # looks for packages itself. Where env can (GNU's), the signal is held back until its first line.
    if env --block-signal=INT true 2>/dev/null; then
        exec env --block-signal=INT "$python" -S "$here/masterless.py" "$@"
    fi
    exec "$python" -S "$here/masterless.py" "$@"
fi
