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

from release_cluster import ACCESS, Cluster

ROOT = Path(__file__).resolve().parents[3]
RELEASES = ROOT / "chaos-tests/tests/releases"
# Outside the clone: cargo would add the clone's flags to the release's, and compile all dependencies again.
SCRATCH = tempfile.TemporaryDirectory()
SOURCE = Path(SCRATCH.name) / "source"
RUST_TESTS = ROOT / "chaos-tests/tests/e2e/smoke/clients.rs"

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
import { cpSync } from "node:fs";
import { WebSocket } from "ws";
import * as sdk from "./clients/typescript/bundle/client.js";
import { fileStorage } from "@roomkeeper/client/node";
import { open, run, store } from "./program.js";

const [url, device, key] = process.argv.slice(2);
const setting = { sdk, options: { url, WebSocket }, key };
await store(setting, fileStorage(device));
cpSync(device, `${device}-copy`, { recursive: true });
await open(setting, fileStorage(`${device}-copy`));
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
import * as backend from "@roomkeeper/backend";
import { run } from "./backend-program.js";

await run({ writer: backend, reader: backend, url: process.argv[2], key: "site" });
"""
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
            if (folder / "apps").exists():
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
        if device.exists():
            shutil.copytree(device, folder / "device", dirs_exist_ok=True)
        run(program, "run", url, device)
    with RUST_TESTS.open("a") as tests:
        tests.write(f'program!(release_{folder.name}, "../../releases/{folder.name}/client.rs");\n')


def copy_declarations(file: Path, target: Path, copied: set[Path]) -> dict[str, str]:
    """Copies a .d.ts file with those it imports. Returns its exports, each with the first line of its declaration."""
    text = file.read_text()
    target.mkdir(parents=True, exist_ok=True)
    # Later releases may add error codes, and an opaque type is equal only to itself.
    text = re.sub(r"(type ErrorCode =)", r'\1 import("@roomkeeper/client").ErrorCode |', text)
    text = re.sub(r"interface (App<[^\n]*>) \{\n.*?^\}", r'type \1 = import("@roomkeeper/app").App<On, Views>;', text, flags=re.M | re.S)
    # Inference subtracts `Record<…>` from `On & Record<…>` only if both sides have the same one. So a released function type that fits
    # today's becomes today's; one that does not fit stays, and fails the check.
    today = r'import("@roomkeeper/app").\1'
    text = re.sub(r"& Record<string, (Handler|View)>", rf"& Record<string, \1 extends {today} ? {today} : \1>", text)
    # A class with private members is equal only to itself too.
    text = re.sub(r"^ +(#private|private (?!constructor).*);\n", "", text, flags=re.M)
    (target / file.name).write_text(text)
    copied.add(file)
    exports = {
        match[2]: match[1] for match in re.finditer(r"^export (?:declare )?((?:class|function|const|interface|type) (\w+).*)", text, re.M)
    }
    for statement, names, module in re.findall(r'^(import|export) (?:type )?(\*|\{.*?\}) from "(\..*)\.js"', text, re.M):
        imported = (file.parent / f"{module}.d.ts").resolve()
        # Files may import each other.
        if statement == "import" and imported in copied:
            continue
        theirs = copy_declarations(imported, (target / module).resolve().parent, copied)
        if statement == "export":
            exports |= theirs if names == "*" else {name: theirs[name] for name in re.findall(r"(\w+)\s*[,}]", names)}
    return exports


def type_arguments(declaration: str) -> str:
    """Returns `<any, …>` with one argument for each parameter of a generic type, and nothing for another type."""
    if not re.match(r"\w+ \w+<", declaration):
        return ""
    depth = 0
    arguments = ["any"]
    for sign in re.findall(r"[][<>(){},]", declaration.replace("=>", "")):
        depth += (sign in "<([{") - (sign in ">)]}")
        if depth == 0:
            break
        if sign == "," and depth == 1:
            arguments.append("any")
    return f"<{', '.join(arguments)}>"


def write_exports(packages: dict[Path, dict[str, str]], entries: dict[str, list[str]], npm: Path) -> None:
    """Writes exports.ts, which compiles only if today's values fit the released types, and today's types have the released members."""
    imports, values, types = [], [], []
    for package, modules in packages.items():
        for specifier, declarations in modules.items():
            today, file = re.sub(r"\W", "_", specifier.removeprefix("@roomkeeper/")), package / declarations
            imports.append(f'import * as {today} from "{specifier}";')
            imports.append(f'import type * as released_{today} from "./{package.name}/{file.name.removesuffix(".d.ts")}.js";')
            for name, declaration in copy_declarations(file, npm / package.name, set()).items():
                if declaration.startswith(("interface", "type")):
                    used = name + type_arguments(declaration)
                    types.append(f"  Has<{today}.{used}, keyof released_{today}.{used}>,")
                else:
                    values.append(f'  "{specifier} {name}": {today}.{name} satisfies typeof released_{today}.{name},')
    lines = ["// Written by chaos-tests/tests/record-release/add.py.", *imports, f"export const entries = {json.dumps(entries)};"]
    lines += ["export const values = {", *values, "};", "type Has<Today, Members extends keyof Today> = Members;"]
    (npm / "exports.ts").write_text("\n".join([*lines, "export type Types = [", *types, "];\n"]))


def compile_program(folder: Path, name: str, caller: str) -> Path:
    """Compiles a program of npm/ against the release's packages. Returns the path of a script with the code `caller`."""
    (SOURCE / name).write_text(read_program(folder, f"npm/{name}"))
    (SOURCE / "main.js").write_text(caller)
    # Releases up to 0.6 have it at the top.
    base = next(path for path in ("./clients/tsconfig.base.json", "./tsconfig.base.json") if (SOURCE / path).exists())
    project = {"extends": base, "compilerOptions": {"types": ["node"]}, "files": [name]}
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
    script = compile_program(folder, "backend-program.ts", BACKEND_MAIN)
    with released_node(binary, folder) as (url, _):
        run_node("node", script, url)
    flags = ["--format", "esm", "--minify", "--platform", "node"]
    run_node("rolldown", SOURCE / "clients/backend/dist/index.js", *flags, "--file", folder / "npm/backend.js")


def add_ui(binary: Path, folder: Path) -> None:
    """Runs npm/ui-program.ts in Chromium against the release, and keeps what the chat wrote to `localStorage`."""
    package = SOURCE / "clients/ui"
    run_node("env", f"--chdir={package}", "node", "scripts/bundle.js")
    script = compile_program(folder, "ui-program.ts", UI_MAIN)
    with released_node(binary, folder) as (url, _):
        run_node("node", script, url, package / "dist", folder / "npm/ui-device.json", folder.name)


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


def add_npm(binary: Path, folder: Path) -> None:
    """Runs npm/program.ts against the release, and keeps what it stored, the bundle and the packages' declarations."""
    npm, packages, entries = folder / "npm", {}, {}
    (SOURCE / "node_modules/@roomkeeper").mkdir(parents=True)
    # The other packages import the client.
    for file in sorted(SOURCE.glob("clients/*/package.json"), key=lambda file: file.parent.name != "typescript"):
        package, manifest = file.parent, json.loads(file.read_text())
        # The console is no library.
        if "exports" not in manifest:
            continue
        name, exports = manifest["name"], manifest["exports"]
        (SOURCE / "node_modules" / name).symlink_to(package)
        if (package / "tsconfig.build.json").exists():
            run_node("tsc", "-p", package / "tsconfig.build.json", "--removeComments")
        entries[name] = list(exports)
        packages[package] = {name + path[1:]: to["types"] for path, to in exports.items() if isinstance(to, dict) and "default" in to}
    script = compile_program(folder, "program.ts", NODE_MAIN)
    with released_node(binary, folder) as (url, device):
        run_node("node", script, url, device, folder.name)
        shutil.copytree(device, npm / "device", dirs_exist_ok=True)
    shutil.copy(SOURCE / "clients/typescript/bundle/client.js", npm)
    if (SOURCE / "clients/ai").exists():
        add_ai(binary, folder)
    if (SOURCE / "clients/backend").exists():
        add_backend(binary, folder)
    if (SOURCE / "clients/ui").exists():
        add_ui(binary, folder)
    if (SOURCE / "docs/centrifuge.md").exists():
        check_centrifuge(binary, folder)
    write_exports(packages, entries, npm)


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

    if not (folder / "three.tar.gz").exists():
        run("chaos-tests/tests/record-release/data.py", commit, binary)
    if not (folder / "commands.txt").exists():
        run("chaos-tests/tests/record-release/interface.py", commit, binary, SOURCE)
    for app in SOURCE.glob("examples/apps/*.ts"):
        (folder / "apps").mkdir(exist_ok=True)
        shutil.copy(app, folder / "apps")
    if (SOURCE / "clients").exists() and not (folder / "npm/exports.ts").exists():
        add_npm(binary, folder)
    if (SOURCE / "clients/python").exists() and not (folder / "python/roomkeeper.zip").exists():
        add_python(binary, folder)
    if f"release_{commit}" not in RUST_TESTS.read_text():
        add_rust(binary, folder)
    print(f"{folder.relative_to(ROOT)} is complete. Add {commit} to docs/upgrades.md, run `make verify`, and commit.")


if __name__ == "__main__":
    main()
