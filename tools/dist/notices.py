#!/usr/bin/env python3
"""Prints the licences of the components in a bill of materials from tools/sbom.py: tools/dist/notices.py roomkeeper.cdx.json

Most of these licences require that their text accompanies the binary. Components that share a text are listed together.
"""

import json
import os
import re
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
REGISTRY = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry/src"
# For each C or C++ library: the crate that contains it, and its licence files there.
LIBRARIES = {
    "facebook/rocksdb": ("librocksdb-sys", ["rocksdb/LICENSE.Apache", "rocksdb/LICENSE.leveldb"]),
    "lz4/lz4": ("lz4-sys", ["liblz4/lib/LICENSE"]),
    "microsoft/mimalloc": ("libmimalloc-sys", ["mimalloc/LICENSE"]),
    "quickjs-ng/quickjs": ("rquickjs-sys", ["quickjs/LICENSE"]),
}


def crate_folder(crate: dict[str, Any]) -> Path:
    name = f"{crate['name']}-{crate['version']}"
    return next(REGISTRY.glob(f"*/{name}"), None) or sys.exit(f"{name} is not in {REGISTRY}; run `make build` first")


def licence_texts(component: dict[str, Any], components: list[dict[str, Any]]) -> list[str]:
    name = component["name"]
    if component["purl"].startswith("pkg:cargo/"):
        files = sorted(path for path in crate_folder(component).iterdir() if re.match("(?i)(un)?licen[cs]e|copy|notice", path.name))
    elif name in LIBRARIES:
        crate, paths = LIBRARIES[name]
        folder = crate_folder(next(other for other in components if other["name"] == crate))
        files = [folder / path for path in paths]
    elif name == "sucrase":
        files = [ROOT / "crates/sandbox/src/typescript/LICENSE"]
    else:
        packages = json.loads((ROOT / "clients/console/dist/licenses.json").read_text())
        return [{package["name"]: package["text"] for package in packages}[name]]
    return [path.read_text(errors="replace") for path in files if path.is_file()]


def main(bill: Path) -> None:
    components = json.loads(bill.read_text())["components"]
    users: dict[str, list[str]] = defaultdict(list)
    for component in components:
        is_ours = component["purl"].startswith("pkg:cargo/") and "hashes" not in component
        if not is_ours:
            label = f"{component['name']} {component['version']} ({component['licenses'][0]['expression']})"
            for text in licence_texts(component, components) or ["These components name their licence, but contain no text of it."]:
                users[text.strip()].append(label)
    print("Roomkeeper contains the following software.")
    for text, labels in users.items():
        print("", "=" * 80, *labels, "-" * 80, text, sep="\n")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
