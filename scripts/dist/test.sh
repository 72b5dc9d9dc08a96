#!/usr/bin/env bash
# Tests the output of all.sh with the files in deploy/test: scripts/dist/test.sh FOLDER [FILTER]
set -euo pipefail
fail() {
    echo "scripts/dist/test.sh: $*" >&2
    exit 2
}
[ -e "${1:-}/SHA256SUMS" ] || fail "expected the folder that \`make dist\` wrote, such as target/dist"
[ "$(id -u)" = 0 ] || fail "needs root, for namespaces and mounts"
DIST=$(realpath "$1")
export DIST
cd "$(dirname "$0")/../.."
scripts/setup.sh dist-test

# Debian 12 has neither Helm nor SeaweedFS, and only the retired Compose 1.
tools=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}/helm-4.2.0-compose-5.5.1-seaweedfs-4.18
PATH=$tools/bin:$PATH
if ! command -v helm >/dev/null || ! command -v weed >/dev/null || ! docker-compose config --help 2>/dev/null | grep -e --format >/dev/null; then
    command -v micromamba >/dev/null || fail "please install helm, SeaweedFS and docker-compose 2 or later, or micromamba to fetch them"
    micromamba create --quiet --yes --prefix "$tools" --channel conda-forge kubernetes-helm=4.2.0 docker-compose=5.5.1 seaweedfs=4.18
fi
exec scripts/npm.sh exec --no -- vitest run --root deploy/test "${@:2}"
