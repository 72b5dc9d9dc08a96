#!/usr/bin/env bash
# Checks everything but Rust: Biome for TypeScript, JavaScript, CSS and JSON, Ruff and mypy for Python, ShellCheck for shell scripts.
# It checks the files that git tracks or would add, except those in tools/lint-exempt.txt. `--fix` rewrites what Biome and Ruff can fix.
# It also runs tools/version.py, which keeps all packages at the version in Cargo.toml.
set -euo pipefail
cd "$(dirname "$0")/.."

case "$*" in
"") biome_flags=() ruff_check_flags=() ruff_format_flags=(--diff) version_flags=(--check) ;;
--fix) biome_flags=(--write) ruff_check_flags=(--fix) ruff_format_flags=() version_flags=() ;;
*)
    echo "lint.sh: \"$*\" is not an option; the only one is --fix" >&2
    exit 2
    ;;
esac

declare -A exempt
while IFS= read -r file; do
    exempt[$file]=1
done < <(grep -v -e '^#' -e '^$' tools/lint-exempt.txt)

mapfile -d '' files < <(git ls-files -z --cached --others --exclude-standard --deduplicate)
# Fails if git did: an empty list would pass every check.
wait $!

web=() python=() shell=()
for file in "${files[@]}"; do
    # The index also lists deleted files.
    [[ -f $file && ! -L $file && -z ${exempt[$file]:-} ]] || continue
    # A release's fixtures never change.
    [[ $file == chaos-tests/tests/releases/* ]] && continue
    case ${file##*/} in
    *.ts | *.tsx | *.mts | *.cts | *.js | *.jsx | *.mjs | *.cjs | *.css | *.json | *.jsonc) web+=("./$file") ;;
    *.py | *.pyi) python+=("./$file") ;;
    *.sh | *.bash) shell+=("./$file") ;;
    ?*.*) ;;
    *)
        IFS= read -r -n 200 shebang <"$file" || true
        if [[ $shebang =~ ^#!.*[/\ ](ba|da|k)?sh($|\ ) ]]; then
            shell+=("./$file")
        elif [[ $shebang =~ ^#!.*[/\ ]python ]]; then
            python+=("./$file")
        fi
        ;;
    esac
done

failed=()
# check NAME COMMAND…: a failure does not stop the other tools.
check() {
    "${@:2}" || failed+=("$1")
}

check "The check of versions" tools/version.py "${version_flags[@]}"
tools=$(tools/python.sh)/bin
if ((${#web[@]})); then
    check Biome tools/npm.sh exec --no -- biome check --error-on-warnings "${biome_flags[@]}" "${web[@]}"
fi
if ((${#python[@]})); then
    check "Ruff (lint)" "$tools/ruff" check --quiet --no-cache "${ruff_check_flags[@]}" "${python[@]}"
    check "Ruff (format)" "$tools/ruff" format --quiet --no-cache "${ruff_format_flags[@]}" "${python[@]}"
fi
export MYPYPATH=clients/python/src:tools
check "mypy (clients/python)" "$tools/mypy" --strict --no-error-summary --cache-dir=target/mypy clients/python/src clients/python/tests/signatures.py
for file in "${python[@]}"; do
    [[ $file == ./clients/python/* ]] && continue
    [[ $file != */record-release/* && $file =~ /tests?/|/(test_[^/]*|[^/]*_test|conftest)\.py$ ]] && continue
    # One file at a time, as scripts in different folders may share a name. Errors in imported files are silent: those may be exempt.
    check "mypy ($file)" "$tools/mypy" --strict --follow-imports=silent --no-error-summary --cache-dir=target/mypy "$file"
done
if ((${#shell[@]})); then
    check ShellCheck "$tools/shellcheck" --external-sources "${shell[@]}"
fi

if ((${#failed[@]})); then
    printf 'lint.sh: %s failed\n' "${failed[@]}" >&2
    exit 1
fi
echo "lint.sh: passed (files: ${#web[@]} Biome, ${#python[@]} Python, ${#shell[@]} shell)"
