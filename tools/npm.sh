#!/usr/bin/env bash
# npm for the packages in clients/, with a Node that is new enough and the packages of package-lock.json. Installs
# what is missing; does nothing but run npm when that was done before.
set -euo pipefail
cd "$(dirname "$0")/.."
case " $* " in
*" test:all "*) tools/setup.sh sdk ;;
*" test "*) tools/setup.sh browser ;;
*) tools/setup.sh web ;;
esac
cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
mkdir -p "$cache"
exec 9>"$cache/.npm.lock"
flock 9

# Debian 12 has Node 18: one from npm's registry then takes its place.
enough='const [major, minor] = process.versions.node.split("."); process.exit(major > 20 || (major == 20 && minor >= 19) ? 0 : 1)'
if ! node -e "$enough"; then
    version=22.23.3
    dir=$cache/node-$version
    [ -e "$dir/.complete" ] || { npm install --silent --no-audit --no-fund --prefix "$dir" "node@$version" >&2 && touch "$dir/.complete"; }
    PATH=$dir/node_modules/.bin:$PATH
    export PATH
fi

lock=$(sha256sum package-lock.json)
if [ "$(cat node_modules/.installed 2>/dev/null)" != "$lock" ]; then
    npm ci --no-audit --no-fund >&2
    echo "$lock" >node_modules/.installed
fi
exec 9>&-
exec npm "$@"
