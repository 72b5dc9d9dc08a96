#!/usr/bin/env bash
# Writes the wheel of clients/python to a folder: tools/dist/wheel.sh OUT. Needs no Rust.
set -euo pipefail
mkdir -p "${1:?usage: tools/dist/wheel.sh OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")/../.."

tools=$(tools/python.sh)
"$tools/bin/pip" wheel --quiet --disable-pip-version-check --no-deps --no-build-isolation --wheel-dir "$out" ./clients/python
