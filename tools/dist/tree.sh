#!/usr/bin/env bash
# Lays out the files of an installation as below /usr/local: tools/dist/tree.sh BINARY SBOM TREE. The tarball, the Debian package and
# the image are made of this tree.
set -euo pipefail
binary=$1 sbom=$2 tree=$3
cd "$(dirname "$0")/../.."

# put PATH: writes standard input to a file of the tree.
put() { install -D -m 644 /dev/stdin "$tree/$1"; }

# The Dockerfile's copy of the sources has no repository if it comes from a ZIP or a worktree.
list_docs() {
    if git rev-parse --git-dir &>/dev/null; then git ls-files -z docs; else find docs -type f -print0; fi
}

install -D -m 755 "$binary" "$tree/bin/roomkeeper"
put lib/systemd/system/roomkeeper.service <deploy/roomkeeper.service
put lib/sysusers.d/roomkeeper.conf <deploy/roomkeeper.sysusers

"$binary" completions bash | put share/bash-completion/completions/roomkeeper
"$binary" completions zsh | put share/zsh/site-functions/_roomkeeper
"$binary" completions fish | put share/fish/vendor_completions.d/roomkeeper.fish
"$binary" man-pages "$tree/share/man/man1" >/dev/null
gzip -9n "$tree"/share/man/man1/*.1

doc=share/doc/roomkeeper
put $doc/LICENSE <LICENSE
put $doc/roomkeeper.cdx.json <"$sbom"
tools/dist/notices.py "$sbom" | put $doc/THIRD-PARTY-NOTICES
# The unit, the settings and the alerts refer to the manual.
put $doc/README.md <README.md
list_docs | while IFS= read -r -d '' file; do
    put "$doc/$file" <"$file"
done
"$binary" config default | put $doc/examples/roomkeeper.toml
for file in deploy/prometheus/{prometheus,roomkeeper.rules}.yml deploy/grafana/roomkeeper.json; do
    put "$doc/examples/${file#deploy/}" <"$file"
done
