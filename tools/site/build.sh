#!/usr/bin/env bash
# Builds the manual's site in target/docs, with the SDKs' references in its folder `api`. `make docs` runs rustdoc first.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tools/programs.sh
source=target/docs-source
site=$PWD/target/docs

rm -rf "$source"
tools/site/pages.py "$source/src"
cp tools/site/{book.toml,site.css,site.js} "$source"
MDBOOK_LOG=warn tools/site/mdbook.sh build "$source" --dest-dir "$site"

# TypeDoc reads the declarations of the built packages.
tools/dist/npm.sh "$source/npm" >/dev/null
node tools/site/typedoc.mjs "$site/api/typescript"
cp --recursive target/build/doc "$site/api/rust"

tools/site/links.py "$site"
echo "built target/docs/index.html"
