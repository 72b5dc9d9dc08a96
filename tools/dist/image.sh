#!/usr/bin/env bash
# Builds deploy/Dockerfile around a tree from tree.sh, and writes the image to standard output: tools/dist/image.sh TREE VERSION COMMIT.
# Needs root, but no container engine or registry: the base comes from Debian's packages.
set -euo pipefail
tree=$1 version=$2 commit=$3
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
exec 3>&1 >&2
buildah() { command buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"; }

# shellcheck disable=SC2016 # mmdebstrap passes the root to its hook as $1.
mmdebstrap --quiet --variant=apt --dpkgopt='path-exclude=/usr/share/'{man,info,locale,doc}'/*' \
    --dpkgopt='path-include=/usr/share/doc/*/copyright' --customize-hook='rm "$1/etc/hostname" "$1/etc/resolv.conf"' bookworm "$work/base.tar"
base=$(buildah from scratch)
buildah add --quiet "$base" "$work/base.tar" /
buildah commit --quiet --rm --timestamp "$SOURCE_DATE_EPOCH" "$base" base >/dev/null

tag=roomkeeper:$version
buildah build --quiet --isolation chroot --pull-never --timestamp "$SOURCE_DATE_EPOCH" --build-arg BASE=localhost/base \
    --build-context "tree=$tree" --label "org.opencontainers.image.version=$version" --label "org.opencontainers.image.revision=$commit" \
    --file deploy/Dockerfile --tag "$tag" deploy >/dev/null
buildah push --quiet "$tag" "oci:$work/image:$tag"

# Docker's classic image store reads manifest.json. Its containerd store reads the index, and finds only fully qualified names.
python3 - "$work/image" "$tag" <<'PYTHON'
import json, os, sys
os.chdir(sys.argv[1])
path = lambda blob: "blobs/" + blob["digest"].replace(":", "/")
index = json.load(open("index.json"))
index["manifests"][0]["annotations"]["io.containerd.image.name"] = "docker.io/library/" + sys.argv[2]
with open("index.json", "w") as file:
    json.dump(index, file)
manifest = json.load(open(path(index["manifests"][0])))
with open("manifest.json", "w") as file:
    json.dump([{"Config": path(manifest["config"]), "RepoTags": [sys.argv[2]], "Layers": list(map(path, manifest["layers"]))}], file)
PYTHON
tar --create --directory "$work/image" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --numeric-owner oci-layout index.json manifest.json blobs >&3
