# The stages that .ci/full adds to those of .ci/run. Each stage installs the programs that it needs.
. .ci/stages.sh

steps+=(
    "newest"
    "shuffled"
    "long"
    "real"
    "timed"
    "properties"
    "sweep"
    "search_sweep"
    "mix_sweep"
    "real_sweep"
)

# The tests of the stages `oldest` and `slow`.
quick_and_slow="not slow or not long and not real and not sweep"

stage_newest() { quick_tests 3.15 -m "$quick_and_slow" --hypothesis-profile quick; }
stage_long() { run_tests "slow and long and not real and not sweep"; }
stage_timed() { run_tests_with sweep "timed"; }
stage_properties() { run_tests "hypothesis and not real" --hypothesis-profile thorough; }
stage_sweep() { run_tests "sweep and not real" --hypothesis-profile thorough; }
stage_search_sweep() { search_faults 10000 5000 3000 2000 2000; }

# Each commit has its own order of files. To repeat an order, add `-- --shuffle-files SEED`.
stage_shuffled() {
    local seed
    seed=$(git rev-parse --short=8 HEAD)
    echo "==> the default seed is $seed" >&2
    run_tests_with servers "$quick_and_slow" --shuffle-files "$seed"
}

# Real tests wait for most of their time, so the next stages start several workers per core.
stage_real() {
    run_tests_with servers "real and not smoke and not timed and not sweep" -n $((2 * $(nproc)))
}

stage_mix_sweep() {
    run_tests_with smoke "sweep and mix and not timed" -n $((3 * $(nproc)))
}

stage_real_sweep() {
    for version in $other_pythons; do
        PATH=$PATH:$programs/python$version/bin
    done
    run_tests_with sweep "sweep and real and not mix and not timed" -n $((2 * $(nproc))) \
        --hypothesis-profile thorough
}

# run_tests_with PROGRAMS MARKS [PYTEST ARGS...]: runs the tests even if an installation has failed.
run_tests_with() {
    local status=0
    install_programs "$1" || status=1
    run_tests "${@:2}" || status=1
    return "$status"
}
