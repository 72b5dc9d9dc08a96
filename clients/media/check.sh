#!/usr/bin/env bash
# Checks the expected files with other programs than ours: they decode to the same frames and sound as the files in taken/, and have no
# location. It needs ffmpeg, exiftool and heif-convert.
set -euo pipefail
cd "$(dirname "$0")"
scratch=$(mktemp --directory)
trap 'rm -r "$scratch"' EXIT

decode() {
    local file=$1
    if [[ $file == *.heic ]]; then
        heif-convert --quiet "$file" "$scratch/decoded.y4m" >/dev/null
        file=$scratch/decoded.y4m
    fi
    ffmpeg -loglevel error -xerror -i "$file" -map '0:V?' -map '0:a?' -f framemd5 -
}
has_location() {
    local tags
    tags=$(exiftool -duplicates -unknown -extractEmbedded -n --File:all "$1")
    if [[ $1 == *.m4a ]]; then
        tags+=$(exiftool -binary -CoverArt "$1" | exiftool -n - || true)
    fi
    [[ $tags =~ 52\.51|13\.37|Berlin ]]
}
fail() {
    echo "$1" >&2
    exit 1
}

for sent in overwritten/* stripped/*; do
    taken=taken/${sent#*/}
    before=$(decode "$taken")
    after=$(decode "$sent")
    [ "$before" = "$after" ] || fail "$sent decodes differently"
    case ${sent#*/} in
    no-location.*) cmp "$taken" "$sent" ;;
    may-keep-*) ;;
    *)
        has_location "$taken" || fail "$taken has no location"
        ! has_location "$sent" || fail "$sent has a location"
        ;;
    esac
done
echo "check.sh: passed"
