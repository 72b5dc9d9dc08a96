#!/usr/bin/env bash
# Makes the named targets one after the other, stops at the first that fails, and prints how long each took.
set -euo pipefail
cd "$(dirname "$0")/.."
summary=()
trap 'printf "\n"; printf "%s\n" "${summary[@]}"; printf "%-14s %4d s\n" total "$SECONDS"' EXIT

for phase in "$@"; do
    start=$SECONDS
    status=0
    make --no-print-directory "$phase" || status=$?
    result=ok
    [ "$status" = 0 ] || result=FAILED
    summary+=("$(printf '%-14s %4d s  %s' "$phase" $((SECONDS - start)) "$result")")
    [ "$status" = 0 ] || exit "$status"
done
