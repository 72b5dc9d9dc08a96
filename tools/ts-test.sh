#!/usr/bin/env bash
# `make ts`: runs the TypeScript test files whose paths contain FILE, of either tier. Builds only the packages that they can import, and
# only after a change.
#
#     tools/ts-test.sh FILE [TITLE]
set -euo pipefail
cd "$(dirname "$0")/.."
list() {
    git ls-files --cached --others --exclude-standard "$@"
}
if [ -z "$1" ] || ! files=$(list '*.test.*' | grep --fixed-strings -- "$1"); then
    echo "TEST: \"$1\" is not part of a test file's path; for example, TEST=rooms.test" >&2
    exit 2
fi

packages=(clients/typescript)
if grep --quiet --invert-match -e ^clients/typescript/ -e ^clients/backend/ -e ^chaos-tests/model-tests/ <<<"$files" || [[ $files == *release* || $files == */native/* ]]; then
    packages+=(clients/react clients/ai)
fi
[[ $files != *examples/* && $files != *clients/ui/* && $files != *release* ]] || packages+=(clients/ui)
[[ $files != *comparison/* ]] || packages+=(tools/comparison/users)
[[ $files != *examples/* && $files != *release* ]] || packages+=(clients/backend)
[[ $files != *examples/* ]] || packages+=(examples/chat-react examples/team-chat)

mkdir -p target/npm
# A package may contain the ones before it, so their sources count too.
sources=(package-lock.json ':!*/test/*')
for package in "${packages[@]}"; do
    sources+=("$package")
    stamp=target/npm/${package//\//-}
    is_current=$([ -d "$package/dist" ] && echo yes || echo no)
    while read -r source; do
        [ "$stamp" -nt "$source" ] || is_current=no
    done < <(list "${sources[@]}")
    if [ "$is_current" = no ]; then
        touch "$stamp.new"
        tools/npm.sh run build --silent --workspace "$package"
        mv "$stamp.new" "$stamp"
    fi
done

tools/setup.sh "$([[ $files =~ (qt|tutorial|firefox|browsers|engines|indexeddb)\.test ]] && echo sdk || echo browser)"
report=$(mktemp)
trap 'rm "$report"' EXIT
title=$(printf %s "${2:-}" | sed 's/[][\\.*+?^(){}|$]/\\&/g')
tools/npm.sh exec --no -- vitest run --config .config/vitest.config.ts --mode all "$1" --testNamePattern="${title:-.}" --reporter=default --reporter=json --outputFile.json="$report"
# Vitest passes when it has skipped every test.
if ! grep --quiet '"numPassedTests": *[1-9]' "$report"; then
    echo "NAME: no test's title contains \"${2:-}\"" >&2
    exit 2
fi
