#!/usr/bin/env bash
# Tests the output of all.sh with the files in deploy/test: tools/dist/test.sh FOLDER [FILTER]
# Without a filter, it skips each file that has passed with the same packages and inputs. With --prepare, it only installs its tools.
set -euo pipefail
fail() {
    echo "tools/dist/test.sh: $*" >&2
    exit 2
}
[ "${1:-}" = --prepare ] || [ -e "${1:-}/SHA256SUMS" ] || fail "expected the folder that \`make dist\` wrote, such as target/dist"
[ "$(id -u)" = 0 ] || fail "needs root, for namespaces and mounts"
DIST=$(realpath -- "$1")
export DIST
cd "$(dirname "$0")/../.."
tools/setup.sh dist-test

# Debian 12 has neither Helm nor SeaweedFS, and only the retired Compose 1.
tools=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}/helm-4.2.0-compose-5.5.1-seaweedfs-4.18
PATH=$tools/bin:$PATH
if ! command -v helm >/dev/null || ! command -v weed >/dev/null || ! docker-compose config --help 2>/dev/null | grep -e --format >/dev/null; then
    conda=$(command -v micromamba || command -v mamba || command -v conda) ||
        fail "please install helm, SeaweedFS and docker-compose 2 or later, or micromamba, mamba or conda to fetch them"
    rm -rf "$tools"
    "$conda" create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge \
        kubernetes-helm=4.2.0 docker-compose=5.5.1 seaweedfs=4.18
fi
[ "$1" != --prepare ] || exit 0

run_tests() {
    tools/npm.sh exec --no -- vitest run --root deploy/test "$@"
}
if [ $# -gt 1 ]; then
    run_tests "${@:2}"
    exit
fi

steps=$PWD/target/dist-steps
source tools/steps.sh
# The tests follow the commands of documents, and borrow from other tests and the examples.
shared=(deploy ':!deploy/test/*.test.ts' docs/{install,backup,tutorial}.md examples clients tools/launcher.ts LICENSE package-lock.json)
for file in deploy/test/*.test.ts; do
    step "test-$(basename "$file" .test.ts)" "$DIST" "$PWD/$file" "${shared[@]}" -- run_tests "$PWD/$file"
done
