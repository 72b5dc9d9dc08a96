#!/usr/bin/env bash
# Makes the named targets in order, stops at the first step that fails, and prints how long each target took.
#
#     scripts/phases.sh programs rust+sdk+lint,python dependencies
#
# Within a step, `+` separates lanes that run side by side, and `,` the targets of one lane. Each of those targets prints its output
# when it ends; until then, the output is in target/phases.
set -euo pipefail
cd "$(dirname "$0")/.."
logs=target/phases
rm -rf "$logs"
mkdir -p "$logs"
touch "$logs/summary"
trap 'echo; cat "$logs/summary"; printf "%-14s %4d s\n" total "$SECONDS"' EXIT
# Targets of earlier steps, which make need not check again.
made=()

run_target() {
    local start=$SECONDS
    local result=ok
    make --no-print-directory "${made[@]}" "$1" || result=FAILED
    printf '%-14s %4d s  %s\n' "$1" $((SECONDS - start)) "$result" >>"$logs/summary"
    [ "$result" = ok ]
}

run_lane() {
    local status=0
    for target in ${1//,/ }; do
        echo "Running $target, with its output in $logs/$target.log …"
        run_target "$target" >"$logs/$target.log" 2>&1 || status=$?
        flock "$logs" cat "$logs/$target.log"
        [ "$status" = 0 ] || return "$status"
    done
}

# A pipeline, unlike background jobs, ends on Ctrl-C. Nothing flows through it.
run_lanes() {
    [ $# = 0 ] || run_lane "$1" </dev/null >&3 | run_lanes "${@:2}"
}

for step in "$@"; do
    if [[ $step == *[+,]* ]]; then
        IFS=+ read -ra lanes <<<"$step"
        run_lanes "${lanes[@]}" 3>&1
    else
        run_target "$step"
    fi
    for target in ${step//[+,]/ }; do
        made+=("--assume-old=$target")
    done
done
