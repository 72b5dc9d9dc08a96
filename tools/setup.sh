#!/usr/bin/env bash
# Checks the tools of a task, and installs the missing ones with one call of sudo. Does nothing where they are there.
#
#     tools/setup.sh [TASK]
#
#     demo, test   compilers and Node.js; the demo also starts without Node.js, and `test` adds a browser if one can be had
#     web          only Node.js, for the packages in clients/
#     (none)       compilers, and what the other Rust tests run; for root also what chaos-tests cuts networks and disks with
#     browser      those, Node.js and a browser
#     sdk          those, Firefox, WebKit, Qt and cmake, for the slow tests of the SDKs
#     dist         what builds the packages; dist-test adds what tests them
#
# A command that has checked all its tools sets TOOLS_CHECKED, so that none of its steps asks for a password.
set -euo pipefail
[ -z "${TOOLS_CHECKED:-}" ] || exit 0
cd "$(dirname "$0")/.."
task=${1:-rust}
# shellcheck source=tools/programs.sh
. tools/programs.sh

case $task in
demo) groups=(compilers optional_node) ;;
test) groups=(compilers node optional_browser) ;;
web) groups=(node) ;;
rust) groups=(compilers harness) ;;
browser) groups=(compilers harness node browser) ;;
sdk) groups=(compilers harness node browser slow_sdk) ;;
dist) groups=(compilers harness node packaging) ;;
dist-test) groups=(compilers harness node browser packaging package_tests) ;;
*) fail "setup.sh: \"$task\" is not a task; the script's header lists them" ;;
esac

check_rust() {
    [ "$(uname)" = Linux ] || fail "The Makefile and its scripts need Linux. On macOS, install Rust and Xcode's command line tools, and start a cluster with:
  CXXFLAGS=-DHAVE_FULLFSYNC cargo run --locked -- dev --apps examples/apps"
    local wanted have
    wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    has cargo || fail "Please install Rust $wanted or newer: https://rustup.rs"
    have=$(rustc --version | cut -d' ' -f2)
    is_at_least "$wanted" "$have" || fail "Rust $have is too old, please install $wanted or newer: rustup update"
}

# Each group adds its missing packages, by Debian's names, to `required` or `optional`.
need_compilers() {
    has g++ || required+=(g++)
    { has clang++ && has_libclang; } || required+=(clang)
    has mold || optional+=(mold)
    # For the prebuilt RocksDB.
    if find_conda >/dev/null; then
        has_archive snappy || optional+=(libsnappy-dev)
        has_archive zstd || optional+=(libzstd-dev)
        has_archive z || optional+=(zlib1g-dev)
    fi
}

need_node() {
    has_node || find_npm >/dev/null || required+=(npm)
    # The Node.js that is fetched links to it. g++ brings it too.
    has_node || has_libatomic || required+=(libatomic1)
}

need_optional_node() {
    has_node || find_npm >/dev/null || optional+=(npm)
}

need_optional_browser() {
    if [ -n "${CI:-}" ]; then
        need_browser
    else
        find_browser >/dev/null || optional+=(chromium)
    fi
}

need_browser() {
    find_browser >/dev/null || required+=(chromium)
}

need_harness() {
    has curl || required+=(curl)
    find_python >/dev/null || required+=(python3-venv)
    has ss || required+=(iproute2)
    # Without root these faults are skipped, and said to be.
    [ "$(id -u)" = 0 ] || return 0
    has nft || required+=(nftables)
    has mkfs.ext4 || required+=(e2fsprogs)
    has strace || required+=(strace)
}

need_slow_sdk() {
    has "${FIREFOX:-firefox-esr}" || required+=(firefox-esr)
    has WebKitWebDriver || required+=(webkit2gtk-driver)
    has Xvfb || required+=(xvfb)
    has cmake || required+=(cmake)
    compgen -G '/usr/lib/*/cmake/Qt6WebSockets' >/dev/null || required+=(qt6-websockets-dev)
}

need_packaging() {
    has dpkg-shlibdeps || required+=(dpkg-dev)
    has mmdebstrap || required+=(mmdebstrap)
    has buildah || required+=(buildah)
}

need_package_tests() {
    has lintian || required+=(lintian)
    has systemd-nspawn || required+=(systemd-container)
    has slirp4netns || required+=(slirp4netns)
}

# Whether apt may have the package: its lists name a version, or it has no lists yet. Ubuntu has no `chromium`, for example.
may_be_offered() {
    has apt-get || return 1
    compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null || return 0
    [[ $(LC_ALL=C apt-cache policy "$1") =~ Candidate:\ [0-9] ]]
}

find_missing() {
    required=()
    optional=()
    for group in "${groups[@]}"; do
        "need_$group"
    done
}

# Only the README's commands ask for a password when nothing but optional packages is missing.
choose_packages() {
    find_missing
    packages=("${required[@]}")
    [[ ${#required[@]} != 0 || $task == demo || $task == test ]] || return 0
    for package in "${optional[@]}"; do
        if may_be_offered "$package"; then
            packages+=("$package")
        fi
    done
}

install_packages() {
    local as_root=()
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    has apt-get && has "${as_root[0]:-env}" || return 1
    echo "Installing with ${as_root[*]:+sudo }apt-get, which may take a few minutes: $*" >&2
    "${as_root[@]}" bash tools/apt-install.sh "$@" >&2 9>&-
}

[ "$task" = web ] || check_rust
[ -z "${CHROMIUM:-}" ] || find_browser >/dev/null || fail "CHROMIUM: \"$CHROMIUM\" is not a browser that starts"
choose_packages
if ((${#packages[@]})); then
    # Another process may be installing them.
    lock setup
    choose_packages
fi
if ((${#packages[@]})); then
    install_packages "${packages[@]}" || echo "Could not install: ${packages[*]}" >&2
    find_missing
    ((${#required[@]} == 0)) || fail "$(describe_missing "${required[@]}")"
fi

[[ " ${groups[*]} " != *" node "* ]] || has_node || provide_node
[[ " ${groups[*]} " != *" harness "* ]] || provide_python
