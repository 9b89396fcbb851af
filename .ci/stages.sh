# The stages of .ci/run and .ci/full.
. .ci/common.sh
. .ci/runner.sh

# The servers are installed while a fresh clone installs its packages and runs the quick tests.
# The real tests mostly wait, so the slow tests use the CPU meanwhile. The timed tests need an idle machine.
steps=(
    "tools"
    "servers environment javascript lock oldest"
    "slow real"
    "timed"
)

# tests/policy/outcomes.py restricts the reruns to set-up errors, and defines --allow-skips.
strict=(--reruns 1 -rfERs -W error --durations 15)

stage_tools() { .ci/install tools; }
stage_servers() { .ci/install servers; }
stage_javascript() { .ci/lint-js; }
stage_lock() { .ci/check-lock; }

# Collecting compiles the tests. Otherwise, all workers of the next stages would do that at the same time.
stage_environment() {
    install_environment || return
    .venv/bin/python -m pytest --collect-only >/dev/null || echo "The next stages report the collection errors."
}

# The temporary directory is behind a symbolic link, as it is on macOS.
stage_oldest() { quick_tests --linked-tmpdir 3.11.2; }

# The two workers together get about the CPU share of one real test. With less, their timers would expire.
stage_slow() {
    renice -n 3 -p "$BASHPID" >/dev/null
    run_tests "slow and not real and not sweep" -n 2 --hypothesis-profile quick
}

stage_real() {
    run_tests "real and not timed and not sweep" -n 4 --hypothesis-profile quick
}

stage_timed() {
    run_tests "timed and not sweep" -n 3 --hypothesis-profile quick
}

# Installs the packages into .venv. A missing .venv is created with Debian's Python, because pyenv's
# build is slower. conda-forge's build lacks os.pidfd_open, which the fork server needs.
install_environment() {
    PATH=/usr/bin:$PATH retry ./demo.sh test --install
}

# quick_tests [--linked-tmpdir] VERSION: runs the README's commands without servers. The tests that
# need a server may be skipped there, because the stage `real` runs them.
quick_tests() {
    .ci/test-python "$@" "${strict[@]}" --allow-skips=real "${pytest_arguments[@]}"
}

# run_tests MARKS [PYTEST ARGS...]: runs the tests with these marks, without repeating the static checks.
run_tests() {
    install_environment || return
    .venv/bin/python -m pytest --dist loadgroup -m "$@" "${strict[@]}" --allow-skips=listed "${pytest_arguments[@]}"
}
