# Runs named stages, and reports the result and time of each. A failed stage doesn't stop the others.
#
# A script defines a function stage_NAME for each stage, lists its `steps`, and calls `run_stages "$@"`.
# A step is a list of stages that run at the same time. The output of such a stage is printed when it ends.

pytest_arguments=()

# run_stages [STAGE...] [-- PYTEST ARGS...]: runs the named stages one at a time, or else all steps.
run_stages() {
    local chosen=() step
    case ${1:-} in
        --list) list_stages; return ;;
        -h | --help) print_usage; return ;;
    esac
    while [ $# != 0 ] && [ "$1" != -- ]; do
        if ! declare -F "stage_$1" >/dev/null; then
            echo "$0: there is no stage named $1" >&2
            print_usage >&2
            exit 2
        fi
        chosen+=("$1")
        shift
    done
    pytest_arguments=("${@:2}")
    [ ${#chosen[@]} = 0 ] || steps=("${chosen[@]}")

    results=$(mktemp -d) || exit
    chmod 755 "$results" # A stage can work in it as another user.
    trap 'rm -rf "$results"' EXIT
    trap stop_stages INT TERM HUP
    set -m # Each stage gets its own process group, in which SIGINT is not ignored.
    for step in "${steps[@]}"; do
        run_step $step
    done
    print_summary
}

print_usage() {
    echo "usage: $0 [STAGE...] [-- PYTEST ARGS...]"
    list_stages
}

# Prints the rows of .ci/stages.txt that describe the stages of this script.
list_stages() {
    local stage
    for stage in Stage ${steps[*]}; do
        grep "^$stage " .ci/stages.txt
    done
}

# run_step STAGE...: runs stages at the same time, and waits for all of them.
run_step() {
    local stage
    echo "==> starting at $(format_time "$SECONDS"): $*"
    if [ $# = 1 ]; then
        run_stage "$1" &
    else
        echo "    Until a stage ends, its output is in $results/STAGE.log."
        for stage in "$@"; do
            run_stage_with_log "$stage" &
        done
    fi
    wait
}

# run_stage STAGE: runs a stage, and stores its row of the summary.
run_stage() {
    local began=$SECONDS result=ok
    ("stage_$1") </dev/null || result=FAILED
    printf '%-12s %-7s %s\n' "$1" "$result" "$(format_time $((SECONDS - began)))" >"$results/$1.row"
}

run_stage_with_log() {
    local log=$results/$1.log
    { echo && echo "==> output of the stage $1"; } >"$log"
    run_stage "$1" >>"$log" 2>&1
    echo "==> $(cat "$results/$1.row")" >>"$log"
    flock "$results" cat "$log" # The lock keeps the outputs of two stages apart.
}

stop_stages() {
    local group
    for group in $(jobs -p); do
        kill -INT -- "-$group" 2>/dev/null
    done
    wait
    exit 130
}

# Prints one row for each stage, and fails unless every stage has succeeded.
print_summary() {
    local stage row status=0
    echo && echo "==> stages"
    for stage in ${steps[*]}; do
        row=$(cat "$results/$stage.row" 2>/dev/null) || row="$stage was killed"
        echo "$row"
        [[ $row == *" ok "* ]] || status=1
    done
    echo "total time: $(format_time "$SECONDS")"
    return "$status"
}

format_time() {
    printf '%d min %02d s' $(($1 / 60)) $(($1 % 60))
}
