#!/usr/bin/env bash
# Tests the output of all.sh with the files in deploy/test: tools/dist/test.sh FOLDER [FILTER]
# Without a filter, it skips each file that has passed with the same packages and inputs. With --prepare, it only installs its tools.
set -euo pipefail
refuse() {
    echo "tools/dist/test.sh: $*" >&2
    exit 2
}
[ "${1:-}" = --prepare ] || [ -e "${1:-}/SHA256SUMS" ] || refuse "expected the folder that \`make dist\` wrote, such as target/dist"
[ "$(id -u)" = 0 ] || refuse "needs root, for namespaces and mounts"
DIST=$(realpath -- "$1")
export DIST
cd "$(dirname "$0")/../.."
tools/setup.sh dist-test
source tools/programs.sh

# named_after PREFIX WORD…: a folder in the cache, which changes with the words.
named_after() {
    echo "$cache/$1-$(sha256sum <<<"${*:2}" | cut -c 1-12)"
}

# Debian lacks these, or has versions that are too old.
programs=(
    kubernetes-{server,node,client}"=1.34.3" kubernetes-helm=4.2.0 coredns=1.8.4 traefik=3.7.1 docker-compose=5.5.1 seaweedfs=4.18
)
DIST_PROGRAMS=$(named_after dist-programs "${programs[@]}")
if [ ! -e "$DIST_PROGRAMS/complete" ]; then
    conda=$(find_conda) || refuse "please install micromamba, mamba or conda, to fetch Kubernetes, Helm and other programs"
    rm -rf "$DIST_PROGRAMS"
    "$conda" create --quiet --yes --prefix "$DIST_PROGRAMS" --override-channels --channel conda-forge "${programs[@]}"
    touch "$DIST_PROGRAMS/complete"
fi
PATH=$DIST_PROGRAMS/bin:$PATH

# The engines get a Debian system of their own, so that this machine gains no service. deploy/test/box/confine.sh runs it.
engines=(
    docker.io docker-cli docker-buildx containerd runc containernetworking-plugins etcd-server prometheus
    iptables iproute2 mount procps busybox-static openssl ca-certificates curl
)
DIST_BOX=$(named_after dist-box "${engines[@]}")
if [ ! -d "$DIST_BOX" ]; then
    rm -rf --one-file-system "$DIST_BOX.part"
    mmdebstrap --quiet --variant=apt --include="${engines[*]}" trixie "$DIST_BOX.part"
    mv "$DIST_BOX.part" "$DIST_BOX"
fi
export DIST_PROGRAMS DIST_BOX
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
