#!/usr/bin/env bash
# Prints the path of a server that `make compare` needs: tools/peer.sh nats-server|redis-server|ejabberd|weed. NATS_SERVER,
# REDIS_SERVER, EJABBERD and WEED name your own. Where the machine has none, unpacks Debian's into the cache: installing the package
# would start a server. Debian 12 lacks SeaweedFS, so weed comes from conda-forge.
# For ejabberd, the path is that of a launcher which answers `--version`, and otherwise runs `erl` with ejabberd among its libraries.
set -euo pipefail
nats_series=2.15
name=${1:-}

case $name in
nats-server)
    variable=NATS_SERVER
    dir=nats-server-$nats_series
    installed=$(PATH=$PATH:/usr/sbin command -v nats-server) && [[ $("$installed" --version) == *" v$nats_series."* ]] || installed=
    ;;
redis-server)
    variable=REDIS_SERVER
    dir=redis-server
    installed=$(command -v redis-server) || installed=
    ;;
ejabberd)
    variable=EJABBERD
    dir=ejabberd
    installed=
    ;;
weed)
    variable=WEED
    dir=seaweedfs-4.18
    installed=$(command -v weed) || installed=
    ;;
*)
    echo "peer.sh: \"$name\" is not a peer; name nats-server, redis-server, ejabberd or weed" >&2
    exit 2
    ;;
esac
found=${!variable:-$installed}
[ -z "$found" ] || { echo "$found"; exit; }

dir=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}/$dir
mkdir -p "$dir"
cd "$dir"
exec 9>lock
flock 9
if [ "$name" = weed ]; then
    [ -x env/bin/weed ] || micromamba create --quiet --yes --prefix "$dir/env" --channel conda-forge seaweedfs=4.18 >&2 || {
        echo "peer.sh: cannot fetch SeaweedFS with micromamba; install it, and set WEED to the path of weed" >&2
        exit 1
    }
    echo "$dir/env/bin/weed"
    exit
fi
if [ ! -x "$name" ]; then
    trap 'echo "peer.sh: cannot fetch $name from Debian; install it, and set $variable to its path" >&2' EXIT
    echo "Fetching $name once, into $dir …" >&2
    # With package lists of its own, which needs no root.
    mkdir -p lists/partial
    apt=(apt-get -qq -o "Dir::State::Lists=$dir/lists" -o "Dir::Cache=$dir" -o APT::Sandbox::User="$(id -un)")
    "${apt[@]}" update >&2
    if [ "$name" = nats-server ]; then
        # Only the suite unstable has this series. It comes from the machine's mirror, and needs no library but libc.
        # shellcheck disable=SC2016 # apt expands the field.
        mirror=$("${apt[@]}" indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror unstable main" >unstable.list
        apt+=(-o "Dir::Etc::SourceList=$dir/unstable.list" -o Dir::Etc::SourceParts=-)
        "${apt[@]}" update >&2
        "${apt[@]}" download "nats-server=$nats_series.*" >&2
    elif [ "$name" = ejabberd ]; then
        # All of its Erlang packages, even those that the machine has.
        "${apt[@]}" -o Dir::State::status=/dev/null install --simulate --no-install-recommends ejabberd erlang-p1-sqlite3 |
            awk '$1 == "Inst" && $2 ~ /^(ejabberd|erlang-|libyaml-|libsqlite3-|libexpat)/ { print $2 }' | xargs "${apt[@]}" download >&2
    else
        "${apt[@]}" download redis-server redis-tools libatomic1 libjemalloc2 liblzf1 >&2
    fi
    for package in ./*.deb; do
        dpkg --extract "$package" .
    done
    rm -rf lists ./*.deb ./*.bin
    # The launcher finds the unpacked libraries.
    libraries=$dir/usr/lib/$(uname -m)-linux-gnu
    printf '#!/usr/bin/env bash\nexport LD_LIBRARY_PATH=%q\n' "$libraries" >launcher
    if [ "$name" = ejabberd ]; then
        version=$(find "$libraries" -maxdepth 1 -type d -name 'ejabberd-*' -printf %f)
        binaries=$(echo "$dir"/usr/lib/erlang/erts-*/bin)
        # Debian's `erl` sets these variables to the installed folders.
        printf '%s\n' "[ \"\$1\" != --version ] || exec echo ${version/-/ }" \
            "export ERL_LIBS=${libraries@Q} ROOTDIR=${dir@Q}/usr/lib/erlang BINDIR=${binaries@Q} EMU=beam PROGNAME=erl" >>launcher
        program=$binaries/erlexec
    else
        program=$(find "$dir"/usr/*bin -name "$name")
    fi
    printf 'exec %q "$@"\n' "$program" >>launcher
    chmod +x launcher
    ./launcher --version >&2
    mv launcher "$name"
    trap - EXIT
fi
echo "$dir/$name"
