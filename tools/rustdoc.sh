#!/usr/bin/env bash
# rustdoc for `cargo test --doc`, which skips a crate without examples. Selecting crates with --package instead would change the
# features of their dependencies, and compile those again.
set -euo pipefail

# Prints the doc comments that may begin an example: a fence that is not `text`, an indented block, or an included file.
examples() {
    find "$CARGO_MANIFEST_DIR/src" -name '*.rs' -exec awk '
        /^ *\/\/[\/!] *(```|~~~)/ { if (!is_fenced && !/text$/) print; is_fenced = !is_fenced }
        !is_fenced && follows_blank && /^ *\/\/[\/!]     / { print }
        /\[doc *=/ && /include_str/ { print }
        { follows_blank = /^ *\/\/[\/!]$/ }
    ' {} +
}

if [[ " $* " == *" --test "* ]]; then
    found=$(examples)
    [ -n "$found" ] || exit 0
fi
exec rustdoc "$@"
