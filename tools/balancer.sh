#!/usr/bin/env bash
# balancer.sh nginx|haproxy: prints the program's path, for the tests. Where the machine has none, unpacks Debian's into the cache:
# installing the package would start a server.
set -euo pipefail
name=$1
case $name in
nginx) packages=(nginx) ;;
haproxy) packages=(haproxy liblua5.3-0 libopentracing-c-wrapper0 libopentracing1) ;;
*) echo "usage: balancer.sh nginx|haproxy" >&2; exit 2 ;;
esac
PATH=$PATH:/usr/sbin command -v "$name" && exit
dir=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}/$name
mkdir -p "$dir"
cd "$dir"
exec 9>lock
flock 9
if [ ! -x "usr/sbin/$name" ]; then
    command -v apt-get >/dev/null || { echo "Please install $name" >&2; exit 1; }
    # With package lists of its own, which needs no root.
    mkdir -p lists/partial
    apt=(apt-get -qq -o "Dir::State::Lists=$dir/lists" -o "Dir::Cache=$dir" -o APT::Sandbox::User="$(id -un)")
    "${apt[@]}" update >&2
    "${apt[@]}" download "${packages[@]}" >&2
    for package in ./*.deb; do dpkg --extract "$package" .; done
    rm -rf lists ./*.deb ./*.bin
fi
if [ ! -x run ]; then
    libraries=$dir/usr/lib/$(uname -m)-linux-gnu
    printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$libraries" "$dir/usr/sbin/$name" >run
    chmod +x run
fi
echo "$dir/run"
