#!/usr/bin/env bash
# Writes the tarballs of the npm packages to a folder: tools/dist/npm.sh OUT. Needs no Rust.
set -euo pipefail
mkdir -p "${1:?usage: tools/dist/npm.sh OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")/../.."

packages=(-w clients/typescript -w clients/react -w clients/ui -w clients/app -w clients/ai -w clients/backend)
# The compiler leaves the output of deleted sources behind.
rm -rf clients/*/dist
tools/npm.sh run build --silent --if-present "${packages[@]}"
tools/npm.sh pack --silent --pack-destination "$out" "${packages[@]}"
