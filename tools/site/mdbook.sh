#!/usr/bin/env bash
# Runs mdBook. The first run fetches it from conda-forge into the cache; without conda, it compiles it.
set -euo pipefail
# shellcheck source=tools/programs.sh
. "$(dirname "$0")/../programs.sh"
version=0.5.2
dir=$cache/mdbook-$version

lock mdbook
if [ ! -e "$dir/.complete" ]; then
    echo "Installing mdBook $version once, into $dir …" >&2
    rm -rf "$dir"
    if conda=$(find_conda); then
        "$conda" create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge "mdbook=$version" >&2
    else
        cargo install --quiet --locked --root "$dir" "mdbook@$version" >&2
    fi
    touch "$dir/.complete"
fi
exec "$dir/bin/mdbook" "$@" 9>&-
