#!/usr/bin/env bash
# Installs what the build needs beyond a Rust toolchain: a C and C++ compiler, clang for RocksDB and its bindings,
# and the mold linker, Python for the tests of the documents, and `ss` for the load of real users;
# for root also what chaos-tests cuts networks and disks with.
# `setup.sh web` installs only Node.js, for the packages in clients/, which need no Rust. `setup.sh browser` installs all of these and
# Chromium for their tests, and `setup.sh sdk` Firefox, Qt and cmake too, for the slow ones. `setup.sh dist` adds what builds the packages,
# and `setup.sh dist-test` what tests them. `setup.sh rocksdb-package` installs only the libraries that the prebuilt RocksDB needs.
# Does nothing where they are there.
set -euo pipefail

if [ "$(uname)" != Linux ] && [ "${1:-}" != web ]; then
    echo "The Makefile and its scripts need Linux. On macOS, install Rust and Xcode's command line tools, and start a cluster with:" >&2
    echo "  CXXFLAGS=-DHAVE_FULLFSYNC cargo run --locked --bin roomkeeper -- dev --apps examples/apps" >&2
    exit 1
fi

# Debian's packages that are missing.
missing() {
    local need=()
    if [ "${1:-}" = rocksdb-package ]; then
        [ -f "$(g++ -print-file-name=libsnappy.a)" ] || need+=(libsnappy-dev)
        [ -f "$(g++ -print-file-name=libzstd.a)" ] || need+=(libzstd-dev)
        [ -f "$(g++ -print-file-name=libz.a)" ] || need+=(zlib1g-dev)
        echo "${need[@]}"
        return
    fi
    if [ -n "${1:-}" ]; then
        # For tools/npm.sh, which brings a newer Node where this one is too old. Rust is built without.
        command -v npm >/dev/null || need+=(nodejs npm)
    fi
    if [ "${1:-}" = web ]; then
        echo "${need[@]}"
        return
    fi
    command -v g++ >/dev/null || need+=(g++)
    command -v mold >/dev/null || need+=(mold)
    command -v curl >/dev/null || need+=(curl)
    # The documents' tests speak Python: the module that makes environments comes apart from it.
    python3 -c 'import ensurepip, venv' 2>/dev/null || need+=(python3-venv)
    { command -v clang++ && compgen -G '/usr/lib/llvm-*/lib/libclang[-.][^c]*'; } >/dev/null || need+=(clang)
    command -v ss >/dev/null || need+=(iproute2)
    if [ "$(id -u)" = 0 ]; then
        # Without root these faults are skipped, and said to be.
        command -v nft >/dev/null || need+=(nftables)
        command -v mkfs.ext4 >/dev/null || need+=(e2fsprogs)
        command -v strace >/dev/null || need+=(strace)
    fi
    if [ "${1:-}" = dist ] || [ "${1:-}" = dist-test ]; then
        command -v dpkg-shlibdeps >/dev/null || need+=(dpkg-dev)
        command -v mmdebstrap >/dev/null || need+=(mmdebstrap)
        command -v buildah >/dev/null || need+=(buildah)
    fi
    if [ "${1:-}" = dist-test ]; then
        command -v lintian >/dev/null || need+=(lintian)
        command -v systemd-nspawn >/dev/null || need+=(systemd-container)
        command -v umoci >/dev/null || need+=(umoci)
    fi
    if [ "${1:-}" = browser ] || [ "${1:-}" = sdk ] || [ "${1:-}" = dist-test ]; then
        command -v chromium >/dev/null || need+=(chromium)
    fi
    if [ "${1:-}" = sdk ]; then
        command -v firefox-esr >/dev/null || need+=(firefox-esr)
        command -v cmake >/dev/null || need+=(cmake)
        compgen -G '/usr/lib/*/cmake/Qt6WebSockets' >/dev/null || need+=(qt6-websockets-dev)
    fi
    echo "${need[@]}"
}

need=$(missing "$@")
if [ -n "$need" ]; then
    # Another one may be installing them.
    exec 9>"${TMPDIR:-/tmp}/roomkeeper-setup-$(id -u).lock"
    flock 9
    need=$(missing "$@")
fi
if [ -n "$need" ]; then
    command -v apt-get >/dev/null || { echo "Please install: $need" >&2; exit 1; }
    sudo=$([ "$(id -u)" = 0 ] || echo sudo)
    echo "Installing $need …" >&2
    $sudo apt-get update -qq >&2
    # What clang recommends is 300 MB that the build does not need.
    recommended=$([ $# = 0 ] && echo --no-install-recommends || true)
    DEBIAN_FRONTEND=noninteractive $sudo apt-get install -y -qq $recommended $need >&2 9>&-
fi

[ "${1:-}" != web ] || exit 0
wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$(dirname "$0")/../Cargo.toml")
command -v cargo >/dev/null || { echo "Please install Rust $wanted or newer: https://rustup.rs" >&2; exit 1; }
have=$(rustc --version | cut -d' ' -f2)
[ "$(printf '%s\n' "$wanted" "$have" | sort -V | head -1)" = "$wanted" ] ||
    { echo "Rust $have is too old, please install $wanted or newer: rustup update" >&2; exit 1; }
