#!/usr/bin/env bash
# `make check` and `make unit`: lints one crate, or runs its unit tests, and compiles only the crates below it.
#
#     tools/crate.sh check|unit CRATE [NAME…]
set -euo pipefail
shopt -s nullglob
cd "$(dirname "$0")/.."
action=$1
crate=$2
folder=crates/$crate
for parent in chaos-tests tools .; do
    [ -f "$folder/Cargo.toml" ] || folder=$parent/$crate
done
if [ ! -f "$folder/Cargo.toml" ]; then
    echo "CRATE: \"$crate\" is not a crate; name its folder, such as CRATE=owner or CRATE=chaos-tests" >&2
    exit 2
fi
package=$(sed -n '0,/^name = /s/^name = "\(.*\)"/\1/p' "$folder/Cargo.toml")

# The package `roomkeeper` has no library, so it only adds the workspace's features. With others, cargo would compile the dependencies again.
selection=(--locked --package roomkeeper --package "$package")
if [ -f "$folder/src/lib.rs" ]; then
    selection+=(--lib)
fi
if [ -f "$folder/src/main.rs" ]; then
    selection+=(--bin "$package")
fi

if [ "$action" = unit ]; then
    exec tools/cargo.sh nextest run "${selection[@]}" "${@:3}"
fi
for program in "$folder"/tests/*.rs "$folder"/tests/*/main.rs; do
    selection+=(--test "$(basename "${program%/main.rs}" .rs)")
done
for program in "$folder"/src/bin/*.rs; do
    selection+=(--bin "$(basename "$program" .rs)")
done
for program in "$folder"/examples/*.rs; do
    selection+=(--example "$(basename "$program" .rs)")
done
exec tools/cargo.sh clippy "${selection[@]}" --profile test -- -D warnings
