#!/usr/bin/env bash
# Prints the folder that holds librocksdb.a, building it there first if need be (once, 4 to 8 minutes on two cores).
# With --debug, a prebuilt RocksDB (rocksdb-package.sh) replaces that build where it can be had, unless PREBUILT_ROCKSDB=no.
#
# RocksDB is 342 C++ files, most of whose compile time goes into the same headers: compiled one by one they take half an hour.
# So a few large files include the others here. The flags are those of its crate's build script; -O2 is what RocksDB's own
# releases use, and clang takes three quarters of gcc's time.
#
# The archive is kept outside the clone, for all clones and CI, by the crate's version. Nothing depends on it: `cargo build`
# without ROCKSDB_LIB_DIR and ROCKSDB_STATIC compiles RocksDB itself.
set -euo pipefail
cd "$(dirname "$0")/.."

# Features that Roomkeeper does not use. Only functions of the C API refer to them that the linker leaves out as well. If it
# reports an undefined symbol of one, take that out of this list and delete the archive.
unused='^tools/|^utilities/(agg_merge|backup|blob_db|cache_dump|cassandra|copy_engine|fault_injection|persistent_cache|secondary_index'
unused+='|simulator_cache|sorted_run_builder|transactions/[^s])'

cache=${ROOMKEEPER_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/roomkeeper}
version=$(awk '/^name = "librocksdb-sys"$/ { getline; gsub(/version = |"/, ""); print; exit }' Cargo.lock)
[ -n "$version" ] || { echo "Cargo.lock names no librocksdb-sys; run 'cargo generate-lockfile' first" >&2; exit 1; }
dir=$cache/librocksdb-$version-$(uname -m)

# Before the lock, which an optimised build holds for minutes.
if [ "${1:-}" = --debug ] && [ "${PREBUILT_ROCKSDB:-}" != no ] && [ -d "$dir-prebuilt" ]; then
    echo "$dir-prebuilt"
    exit
fi
mkdir -p "$dir"
exec 9>"$dir/.lock"
flock 9
if [ "${1:-}" = --debug ] && [ "${PREBUILT_ROCKSDB:-}" != no ]; then
    # The first choice stays, because another folder makes cargo rebuild most of the workspace.
    if [ -d "$dir-prebuilt" ] || { [ ! -s "$dir/librocksdb.a" ] && tools/rocksdb-package.sh "${version#*+}" "$dir-prebuilt"; }; then
        echo "$dir-prebuilt"
        exit
    fi
fi
if [ ! -s "$dir/librocksdb.a" ]; then
    echo "Building RocksDB $version once, into $dir (4 to 8 minutes on two cores) …" >&2
    cargo fetch --locked >&2
    build=$(mktemp -d)
    trap 'rm -rf "$build"' EXIT
    (
        cd "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"librocksdb-sys-$version"
        sed 's/ //g; /build_version.cc/d; /^$/d' rocksdb_lib_sources.txt | grep -Ev "$unused" >"$build/sources"
        grep '^utilities/' "$build/sources" >"$build/unit.utilities"
        sed -i '/^utilities/d' "$build/sources"
        split -n l/6 "$build/sources" "$build/unit." # each takes up to 1 GB of memory
        sed -i 's/.*/#include "&"/' "$build"/unit.*
        cp build_version.cc "$build/unit.version"

        lz4=(../lz4-sys-*/liblz4/lib)
        flags=(-O2 -std=c++20 -fPIC -ffunction-sections -fdata-sections -w -include cstdint)
        flags+=(-I rocksdb/include -I rocksdb -I . -I "${lz4[0]}")
        flags+=(-DLZ4 -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX)
        flags+=(-DROCKSDB_{PLATFORM_POSIX,LIB_IO_POSIX,{SCHED_GETCPU,AUXV_GETAUXVAL,FALLOCATE,RANGESYNC}_PRESENT})
        # As in .cargo/config.toml. Checksums are slow without the processor's own.
        case $(uname -m) in
        x86_64) flags+=(-march=x86-64-v2) ;;
        aarch64) flags+=(-march=armv8-a+crc+crypto) ;;
        esac
        parts=0
        units=("$build"/unit.*)
        printf '%s\n' "${units[@]}" | xargs -P "$(nproc)" -I{} sh -c '"$@" >&2 && echo' sh clang++ "${flags[@]}" -x c++ -c {} -o {}.o |
            while read -r; do echo "    compiled part $((++parts)) of ${#units[@]}" >&2; done
    )
    ar crs "$dir/librocksdb.a.tmp" "$build"/unit.*.o >&2
    mv "$dir/librocksdb.a.tmp" "$dir/librocksdb.a"
fi
echo "$dir"
