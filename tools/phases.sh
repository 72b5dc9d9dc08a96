#!/usr/bin/env bash
# Makes the named targets, and prints the time and the CPU time of each.
#
#     tools/phases.sh [--keep-going] [--only-failed] TIER prepare programs -- rust+sdk+lint,python dependencies
#
# The steps before `--` build what the others need, so their failure ends the run. So does any failure without --keep-going.
# Within a step, `+` separates lanes that run side by side, and `,` the targets of one lane. Each of those targets prints its output
# when it ends; until then, the output is in target/phases/TIER.
# A target prints `Held: …` to say what it has shown, or `Skipped: …` to say why it has shown nothing. The run ends with those lines.
# --only-failed builds, and then repeats the targets that have not passed in the tier's last run, with that run's SEED.
set -euo pipefail
cd "$(dirname "$0")/.."
keeps_going=false
repeats=false
while :; do
    case $1 in
    --keep-going) keeps_going=true ;;
    --only-failed) repeats=true ;;
    *) break ;;
    esac
    shift
done
tier=$1
shift
logs=target/phases/$tier
read -ra targets <<<"${*//[+,]/ }"
if ! $repeats; then
    rm -rf "$logs"
    mkdir -p "$logs"
    echo "$SEED" >"$logs/seed"
elif [ ! -e "$logs/seed" ]; then
    echo "There is no run to repeat: run \`make $tier\` first." >&2
    exit 2
fi
SEED=$(<"$logs/seed")
export SEED
: >"$logs/summary"
is_building=true
# Targets that make need not check again.
made=()
# Each target gets its own make, which cannot share the jobs of `make -j`.
MAKEFLAGS=$(sed -E 's/ (-j[0-9]*|--jobserver-[^ ]*)//g' <<<"${MAKEFLAGS:-}")

report() {
    local status=$?
    echo
    for target in "${targets[@]}"; do
        if grep --quiet --no-messages '^Skipped: ' "$logs/$target.log"; then
            sed --in-place "s/^$target ok /$target SKIPPED /" "$logs/summary"
        fi
    done
    awk -v total="$SECONDS" '
        BEGIN { printf "%-16s %7s %9s\n", "phase", "time", "CPU time" }
        { cpu += $4 + $5; printf "%-16s %5d s %7d s  %s\n", $1, $3, $4 + $5, $2 }
        END { printf "%-16s %5d s %7d s\n", "total", total, cpu }
    ' "$logs/summary"
    echo
    for target in "${targets[@]}"; do
        [ ! -e "$logs/$target.passed" ] || sed -n 's/^Held: /  held     /p; s/^Skipped: /  SKIPPED  /p' "$logs/$target.log"
    done
    local verdict=FAILED
    [ "$status" != 130 ] || verdict=Interrupted
    [ "$status" = 0 ] || echo "$verdict. The logs are in $logs. \`make $tier ONLY=failed\` repeats the phases that have not passed, with SEED=$SEED."
}
trap report EXIT
trap 'exit 130' INT

has_passed() {
    ! $is_building && [ -e "$logs/$1.passed" ]
}

may_continue() {
    $keeps_going && ! $is_building
}

# The CPU time lacks processes for which no parent waits, such as those of a killed browser.
run_target() {
    local result=ok
    local TIMEFORMAT='%0R %0U %0S'
    { time make --no-print-directory "${made[@]}" "$1" 2>&1; } 2>"$logs/$1.time" || result=FAILED
    echo "$1 $result $(tail -n 1 "$logs/$1.time")" >>"$logs/summary"
    [ "$result" = ok ] && touch "$logs/$1.passed"
}

run_lane() {
    local status=0
    for target in ${1//,/ }; do
        has_passed "$target" && continue
        echo "Running $target, with its output in $logs/$target.log …"
        run_target "$target" >"$logs/$target.log" || status=$?
        flock "$logs" cat "$logs/$target.log"
        [ "$status" = 0 ] || may_continue || break
    done
    return "$status"
}

# A pipeline, unlike background jobs, ends on Ctrl-C. Nothing flows through it.
run_lanes() {
    [ $# = 0 ] || run_lane "$1" </dev/null >&3 | run_lanes "${@:2}"
}

run_step() {
    if [[ $1 == *[+,]* ]]; then
        IFS=+ read -ra lanes <<<"$1"
        run_lanes "${lanes[@]}" 3>&1
    else
        has_passed "$1" || run_target "$1" | tee "$logs/$1.log"
    fi
}

result=0
for step in "$@"; do
    if [ "$step" = -- ]; then
        is_building=false
        continue
    fi
    run_step "$step" || result=1
    [ "$result" = 0 ] || may_continue || break
    for target in ${step//[+,]/ }; do
        made+=("--assume-old=$target")
    done
done
[ "$result" = 0 ]
