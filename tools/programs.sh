# shellcheck shell=bash
# Finds the programs that the build and the tests run. Other scripts source this file.
#
# Where the first Node.js or Python in PATH is too old, tools/setup.sh links a newer one into the cache's `bin`, which comes first.
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
[[ $PATH == "$cache/bin:"* ]] || export PATH=$cache/bin:$PATH

fail() {
    echo "$1" >&2
    exit 1
}

has() {
    command -v "$1" >/dev/null
}

# is_at_least WANTED VERSION
is_at_least() {
    printf '%s\n' "$1" "$2" | sort --version-sort --check=quiet
}

# Takes the named lock as descriptor 9.
lock() {
    mkdir -p "$cache"
    exec 9>"$cache/.$1.lock"
    flock 9
}

describe_missing() {
    echo "Please install these packages, or your system's equivalents, and try again:"
    echo "    sudo apt-get install $*"
    [[ $* != *chromium* ]] || echo "Any Chrome will do instead of chromium; CHROMIUM names one that is not in PATH."
    [[ $* != *python3-venv* ]] || echo "Python must be 3.11 or newer. If python3 is older, install python3.11-venv."
}

has_libclang() {
    [ -n "${LIBCLANG_PATH:-}" ] || compgen -G '/usr/lib/llvm-*/lib/libclang[-.][^c]*' >/dev/null || compgen -G '/usr/lib*/libclang.so*' >/dev/null
}

has_libatomic() {
    compgen -G '/usr/lib/*/libatomic.so.1' >/dev/null || compgen -G '/usr/lib*/libatomic.so.1' >/dev/null
}

has_archive() {
    has g++ && [ -f "$(g++ -print-file-name="lib$1.a")" ]
}

# gcc knows mold from version 12 on.
links_with_mold() {
    cc -fuse-ld=mold -Wl,--version >/dev/null 2>&1
}

find_conda() {
    command -v micromamba || command -v mamba || command -v conda
}

# Prints the path of CHROMIUM, or of the first Chrome that starts. On Ubuntu, `chromium-browser` may only advise installing a snap.
find_browser() {
    local names=(chromium google-chrome google-chrome-stable chrome /opt/google/chrome/chrome chromium-browser /snap/bin/chromium)
    local name
    [ -z "${CHROMIUM:-}" ] || names=("$CHROMIUM")
    for name in "${names[@]}"; do
        if has "$name" && "$name" --version >/dev/null 2>&1; then
            command -v "$name"
            return
        fi
    done
    return 1
}

# Prints the path of the first Python in PATH that is new enough, and can make environments.
find_python() {
    local python
    while read -r python; do
        "$python" -c 'import ensurepip, sys, venv; sys.exit(1) if sys.version_info < (3, 11) else print(sys.executable)' 2>/dev/null && return
    done < <(type -aP python3 python3.{11..15})
    return 1
}

provide_python() {
    local python
    python=$(realpath "$(find_python)")
    [ "$python" != "$(realpath "$(python3 -c 'import sys; print(sys.executable)' 2>/dev/null)" 2>/dev/null)" ] || return 0
    mkdir -p "$cache/bin"
    ln --symbolic --force "$python" "$cache/bin/python3"
}

# Whether the first Node.js in PATH is new enough, and has an npm.
has_node() {
    local version
    version=$(node --version 2>/dev/null) && has npm && is_at_least v26 "$version"
}

# Prints a folder with which PATH must begin for npm to work. An npm may refuse an older Node.js that comes before its own.
find_npm() {
    local program
    while read -r program; do
        if PATH=${program%/*}:$PATH npm pack --help >/dev/null 2>&1; then
            echo "${program%/*}"
            return
        fi
    done < <(type -aP node npm)
    return 1
}

# Fetches Node.js and npm from npm's registry. Any npm can do that.
provide_node() {
    local node_version=26.15.1
    local npm_version=11.21.3
    local dir=$cache/node-$node_version-npm-$npm_version
    lock node
    if [ ! -d "$dir" ]; then
        echo "Fetching Node.js $node_version once, into $dir, because the one in PATH is too old …" >&2
        local path
        path=$(find_npm):$PATH || fail "No npm was found. Install Node.js 26 or newer, and try again."
        rm -rf "$dir.part"
        unpack_npm_package "node-linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')@$node_version" "$dir.part/node" "$path"
        unpack_npm_package "npm@$npm_version" "$dir.part/npm" "$path"
        mv "$dir.part" "$dir"
    fi
    mkdir -p "$cache/bin"
    ln --symbolic --force "$dir/node/bin/node" "$cache/bin/node"
    ln --symbolic --force "$dir/npm/bin/npm-cli.js" "$cache/bin/npm"
    ln --symbolic --force "$dir/npm/bin/npx-cli.js" "$cache/bin/npx"
    hash -r
}

# unpack_npm_package PACKAGE FOLDER PATH
unpack_npm_package() (
    mkdir -p "$2"
    cd "$2" || exit
    PATH=$3 npm pack --loglevel=error "$1" >/dev/null || fail "npm could not fetch $1. Install Node.js 26 or newer, and try again."
    tar --extract --strip-components=1 --no-same-owner --file ./*.tgz
    rm ./*.tgz
)
