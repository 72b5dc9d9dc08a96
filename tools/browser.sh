#!/usr/bin/env bash
# Prints the path of the Chrome or Chromium that the tests use, or fails.
set -euo pipefail
# shellcheck source=tools/programs.sh
. "$(dirname "$0")/programs.sh"
find_browser || fail "No browser was found: install Chrome or Chromium, or name one in CHROMIUM."
