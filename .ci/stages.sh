# The stages of .ci/run. .ci/full and .ci/changed build on them.
. .ci/common.sh
. .ci/runner.sh

# Only stages that mostly wait for downloads share a step, so no test runs on an overloaded machine.
steps=(
    "tools"
    "servers environment clone javascript lock"
    "oldest"
    "slow"
    "search"
    "smoke"
)

stage_tools() { install_programs tools; }
stage_servers() { install_programs smoke; }
stage_javascript() { .ci/lint-js; }
stage_lock() { .ci/check-lock; }

# Collecting compiles the tests. Otherwise, all workers of the next stages would do that at the same time.
stage_environment() {
    install_environment || return
    .venv/bin/python -m pytest --collect-only >/dev/null || echo "The next stages report the collection errors."
}

# The temporary directory is behind a symbolic link, as it is on macOS.
oldest_python=(--linked-tmpdir 3.11.2)
stage_clone() { .ci/test-python --install-in "$results/clone" "${oldest_python[@]}"; }
stage_oldest() { quick_tests --installed-in "$results/clone" "${oldest_python[@]}"; }

stage_slow() { run_tests "slow and not long and not real and not sweep"; }
stage_search() { search_faults 1 500 300 80 60; }
stage_smoke() { run_tests "smoke and not sweep"; }

# tests/policy/outcomes.py restricts the reruns to set-up errors, and defines --allow-skips.
strict=(--reruns 1 -rfERs -W error --durations 15)

install_programs() { .ci/install "$1"; }

# Installs the packages into .venv. A missing .venv is created with Debian's Python, because pyenv's
# build is slower. conda-forge's build lacks os.pidfd_open, which the fork server needs.
install_environment() {
    PATH=/usr/bin:$PATH retry ./demo.sh test --install
}

# quick_tests [OPTION...] VERSION: runs the README's commands without servers. The tests that
# need a server may be skipped there, because the stages `smoke` and `real` run them.
quick_tests() {
    .ci/test-python "$@" "${strict[@]}" --allow-skips=real "${pytest_arguments[@]}"
}

# search_faults FIRST MAJORITY MASTERLESS FAILOVER ROOMS: searches these numbers of seeds, in two
# processes.
search_faults() {
    install_environment || return
    local status=0 background search=(.venv/bin/python -m tests.system.search --first "$1")
    { "${search[@]}" majority --seeds "$2" && "${search[@]}" failover --seeds "$4"; } &
    background=$!
    "${search[@]}" masterless --seeds "$3" || status=1
    "${search[@]}" rooms --seeds "$5" || status=1
    wait "$background" || status=1
    return "$status"
}

# run_tests MARKS [PYTEST ARGS...]: runs the tests with these marks, with one worker per core.
run_tests() {
    install_environment || return
    .venv/bin/python -m pytest -n "$(nproc)" --dist loadgroup --hypothesis-profile quick -m "$@" \
        "${strict[@]}" --allow-skips=listed "${pytest_arguments[@]}"
}
