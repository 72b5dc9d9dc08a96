#!/usr/bin/env bash
# Prints the folder that holds cargo-nextest. Where the machine has none that is new enough, builds one into the cache first.
set -euo pipefail
cd "$(dirname "$0")/.."
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
version=$(sed -n 's/^nextest-version = "\(.*\)"/\1/p' .config/nextest.toml)

if installed=$(command -v cargo-nextest); then
    have=$("$installed" nextest --version | awk 'NR == 1 { print $2 }')
    if printf '%s\n' "$version" "$have" | sort --version-sort --check=quiet; then
        dirname "$installed"
        exit
    fi
fi

dir=$cache/nextest-$version
if [ ! -x "$dir/bin/cargo-nextest" ]; then
    echo "Building cargo-nextest $version once, into $dir …" >&2
    # Without optimisation it builds in a third of the time, and it only starts tests.
    CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --locked --debug --root "$dir" "cargo-nextest@$version" >&2
fi
echo "$dir/bin"
