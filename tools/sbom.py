#!/usr/bin/env python3
"""Prints what a roomkeeper binary is made of, as CycloneDX: tools/sbom.py target/release/roomkeeper

These are crates with the features of `make build`, the C and C++ libraries in them, and the JavaScript of the console and of apps' worker.
The same sources give the same text.
"""

import hashlib, json, os, re, subprocess, sys, tomllib
from pathlib import Path
from urllib.parse import quote

ROOT = Path(__file__).resolve().parent.parent
# Libraries that crates contain as source code: where they are from, and the header that says their version.
LIBRARIES = {
    "librocksdb-sys": ("facebook/rocksdb", "Apache-2.0", "rocksdb/include/rocksdb/version.h"),
    "lz4-sys": ("lz4/lz4", "BSD-2-Clause", "liblz4/lib/lz4.h"),
    "libmimalloc-sys": ("microsoft/mimalloc", "MIT", "mimalloc/include/mimalloc.h"),
    "rquickjs-sys": ("quickjs-ng/quickjs", "MIT", "quickjs/quickjs.h"),
}


def component(registry, name, version, licence, **more):
    purl = f"pkg:{registry}/{quote(name)}@{quote(version)}"
    licences = [{"expression": re.sub(" */ *", " OR ", licence)}]
    return {"type": "library", "bom-ref": purl, "name": name, "version": version, "licenses": licences, "purl": purl, **more}


def sha256(digest):
    return [{"alg": "SHA-256", "content": digest}]


def crates():
    """Crates that are linked into the binary, by their purl, and for each the purls of those that it uses."""
    lock = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(package["name"], package["version"]): package.get("checksum") for package in lock}
    # Of the whole workspace, as it is built: a smaller selection has other features.
    tree = ["cargo", "tree", "--locked", "--workspace", "--edges=normal,no-proc-macro", "--prefix=depth", "--format=|{p}|{l}|{r}|"]
    found, uses, path = {}, {}, []
    lines = subprocess.run(tree, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
    for line in filter(None, lines):
        depth, package, licence, repository, _ = line.split("|")
        name, version = package.split()[:2]
        version = version.removeprefix("v")
        more = {"hashes": sha256(checksums[name, version])} if checksums[name, version] else {}
        if repository:
            more["externalReferences"] = [{"type": "vcs", "url": repository}]
        crate = component("cargo", name, version, licence, **more)
        purl = crate["purl"]
        path[int(depth) :] = [purl]
        found[purl] = crate
        uses.setdefault(purl, set())
        if len(path) > 1:
            uses[path[-2]].add(purl)
    return found, uses


def library(crate, source, licence, header):
    """The library whose source code that crate contains."""
    registry = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry/src"
    text = next(registry.glob(f"*/{crate['name']}-{crate['version']}/{header}")).read_text()
    numbers = re.findall(r"^#define \w+_(?:MAJOR|MINOR|PATCH|RELEASE|MALLOC_VERSION) +(\d+)", text, re.MULTILINE)
    if len(numbers) == 1:  # 30302 is 3.3.2
        number = int(numbers[0])
        numbers = [str(number // 10000), str(number // 100 % 100), str(number % 100)]
    return component("github", source, "v" + ".".join(numbers), licence)


def main(binary):
    found, uses = crates()
    root = next(purl for purl in found if purl.startswith("pkg:cargo/roomkeeper@"))
    linked, left = set(), [root]
    while left:
        purl = left.pop()
        if purl not in linked:
            linked.add(purl)
            left += uses[purl]
    components = {purl: found[purl] for purl in linked - {root}}
    uses = {purl: uses[purl] for purl in linked}

    for name, about in LIBRARIES.items():
        [crate] = [crate for crate in components.values() if crate["name"] == name]
        part = library(crate, *about)
        components[part["purl"]] = part
        uses[crate["purl"]].add(part["purl"])
    sucrase = re.search(r"Sucrase ([\d.]+)", (ROOT / "crates/sandbox/src/typescript/sucrase.js").read_text())[1]
    packages = json.loads((ROOT / "clients/console/dist/licenses.json").read_text())
    for package in [*packages, {"name": "sucrase", "version": sucrase, "identifier": "MIT"}]:
        part = component("npm", package["name"], package["version"], package["identifier"])
        components[part["purl"]] = part
        uses[root].add(part["purl"])

    digest = hashlib.sha256(Path(binary).read_bytes()).hexdigest()
    bom = {
        "$schema": "http://cyclonedx.org/schema/bom-1.6.schema.json",
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {**found[root], "type": "application", "hashes": sha256(digest)}},
        "components": [components[purl] for purl in sorted(components)],
        "dependencies": [{"ref": purl, "dependsOn": sorted(uses.get(purl, ()))} for purl in [root, *sorted(components)]],
    }
    json.dump(bom, sys.stdout, indent=1)
    print()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
