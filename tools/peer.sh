#!/usr/bin/env bash
# Prints the path of a server that `make compare` needs: tools/peer.sh nats-server|redis-server|weed. NATS_SERVER, REDIS_SERVER and
# WEED name your own. Where the machine has none, unpacks Debian's into the cache: installing the package would start a server.
# Debian 12 lacks SeaweedFS, so weed comes from conda-forge.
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
weed)
    variable=WEED
    dir=seaweedfs-4.18
    installed=$(command -v weed) || installed=
    ;;
*)
    echo "peer.sh: \"$name\" is not a peer; name nats-server, redis-server or weed" >&2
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
    else
        "${apt[@]}" download redis-server redis-tools libatomic1 libjemalloc2 liblzf1 >&2
    fi
    for package in ./*.deb; do
        dpkg --extract "$package" .
    done
    rm -rf lists ./*.deb ./*.bin
    # The launcher finds the unpacked libraries.
    program=$(find "$dir"/usr/*bin -name "$name")
    printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$dir/usr/lib/$(uname -m)-linux-gnu" "$program" >launcher
    chmod +x launcher
    ./launcher --version >&2
    mv launcher "$name"
    trap - EXIT
fi
echo "$dir/$name"
