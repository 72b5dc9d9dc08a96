#!/usr/bin/env bash
# `make demo`: builds the server and the team chat, and starts them. The arguments go to `roomkeeper dev`.
set -euo pipefail
cd "$(dirname "$0")/.."
chat_log=target/team-chat-build.log

echo "[1/3] Checking the build tools …"
tools/setup.sh demo
export TOOLS_CHECKED=yes

echo "[2/3] Building the server and the team chat. The first build compiles about 420 crates, which takes several minutes …"
mkdir -p target
nice tools/npm.sh run build -w clients/typescript -w clients/react -w clients/ui -w clients/backend -w examples/team-chat >"$chat_log" 2>&1 &
chat_build=$!
make --silent --no-print-directory server
chat=(node examples/team-chat/dist/server/demo.js)
if ! wait "$chat_build"; then
    echo "Starting without the team chat, whose build failed: see $chat_log." >&2
    chat=()
fi

echo "[3/3] Starting the cluster …"
echo "For the command \`roomkeeper\` in another terminal: export PATH=$(printf %q "$PWD")/target/debug:\$PATH"
exec "${chat[@]}" target/debug/roomkeeper dev "$@"
