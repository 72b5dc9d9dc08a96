#!/usr/bin/env bash
# Prints the path of nginx, for the tests. Where the machine has none, unpacks Debian's into the cache: installing the package would
# start a web server.
set -euo pipefail
PATH=$PATH:/usr/sbin command -v nginx && exit
dir=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}/nginx
mkdir -p "$dir"
cd "$dir"
exec 9>lock
flock 9
if [ ! -x usr/sbin/nginx ]; then
    command -v apt-get >/dev/null || { echo "Please install nginx" >&2; exit 1; }
    # With package lists of its own, which needs no root.
    mkdir -p lists/partial
    apt=(apt-get -qq -o "Dir::State::Lists=$dir/lists" -o "Dir::Cache=$dir" -o APT::Sandbox::User="$(id -un)")
    "${apt[@]}" update >&2
    "${apt[@]}" download nginx >&2
    dpkg --extract nginx_*.deb .
    rm -rf lists ./*.deb ./*.bin
fi
echo "$dir/usr/sbin/nginx"
