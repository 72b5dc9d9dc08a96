#!/usr/bin/env bash
# Checks what Roomkeeper is built from: licences and sources of crates (.deny.toml), and known vulnerabilities of crates and npm packages.
# With --licences it checks only the former, whose result does not change while the commit stays the same.
# The vulnerabilities are listed on the internet. Where a list cannot be had, the last lines say what was not checked, and the script succeeds.
set -euo pipefail
cd "$(dirname "$0")/.."
deny() { timeout 300 "$tools/bin/cargo-deny" --locked "$@"; }
tools=$(tools/python.sh)
unchecked=()

deny check bans licenses sources
[ "${1:-}" != --licences ] || exit 0
if why=$(deny fetch db 2>&1); then
    deny check advisories
else
    unchecked+=("crates: ${why##*$'\n'}")
fi

# npm fails in the same way for a vulnerability and for a registry that has no list.
report=$(timeout 300 tools/npm.sh audit --json || true)
if grep -q '"auditReportVersion"' <<<"$report"; then
    tools/npm.sh audit --audit-level=high
else
    unchecked+=("npm packages: $(sed -n 's/^  "message": "\(.*\)",$/\1/p' <<<"$report")")
fi

if [ ${#unchecked[@]} -gt 0 ]; then
    printf '\nNOT CHECKED for known vulnerabilities. Run `make dependencies` where their lists can be reached.\n' >&2
    printf '    %s\n' "${unchecked[@]}" >&2
fi
