#!/usr/bin/env python3
"""Adds a release to the tests: builds it, runs it on loopback, and fills chaos-tests/tests/releases/COMMIT (docs/testing.md).

    chaos-tests/tests/record-release/add.py COMMIT

Parts that the folder has already are kept, so the command can be repeated after a failure.
"""

import fcntl
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from release_cluster import ACCESS, TOKEN_KEY, Cluster

ROOT = Path(__file__).resolve().parents[3]
RELEASES = ROOT / "chaos-tests/tests/releases"
HERE = Path(__file__).resolve().parent
# Outside the clone: cargo would add the clone's flags to the release's, and compile all dependencies again.
SCRATCH = tempfile.TemporaryDirectory()
SOURCE = Path(SCRATCH.name) / "source"

# The ends of the entry points that Node.js cannot import.
NOT_FOR_NODE = ("/native/push", "/standalone", "/register", "*", ".js")

RUST_MAIN = """
#![allow(warnings)]
mod client;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let [_, step, url, device] = &std::env::args().collect::<Vec<_>>()[..] else { panic!("usage: store|run URL DEVICE") };
    if step == "store" { client::store(url, device.as_ref()).await } else { client::run(url, device.as_ref()).await }.unwrap();
}
"""
NODE_MAIN = """
import { WebSocket } from "ws";
import * as sdk from "./clients/typescript/bundle/client.js";
import { fileStorage } from "@roomkeeper/client/node";
import { run, store } from "./program.js";

const [url, device, key] = process.argv.slice(2);
const setting = { sdk, options: { url, WebSocket }, key };
await store(setting, fileStorage(device));
await run(setting);
process.exit(0);
"""
AI_MAIN = """
import * as ai from "@roomkeeper/ai";
import { WebSocket } from "ws";
import { run } from "./ai-program.js";

await run({ writer: ai, reader: ai, options: { url: process.argv[2], WebSocket }, key: "chat" });
process.exit(0);
"""
BACKEND_MAIN = """
import * as backend from "./backend-entry.js";
import { run } from "./backend-program.js";

await run({ writer: backend, reader: backend, url: process.argv[2], key: "site" });
"""
# `Push` takes only a `Backend` of its own bundle.
BACKEND_ENTRY = 'export * from "@roomkeeper/backend"; export * from "@roomkeeper/backend/push";'
UI_MAIN = """
import { writeFileSync } from "node:fs";
import * as ui from "@roomkeeper/ui";
import * as text from "@roomkeeper/ui/text";
import { chromium } from "playwright-core";
import { open, run, store } from "./ui-program.js";

const [url, dist, device, key] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: ["--no-proxy-server"] });
const setting = { ui, text, dist, browser, url, key };
const entries = await store(setting);
writeFileSync(device, JSON.stringify(entries));
await open(setting, entries);
await run(setting);
await browser.close();
"""
CENTRIFUGE_MAIN = """
import { run } from "./centrifuge-program.js";

await run(process.argv[2]);
process.exit(0);
"""


def run(*command: str | Path, cwd: Path = ROOT, **env: str) -> str:
    done = subprocess.run(command, cwd=cwd, env=os.environ | env, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}add.py: {' '.join(map(str, command))} failed")
    return done.stdout.strip()


def run_node(*command: str | Path) -> None:
    run("tools/npm.sh", "exec", "--no", "--", *command)


def read_program(folder: Path, name: str) -> str:
    """Returns the release's program. Without one, the release inherits that of its nearest ancestor."""
    if not (folder / name).exists():
        history = run("git", "rev-list", folder.name).split()
        inherited = next(path for commit in history if (path := RELEASES / commit[:7] / name).exists())
        (folder / name).parent.mkdir(exist_ok=True)
        shutil.copy(inherited, folder / name)
    return (folder / name).read_text()


@contextmanager
def released_node(binary: Path, folder: Path, settings: dict[str, str] = ACCESS) -> Iterator[tuple[str, Path]]:
    """Runs the release with its example apps. Yields the node's URL and an unused path for a device."""
    with tempfile.TemporaryDirectory() as temporary:
        cluster = Cluster(binary, Path(temporary), 1)
        try:
            cluster.start(1, settings=settings)
            cluster.operate("app", "deploy", str(folder / "apps"))
            cluster.operate("audit", "enable-proofs")
            yield f"http://{cluster.address(1, 0)}", Path(temporary) / "device"
        finally:
            cluster.kill()


def add_rust(binary: Path, folder: Path) -> None:
    """Compiles client.rs against the release's crate, runs it against the release's node, and keeps what it stored."""
    crate = SOURCE / "crates/client/src/bin/program"
    crate.mkdir(parents=True)
    (crate / "main.rs").write_text(RUST_MAIN)
    (crate / "client.rs").write_text(read_program(folder, "client.rs"))
    # The folder, lock and profile of release-binary.sh, which has compiled the dependencies.
    cache = binary.parent.parent
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        profile = {"CARGO_TARGET_DIR": str(cache / "target"), "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
        run("cargo", "build", "--quiet", "--locked", "--bin", "program", cwd=SOURCE, **profile)
        program = shutil.copy(cache / "target/debug/program", SOURCE)
    with released_node(binary, folder) as (url, device):
        run(program, "store", url, device)
        run(program, "run", url, device.parent)
        shutil.copytree(device, folder / "device")


def compile_program(folder: Path, name: str, caller: str) -> Path:
    """Compiles a program of npm/ against the release's packages. Returns the path of a script with the code `caller`."""
    (SOURCE / name).write_text(read_program(folder, f"npm/{name}"))
    (SOURCE / "main.js").write_text(caller)
    project = {"extends": "./clients/tsconfig.base.json", "compilerOptions": {"types": ["node"]}, "files": [name]}
    (SOURCE / "tsconfig.json").write_text(json.dumps(project))
    run_node("tsc", "-p", SOURCE)
    return SOURCE / "main.js"


def add_ai(binary: Path, folder: Path) -> None:
    """Runs npm/ai-program.ts against the release, and keeps a bundle of `@roomkeeper/ai`."""
    script = compile_program(folder, "ai-program.ts", AI_MAIN)
    with released_node(binary, folder) as (url, _):
        run_node("node", script, url)
    flags = ["--format", "esm", "--minify", "--external", "ai", "--external", "@roomkeeper/client"]
    run_node("rolldown", SOURCE / "clients/ai/dist/index.js", *flags, "--file", folder / "npm/ai.js")


def add_backend(binary: Path, folder: Path) -> None:
    """Runs npm/backend-program.ts against the release, and keeps a bundle of `@roomkeeper/backend`."""
    (SOURCE / "backend-entry.js").write_text(BACKEND_ENTRY)
    script = compile_program(folder, "backend-program.ts", BACKEND_MAIN)
    with released_node(binary, folder) as (url, _):
        run_node("node", script, url)
    flags = ["--format", "esm", "--minify", "--platform", "node"]
    run_node("rolldown", SOURCE / "backend-entry.js", *flags, "--file", folder / "npm/backend.js")


def add_ui(binary: Path, folder: Path) -> None:
    """Runs npm/ui-program.ts in Chromium against the release, and keeps what the chat wrote to `localStorage`."""
    package = SOURCE / "clients/ui"
    for step in ("emoji.js", "bundle.js"):
        run("node", f"scripts/{step}", cwd=package)
    script = compile_program(folder, "ui-program.ts", UI_MAIN)
    with released_node(binary, folder) as (url, _):
        run_node("node", script, url, package / "dist", folder / "device-ts/chat.json", folder.name)


def check_centrifuge(binary: Path, folder: Path) -> None:
    """Runs npm/centrifuge-program.ts against a node of the release that has the settings in npm/centrifuge.json."""
    script = compile_program(folder, "centrifuge-program.ts", CENTRIFUGE_MAIN)
    with released_node(binary, folder, json.loads(read_program(folder, "npm/centrifuge.json"))) as (url, _):
        run_node("node", script, url)


def add_python(binary: Path, folder: Path) -> None:
    """Runs python/program.py with the release's package against the release's node, and keeps the package."""
    read_program(folder, "python/program.py")
    package = SOURCE / "roomkeeper.zip"
    run("git", "archive", "--output", package, f"{folder.name}:clients/python/src")
    key = SOURCE / "token.key"
    run(binary, "token", "key", "--algorithm", "eddsa", "--out", key)
    python = Path(run("tools/python.sh")) / "bin/python"
    with released_node(binary, folder, ACCESS | {"ROOMKEEPER_AUTH_KEYS": f"main EdDSA file:{key}.pub"}) as (url, _):
        run(python, folder / "python/program.py", url, key, PYTHONPATH=str(package), no_proxy="*")
    shutil.copy(package, folder / "python")


def build_packages() -> dict[str, Path]:
    """Builds the release's npm packages. Returns the file of each entry point."""
    entries = {}
    (SOURCE / "node_modules/@roomkeeper").mkdir(parents=True)
    # The other packages import the client.
    for file in sorted(SOURCE.glob("clients/*/package.json"), key=lambda file: (file.parent.name != "typescript", file)):
        package, manifest = file.parent, json.loads(file.read_text())
        # The console is no library.
        if "exports" not in manifest:
            continue
        (SOURCE / "node_modules" / manifest["name"]).symlink_to(package)
        if (own := ROOT / package.relative_to(SOURCE) / "node_modules").exists():
            (package / "node_modules").symlink_to(own)
        if (package / "tsconfig.build.json").exists():
            run_node("tsc", "-p", package / "tsconfig.build.json")
        for path, to in manifest["exports"].items():
            entries[manifest["name"] + path[1:]] = package / (to if isinstance(to, str) else to.get("default") or to["types"])
    for script in ("messenger.ts", "browser.ts"):
        shutil.copy(HERE / script, SOURCE)
    return entries


def write_exports(entries: dict[str, Path], folder: Path) -> None:
    """Lists each entry point, with those of its values that the release's manual names."""
    pages = [SOURCE / "README.md", *SOURCE.glob("docs/*.md"), *SOURCE.glob("clients/*/README.md")]
    words = {word for page in pages if page.name != "changelog.md" for word in re.findall(r"\w+", page.read_text())}
    exports = {}
    for entry, file in entries.items():
        listing = f"console.log(...Object.keys(await import({json.dumps(str(file))})))"
        is_module = file.suffix == ".js" and not entry.endswith(NOT_FOR_NODE)
        names = run("node", "--input-type=module", "--eval", listing).split() if is_module else []
        exports[entry] = [name for name in names if name in words]
    lines = [f"  {json.dumps(entry)}: {json.dumps(names)}" for entry, names in exports.items()]
    (folder / "npm/exports.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


def add_client(binary: Path, folder: Path) -> None:
    """Runs npm/program.ts against the release, and keeps the bundle, and what the SDK stores in folders and in a browser."""
    devices, bundle = folder / "device-ts", SOURCE / "clients/typescript/bundle/client.js"
    shutil.rmtree(devices, ignore_errors=True)
    script = compile_program(folder, "program.ts", NODE_MAIN)
    with released_node(binary, folder) as (url, _):
        run_node("node", script, url, devices / "folder", folder.name)
        run_node("node", SOURCE / "messenger.ts", url, "site", TOKEN_KEY, folder.name, devices / "messenger")
        run_node("node", SOURCE / "browser.ts", url, bundle, devices / "browser", folder.name)
    shutil.copy(bundle, folder / "npm")


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    binary = Path(run("tools/release-binary.sh", sys.argv[1]))
    commit = binary.parent.name
    folder = RELEASES / commit
    folder.mkdir(exist_ok=True)
    SOURCE.mkdir()
    (SOURCE.parent / "node_modules").symlink_to(ROOT / "node_modules")
    run("git", "archive", "--output", SOURCE / "source.tar", commit)
    # --touch: see release-binary.sh.
    run("tar", "--extract", "--touch", "--file", "source.tar", cwd=SOURCE)

    entries = build_packages()
    shutil.copytree(
        SOURCE / "examples/apps", folder / "apps", ignore=shutil.ignore_patterns("*.html", "*.css", "*.js*"), dirs_exist_ok=True
    )

    run(HERE / "data.py", commit, binary, SOURCE)
    if not (folder / "commands.txt").exists():
        run(HERE / "interface.py", commit, binary, SOURCE)
    if not (folder / "npm/exports.json").exists():
        for add in (add_client, add_ai, add_backend, add_ui, check_centrifuge):
            add(binary, folder)
        write_exports(entries, folder)
    if not (folder / "python/roomkeeper.zip").exists():
        add_python(binary, folder)
    if not (folder / "device").exists():
        add_rust(binary, folder)
    print(f"{folder.relative_to(ROOT)} is complete. Continue with the steps in docs/testing.md.")


if __name__ == "__main__":
    main()
