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
. tools/programs.sh
has_node || provide_node
lock npm

lock=$(sha256sum package-lock.json)
if [ "$(cat node_modules/.installed 2>/dev/null)" != "$lock" ]; then
    # NODE_ENV=production would leave the compilers and test runners out.
    npm ci --include=dev --no-audit --no-fund >&2
    echo "$lock" >node_modules/.installed
fi
exec 9>&-
exec npm "$@"
