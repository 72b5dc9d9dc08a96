#!/usr/bin/env bash
# Process 1 of a box with Docker and Compose.
set -euo pipefail
# shellcheck source=deploy/test/box/daemons.sh
source "$(dirname "$0")/daemons.sh"

ln -s /opt/programs/bin/docker-compose /usr/libexec/docker/cli-plugins/
# Builds use the name server of slirp4netns, if a test connects it. The daemon itself has none.
start docker dockerd --dns 10.0.2.3
await docker info
serve
