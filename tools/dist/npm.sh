#!/usr/bin/env bash
# Writes the tarballs of the npm packages to a folder: tools/dist/npm.sh OUT. Needs no Rust.
set -euo pipefail
mkdir -p "${1:?usage: tools/dist/npm.sh OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")/../.."

packages=()
for package in clients/{typescript,react,ui,app,ai,backend}; do
    packages+=(-w "$package")
    # The compiler leaves the output of deleted sources behind.
    rm -rf "$package/dist"
done
tools/npm.sh run build --silent --if-present "${packages[@]}"
tools/npm.sh pack --silent --pack-destination "$out" "${packages[@]}"
