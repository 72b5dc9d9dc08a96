# shellcheck shell=bash
# Lets a long script continue after an interruption. Source it with `set -euo pipefail` in the repository's root, and set `steps` to
# the absolute path of a folder for the results.

# list_files PATH…: a relative path is a pathspec of git, so ignored files do not count. An absolute one is a file or a folder.
list_files() {
    local path relative=()
    for path in "$@"; do
        case $path in
        /*) find -H "$path" -type f -print0 || return ;;
        *) relative+=("$path") ;;
        esac
    done
    [ ${#relative[@]} != 0 ] || return 0
    # The index also lists deleted files.
    git ls-files -z --cached --others --exclude-standard --deduplicate -- "${relative[@]}" |
        while IFS= read -r -d '' path; do
            [ ! -f "$path" ] || printf '%s\0' "$path"
        done
}

# step NAME INPUT… -- FUNCTION [ARGUMENT…]: calls the function with `out` set to the empty folder $steps/NAME. Skips the call if it
# has succeeded with the same function, arguments and contents of the inputs, and its folder is unchanged.
# Never use it as a condition, where bash would ignore errors within the function.
step() {
    # The function sees these variables in place of the script's, hence the prefix.
    local step_name=$1 step_inputs=() step_hashes step_key
    local out=${steps:?}/$step_name
    shift
    while [ "$1" != -- ]; do
        step_inputs+=("$1")
        shift
    done
    shift
    step_hashes=$(hash_files "${step_inputs[@]}")
    step_key=$(declare -f "$1" && printf '%s\n' "$@" "$step_hashes")
    if [ -d "$out" ] && [ -f "$out.done" ] && [ "$(<"$out.done")" = "$(stamp "$step_key" "$out")" ]; then
        echo "Step $step_name is up to date."
        return
    fi
    echo "Step $step_name …"
    rm -rf "$out.done" "$out"
    mkdir -p "$out"
    "$@"
    if [ "$(hash_files "${step_inputs[@]}")" != "$step_hashes" ]; then
        echo "An input of step $step_name changed while it ran. Run the command again." >&2
        return 1
    fi
    stamp "$step_key" "$out" >"$out.done"
}

hash_files() {
    list_files "$@" | LC_ALL=C sort -z | xargs -0 --no-run-if-empty sha256sum --
}

# stamp KEY FOLDER
stamp() {
    { echo "$1" && hash_files "$2"; } | sha256sum
}
