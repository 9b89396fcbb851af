#!/bin/sh
# Runs masterless from a checkout, and installs its dependencies on first use.
#
#   ./demo.sh                 run the live demo (same as ./demo.sh demo)
#   ./demo.sh learn           take the tutorial
#   ./demo.sh ARGS...         run a masterless command, such as ./demo.sh status
#   ./demo.sh test [--slow] [PYTEST ARGS...]
#   ./demo.sh test --install  install the test dependencies without running anything
#
# The script works from any directory and through symbolic links. It requires Python 3.11 or newer,
# or uv. It installs everything in .venv, next to this file. Delete .venv to start from scratch.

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
owner_marker=$venv/masterless-made # The script empties only an environment that has this file.
install_marker=$venv/masterless-installing
setup_lock=$here/.venv-setup
python=$venv/bin/python
lock=$here/requirements.lock

fail() {
    printf 'demo.sh: %s\n' "$1" >&2
    exit "${2:-1}"
}

log() { printf '%s\n' "$1" >&2; }

new_enough() {
    "$1" -c 'import sys; sys.exit(sys.version_info < (3, 11))' >/dev/null 2>&1
}

find_python() {
    for name in python3.13 python3.12 python3.11 python3.14 python3.15 python3 python; do
        if command -v "$name" >/dev/null 2>&1 && new_enough "$name"; then
            command -v "$name"
            return
        fi
    done
}

quiet_venv='import signal, venv
signal.signal(signal.SIGINT, signal.SIG_DFL)
venv.main()'

# Empties the environment. The ownership marker is kept, so that the script still recognizes the
# environment after an interruption.
empty_venv() {
    if [ -d "$venv" ] && [ ! -e "$owner_marker" ] && ! rmdir "$venv" 2>/dev/null; then
        fail "$venv cannot be used, and was not created by this script. Move or delete it, and try again."
    fi
    mkdir -p "$venv" && : >"$owner_marker" || fail "cannot write to $here. Copy it to a writable directory, and try again."
    require_unused_venv
    rm -f "$venv"/masterless-*.lock # Remove the stamps first, because they become invalid.
    for entry in "$venv"/* "$venv"/.[!.]*; do
        [ "$entry" = "$owner_marker" ] || rm -rf "$entry"
    done
}

# Creates the environment from scratch. Prefers uv, which is faster and can download Python.
make_venv() {
    empty_venv
    base_python=$(find_python)
    if [ -n "$has_uv" ] && uv venv --quiet --allow-existing --python "${base_python:->=3.11}" "$venv" >&2; then
        return
    fi
    if [ -z "$base_python" ]; then
        version=$(python3 --version 2>/dev/null || echo "no Python")
        [ -z "$has_uv" ] || fail "this machine has $version, and uv could not set up Python 3.11 or newer (see above)."
        fail "Python 3.11 or newer is required, but this machine has $version. Install Python or uv, and try again."
    fi
    # With quiet_venv, Ctrl-C prints no traceback. The next run recreates a partial environment.
    venv_error="$base_python could not create $venv. Check that the directory is writable and the disk is not full."
    "$base_python" -c "$quiet_venv" "$venv" --without-pip >/dev/null || fail "$venv_error"
    if ! has_pip; then
        "$base_python" -c 'import ensurepip' >/dev/null 2>&1 ||
            fail "this Python cannot create virtual environments. On Debian or Ubuntu, install python3-venv and try again."
        "$base_python" -c "$quiet_venv" "$venv" >/dev/null || fail "$venv_error"
    fi
}

# Reads pip's output, whose last line must be "exit N", and shows the current package. On a
# terminal, the progress stays on one line. If N is not 0, prints the last lines of the output and
# fails with the cause. This is a shell loop because some versions of awk buffer their input.
progress() {
    from='  ' to='\n' number=0 kept=0 last= cause=
    total=$(grep -c == "$wanted" || true)
    if [ -t 2 ] && [ "${TERM:-dumb}" != dumb ]; then from='\r  ' to='\033[K'; fi
    while IFS= read -r line && [ "${line#exit [0-9]}" = "$line" ]; do
        last="$last$line$newline"
        kept=$((kept + 1))
        [ "$kept" -le 12 ] || last=${last#*"$newline"}
        case $line in
            "Ignoring "*) total=$((total - 1)) ;; # The package is for another system.
            "Collecting "* | "Requirement already satisfied: "*)
                cause= # pip has recovered from any earlier problem.
                package=${line#Collecting }
                package=${package#Requirement already satisfied: }
                package=${package%% *}
                grep -qF -- "$package" "$wanted" || continue # pip repeats a package that has extras.
                number=$((number + 1))
                printf "$from%s (%s of %s)$to" "$package" "$number" "$total" >&2
                ;;
            "Installing collected"*) printf "${from}unpacking$to" >&2 ;;
            *) note_cause "$line" ;;
        esac
    done
    [ "$to" = '\n' ] || printf '\r\033[K' >&2
    [ "$line" != "exit 0" ] || return 0
    printf '%s' "$last" >&2
    fail "$install_error ${cause:-pip ended with status ${line#exit }, and its last messages are above.}"
}

# note_cause LINE: sets $cause if a line of pip's output identifies one. pip has the same exit status
# for all failures, and its last line reports a missing package even if the network is down.
note_cause() {
    case $1 in
        *"[Errno 28]"* | *"quota exceeded"*)
            cause="The disk is full. Free some space in $here and ${TMPDIR:-/tmp}, and try again." ;;
        *"[Errno 13]"* | *"[Errno 30]"*)
            cause="A file is not writable. Check the permissions of the path that pip reported." ;;
        *CERTIFICATE_VERIFY_FAILED*)
            cause="The certificate of the package index is not trusted. Set PIP_CERT to the file of its CA." ;;
        *"Retrying ("* | *ReadTimeoutError* | *ConnectionError*)
            cause="The package index is unreachable. Check the network connection and any proxy, and try again." ;;
        *"different "[Pp]ython*)
            cause="A pinned package does not support $("$python" --version). Use a Python from 3.11.2 to 3.15." ;;
        *subprocess-exited-with-error*)
            cause=${cause:-"A package has no wheel for this system and $("$python" --version), and could not be built. Install C and C++ compilers and the Python headers, and try again."} ;;
        *"No matching distribution found for "*)
            cause=${cause:-"The package index does not offer ${1##* for } for this system and $("$python" --version)."} ;;
    esac
}

newline='
'

# install SECTIONS: installs the packages from the lock file. If uv fails, falls back to pip, which
# may be configured with other package indexes. The fallback may recreate the environment, because
# uv creates it without pip.
install() {
    if [ -n "$has_uv" ]; then
        select_requirements "$1"
        if uv pip install --python "$python" --compile-bytecode -r "$wanted" >&2; then
            return
        fi
        [ -n "$(find_python)" ] || fail "$install_error uv has printed the cause above."
        log "uv could not install the packages; trying pip ..."
        has_uv=
        if ! has_pip; then
            make_venv
            : >"$install_marker"
        fi
    fi
    select_requirements "$1"
    { run_pip install --disable-pip-version-check --progress-bar off -r "$wanted" 2>&1 &&
        echo "exit 0" || echo "exit $?"; } | progress || exit 1
}

install_error="installing the packages failed."

# select_requirements SECTIONS: writes the required part of the lock file to $wanted.
select_requirements() {
    wanted=$venv/wanted.txt
    case $1 in
        run) sed '/^# --- site ---$/,$d' "$lock" ;;
        site) sed '/^# --- test ---$/,$d' "$lock" ;;
        *) cat "$lock" ;;
    esac >"$wanted"
}

# set_up SECTIONS: prepares the environment, unless the stamp file shows that this lock file is
# already installed. A leftover installation marker means that an installation was interrupted, so
# the environment is recreated. If the program finds that a package is missing, it runs this
# script again with MASTERLESS_MISSING set.
set_up() {
    stamp=$venv/masterless-$1.lock
    missing=${MASTERLESS_MISSING:-}
    unset MASTERLESS_MISSING
    if is_ready; then
        return
    fi
    acquire_lock
    [ -z "$waited" ] || missing= # The other process has already repaired the environment.
    if is_ready; then
        release_lock
        return
    fi
    [ ! -L "$venv" ] ||
        fail "$venv is a symbolic link to an environment that lacks the required packages. Remove the link, and try again."
    has_uv=$(command -v uv || true)
    if [ -n "$missing" ]; then
        log "$missing is missing from .venv; recreating the environment ..."
        export MASTERLESS_REPAIRED=1
        make_venv
    elif { [ -e "$install_marker" ] && [ -e "$owner_marker" ]; } || ! new_enough "$python" || ! has_pip; then
        log "Setting up .venv (first time only; this usually takes less than a minute) ..."
        make_venv
    else
        log "Updating .venv ..."
        if ! cmp -s "$lock" "$venv/masterless-run.lock"; then
            only_adds_packages || require_unused_venv
            rm -f "$venv"/masterless-*.lock
        fi
    fi
    : >"$install_marker"
    "$python" -m compileall -q "$here/cluster" "$here/tui" "$here/talk" "$here/masterless" \
        >/dev/null 2>&1 &
    install "$1"
    wait
    cp "$lock" "$stamp"
    cp "$lock" "$venv/masterless-run.lock"
    if [ "$1" = test ]; then cp "$lock" "$venv/masterless-site.lock"; fi
    rm -f "$install_marker"
    release_lock
}

# Succeeds if the environment is up to date and its Python interpreter still exists.
is_ready() {
    [ -z "$missing" ] && [ -x "$python" ] && cmp -s "$lock" "$stamp"
}

# Waits until no other process is setting up the environment. The lock is a symbolic link that names
# its holder, because a link is created atomically.
acquire_lock() {
    waited=
    until ln -s "$$:${0##*/}" "$setup_lock" 2>/dev/null; do
        [ -w "$here" ] || fail "cannot write to $here. Copy it to a writable directory, and try again."
        holder=$(readlink "$setup_lock") || {
            [ ! -e "$setup_lock" ] || fail "$setup_lock is not a valid lock. Remove it, and try again."
            continue
        }
        if is_running "${holder%%:*}" "${holder#*:}"; then
            [ -n "$waited" ] || log "Another demo.sh (process ${holder%%:*}) is setting up .venv; waiting for it ..."
            waited=yes
            sleep 1
        elif mv "$setup_lock" "$setup_lock-$$" 2>/dev/null; then
            # The holder was killed. Put the lock back if another process has acquired it meanwhile.
            [ "$(readlink "$setup_lock-$$")" = "$holder" ] || mv "$setup_lock-$$" "$setup_lock"
            rm -f "$setup_lock-$$"
        fi
    done
    trap release_lock EXIT
    trap 'exit 130' INT TERM HUP # Without this trap, some shells don't release the lock.
}

# is_running PID NAME: also checks the name, because the PID may have been reused.
is_running() {
    if [ -r /proc/self/cmdline ]; then
        grep -qF -- "$2" "/proc/$1/cmdline" 2>/dev/null
    else
        ps -p "$1" -o args= | grep -qF -- "$2"
    fi
}

release_lock() {
    rm -f "$setup_lock"
    trap - EXIT INT TERM HUP
}

# Fails if a running process uses the environment's packages. Uses ps on systems without /proc.
require_unused_venv() {
    [ -d "$venv/lib" ] || return 0
    if [ -r /proc/self/maps ]; then
        user_pid=$(grep -lF "$venv/lib" /proc/[0-9]*/maps 2>/dev/null | sed -n '1s/[^0-9]//gp')
    else
        user_pid=$(ps -A -o pid= -o args= | a=$venv/bin/ b=$here/masterless/__main__.py awk \
            'index($0, ENVIRON["a"]) || index($0, ENVIRON["b"]) { print $1; exit }')
    fi
    [ -z "$user_pid" ] ||
        fail "cannot update .venv while process $user_pid is using it. Stop that process, and try again."
}

# Succeeds if the lock file only adds packages to the previous installation.
only_adds_packages() {
    [ -e "$venv/masterless-run.lock" ] && ! grep -v '^#' "$venv/masterless-run.lock" | grep -qvxF -f "$lock"
}

# If another Python has a recent pip, the script uses that one. Installing pip into the environment
# would add about a third to the installation time.
base_python=
pip_python=
pip_version_check='import pip, sys; sys.exit(tuple(map(int, pip.__version__.split(".")[:2])) < (22, 3))'
run_pip() {
    if [ -n "$pip_python" ]; then
        "$pip_python" -m pip --python "$python" "$@"
    else
        "$python" -m pip "$@"
    fi
}

has_pip() {
    [ -z "$has_uv" ] || return 0
    pip_python=
    "$python" -c 'import pip' >/dev/null 2>&1 && return
    pip_python=${base_python:-$(find_python)}
    [ -z "$pip_python" ] || "$pip_python" -c "$pip_version_check" >/dev/null 2>&1 || pip_python=
    [ -n "$pip_python" ]
}

# step NAME COMMAND...: prints the name of the step, runs the command, and records a failure.
failed_steps=
step() {
    step_name=$1
    shift
    printf '==> %s\n' "$step_name"
    "$@" || failed_steps="${failed_steps:+$failed_steps and }$step_name"
}

# Succeeds if one of pytest's arguments is a folder, a file or a test in a file.
has_path_argument() {
    for argument in "$@"; do
        [ ! -e "${argument%%::*}" ] || return 0
    done
    return 1
}

run_tests() {
    set_up test
    cd "$here"
    if [ "${1:-}" = --slow ]; then
        shift
        set -- -m "slow or not slow" "$@"
    fi
    bin=$venv/bin
    trap 'exit 130' INT # A tool that handles Ctrl-C would otherwise count as a failed step.
    if [ $# -gt 0 ]; then
        "$python" -m pytest -p tests.policy.arguments "$@" >/dev/null ||
            fail "pytest rejected the arguments; see ./demo.sh test --help."
    fi
    step "format (ruff)" "$bin/ruff" format --check --quiet .
    step "lint (ruff)" "$bin/ruff" check --quiet .
    step "types (pyrefly, strict)" "$bin/pyrefly" check --output-format min-text
    # The shebang line of lint-imports is an absolute path, which breaks if the checkout is moved.
    step "layers (import-linter)" "$python" "$bin/lint-imports" --no-cache
    # Many container images disable bytecode files. Every worker, and every program that a test
    # starts, would then compile the project again.
    unset PYTHONDONTWRITEBYTECODE
    compiled_marker=tests/__pycache__/all-compiled
    if [ ! -e "$compiled_marker" ] && ! has_path_argument "$@"; then
        # Without bytecode files, all workers would compile the same tests at the same time. Compile
        # each half once instead. The real run below reports any errors.
        printf '==> compiling the tests (first time only)\n'
        "$python" -m pytest --collect-only tests/tui >/dev/null 2>&1 &
        "$python" -m pytest --collect-only --ignore tests/tui >/dev/null 2>&1 || true
        wait
        [ ! -w tests/__pycache__ ] || : >"$compiled_marker"
    fi
    # Each worker collects all tests, so many workers would spend more time than they save.
    step "tests (pytest)" "$python" -m pytest -n logical --maxprocesses 6 --dist loadgroup "$@"
    [ -z "$failed_steps" ] || fail "$failed_steps failed; see above."
}

if [ "${1:-}" = test ]; then
    shift
    case "${1:-}" in
        -h | --help)
            echo "usage: ./demo.sh test [--slow] [PYTEST ARGS...]"
            echo "Check formatting, lint rules, types and import layers, then run the quick tests."
            echo "With --slow, also run the slow tests. Other arguments are passed to pytest."
            echo "With --install, only install the test dependencies."
            exit 0
            ;;
        --install)
            set_up test
            exit 0
            ;;
    esac
    run_tests "$@"
else
    case "${1:-} ${2:-}" in
        "site --help" | "site -h") set_up run ;;
        "site "*) set_up site ;;
        *) set_up run ;;
    esac
    [ $# -gt 0 ] || set -- demo
    export MASTERLESS_PROG=./demo.sh
    # Python prints a traceback if Ctrl-C arrives during startup. -S shortens the startup, and
    # the program locates the packages itself. GNU env can also block the signal until
    # the program starts running.
    if env --block-signal=INT true 2>/dev/null; then
        exec env --block-signal=INT "$python" -S "$here/masterless/__main__.py" "$@"
    fi
    exec "$python" -S "$here/masterless/__main__.py" "$@"
fi
