#!/usr/bin/env bash
# Installs those of the named packages that apt offers. tools/setup.sh runs this as root, and reports what is still missing.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive LC_ALL=C

# One unreachable source fails the update, although the others may have the packages.
apt-get update -qq || echo "Continuing with the lists that apt has." >&2
offered=()
for package in "$@"; do
    if [[ $(apt-cache policy "$package") =~ Candidate:\ [0-9] ]]; then
        offered+=("$package")
    fi
done
log=$(mktemp)
trap 'rm "$log"' EXIT
# The recommended packages of clang alone are 300 MB.
apt-get install --yes --no-install-recommends "${offered[@]}" >"$log" || {
    tail -n 20 "$log"
    exit 1
}
