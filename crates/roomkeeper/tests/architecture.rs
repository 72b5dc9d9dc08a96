//! The workspace's dependency rules: arrows point one way, and each engine is named by one crate only.

#![allow(clippy::unwrap_used, reason = "a test that cannot read the metadata fails")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// Our crates, from the bottom up, and those that each may use. A crate that is not listed fails the test: decide where it stands.
const MAY_USE: &[(&str, &str)] = &[
    ("sabotage", ""),
    ("model", ""),
    ("fair", ""),
    ("types", ""),
    ("platform", ""),
    ("telemetry", "types"),
    ("protocol", "types"),
    ("centrifuge", "types protocol"),
    ("auth", "types"),
    ("ring", "types"),
    ("rows", "types"),
    ("room", "types sabotage rows"),
    ("export", "types platform room"),
    ("search", "types"),
    ("slack", "types"),
    ("tls", "platform"),
    // Its `ring` is the library of ciphers, which has the name of ours.
    ("outbound", "tls ring"),
    ("net", "tls platform"),
    ("sandbox", "types fair platform"),
    // Its `ring` is the library of ciphers, which has the name of ours.
    ("objects", "platform ring"),
    ("storage", "types sabotage telemetry rows platform"),
    ("consensus", "types sabotage telemetry tls net rows storage"),
    ("meta", "types auth rows storage consensus"),
    ("detector", "types tls net consensus"),
    ("datadir", "types telemetry net storage consensus meta"),
    ("planner", "types protocol ring consensus meta"),
    (
        "cluster",
        "types fair sabotage telemetry protocol auth ring room tls net storage consensus meta datadir detector planner platform",
    ),
    // Its `ring` is the library of ciphers, which has the name of ours.
    ("backup", "types ring room export objects storage consensus meta cluster platform net"),
    ("identity", "types sabotage protocol auth cluster"),
    ("relay", "types fair sabotage telemetry protocol auth tls net cluster identity"),
    ("host", "types telemetry net protocol auth fair room export cluster identity relay"),
    ("limits", "types net tls protocol auth fair room cluster host"),
    ("delivery", "types protocol auth fair room cluster identity relay sabotage host limits"),
    (
        "owner",
        "types telemetry net protocol auth fair room search objects cluster identity relay sabotage host limits delivery",
    ),
    ("transfer", "types net protocol auth fair room export cluster relay host limits owner"),
    (
        "client-node",
        "types fair sabotage telemetry protocol auth room net objects identity relay host limits delivery owner",
    ),
    (
        "apps",
        "types fair sabotage telemetry protocol auth room sandbox cluster identity host delivery relay owner outbound net",
    ),
    // Its `ring` is the library of ciphers, which has the name of ours.
    (
        "gateway",
        "types fair telemetry protocol auth ring room export tls net sandbox cluster identity relay host limits delivery owner transfer client-node apps centrifuge",
    ),
    ("monitoring", "types telemetry auth net cluster backup host owner gateway platform"),
    (
        "webhooks",
        "types platform sabotage protocol auth ring room tls net meta cluster host delivery owner gateway outbound",
    ),
    ("services", "types fair telemetry auth room cluster host owner apps outbound gateway"),
    ("erasure", "types protocol auth room export meta cluster relay host owner transfer gateway"),
    ("files", "types auth room objects cluster owner gateway net"),
    ("client", "types platform protocol tls net"),
    ("bench", "platform client"),
    ("cli", "types auth objects meta backup client bench platform tls"),
    (
        "roomkeeper",
        "types sabotage protocol auth tls net sandbox objects datadir cluster backup outbound identity host limits delivery owner transfer gateway monitoring webhooks services erasure files client bench cli platform slack",
    ),
    ("chaos-tests", "types sabotage auth tls client bench"),
    ("comparison", "platform tls net"),
    ("fuzz", "types protocol auth room export search tls meta cluster backup centrifuge"),
];

/// In these crates, no top-level module is part of a cycle of imports. In the others, that holds only for folders.
const LAYERED: &[&str] =
    &["host", "limits", "delivery", "owner", "transfer", "client-node", "apps", "gateway"];

/// Crates from outside that only these of ours may name.
const ONLY: &[(&str, &[&str])] = &[
    ("rocksdb", &["storage"]),
    ("openraft", &["consensus"]),
    ("tonic", &["consensus"]),
    ("prost", &["consensus", "protocol", "centrifuge"]),
    ("hashring", &["ring"]),
    ("rquickjs", &["sandbox"]),
    ("jsonwebtoken", &["auth"]),
    ("ed25519-dalek", &["auth"]),
    ("aes-gcm-siv", &["auth"]),
    ("object_store", &["objects", "backup"]),
    ("opentelemetry", &["monitoring"]),
    ("socket2", &["platform"]),
    ("libc", &["platform"]),
    ("rustls", &["tls"]),
    ("rcgen", &["tls"]),
    ("libcrux-ml-kem", &["tls"]),
    ("rawzip", &["slack"]),
    // Rooms and apps know neither frames nor HTTP.
    ("tokio-tungstenite", &["gateway", "client", "bench", "chaos-tests"]),
    ("http", &["gateway", "relay"]),
    ("h2", &["relay"]),
    // The binary adds the console and some admin routes.
    ("axum", &["gateway", "monitoring", "webhooks", "services", "erasure", "files", "roomkeeper"]),
];

/// What the pure crates must not have: a runtime, files, sockets, randomness.
const IMPURE: &[&str] = &["tokio", "futures", "rand", "rocksdb", "openraft", "tonic", "hyper", "tracing"];
const PURE: &[&str] =
    &["types", "protocol", "centrifuge", "auth", "ring", "rows", "room", "export", "search"];

/// Text that ties code to one system. macOS has no loopback address but 127.0.0.1.
const SYSTEM_SPECIFIC: &[&str] =
    &["\"/proc", "\"/sys/", "/dev/shm", "127.0.0.{", "target_os", "target_vendor", "os::linux", "RLIMIT_AS"];
/// The parts of `nix` that work alike on Linux and macOS. Run `tools/check-targets.sh` when you add one.
const PORTABLE_NIX: &str = "fcntl Flock FlockArg libc atexit sys resource Resource getrlimit setrlimit signal SigHandler SigSet Signal \
    kill socket Shutdown shutdown stat Mode umask time ClockId clock_gettime unistd Pid Uid User errno Errno";

fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(std::env::var("CARGO_MANIFEST_DIR").unwrap())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let ours = |name: &str| name.strip_prefix("roomkeeper-").unwrap_or(name).to_owned();
    let packages = metadata["packages"].as_array().unwrap();
    packages
        .iter()
        .map(|package| {
            let used = package["dependencies"].as_array().unwrap().iter();
            // Tests may use more; what is built may not.
            let used = used.filter(|dependency| dependency["kind"] != "dev");
            let names = used.map(|dependency| ours(dependency["name"].as_str().unwrap()));
            (ours(package["name"].as_str().unwrap()), names.collect())
        })
        .collect()
}

#[test]
fn arrows_point_one_way() {
    let dependencies = dependencies();
    for (name, used) in &dependencies {
        let (_, allowed) = MAY_USE.iter().find(|(listed, _)| listed == name).unwrap_or_else(|| {
            panic!("crate {name} is not in the dependency rules of {}", file!());
        });
        for other in used.iter().filter(|other| dependencies.contains_key(*other)) {
            assert!(allowed.split(' ').any(|allowed| allowed == other), "{name} must not use {other}");
        }
    }
}

#[test]
fn engines_are_named_by_one_crate() {
    for (name, used) in &dependencies() {
        for (engine, owners) in ONLY {
            assert!(
                !used.contains(*engine) || owners.contains(&name.as_str()),
                "{name} must not name {engine}"
            );
        }
    }
}

#[test]
fn pure_crates_have_no_runtime() {
    let dependencies = dependencies();
    for name in PURE {
        let impure: Vec<_> = IMPURE.iter().filter(|other| dependencies[*name].contains(**other)).collect();
        assert!(impure.is_empty(), "{name} is pure and must not use {impure:?}");
    }
}

/// Files below a folder that end in `.rs`.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// The `src` folders of all crates.
fn crate_sources() -> Vec<PathBuf> {
    let crates = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
    crates.map(|folder| folder.unwrap().path().join("src")).filter(|folder| folder.is_dir()).collect()
}

/// For each top-level module of a crate, the others that it names. Tests do not count.
fn module_imports(folder: &Path) -> BTreeMap<String, BTreeSet<String>> {
    let mut imports = BTreeMap::<_, BTreeSet<_>>::new();
    for file in sources(folder) {
        let path = file.strip_prefix(folder).unwrap().with_extension("");
        let module = path.iter().next().unwrap().to_str().unwrap().to_owned();
        let used = imports.entry(module.clone()).or_default();
        if path.file_name().unwrap().to_str().unwrap().contains("test") {
            continue;
        }
        let text = std::fs::read_to_string(&file).unwrap();
        let code = text.lines().take_while(|line| *line != "mod tests {");
        let mut code: String = code.filter(|line| !line.trim_start().starts_with("//")).collect();
        if path == Path::new(&module) || path == Path::new(&module).join("mod") {
            code = code.replace("super::", "crate::");
        }
        for path in code.split("crate::").skip(1) {
            // `crate::fanout::Hub` names one module, `crate::{errors, audit}` several.
            let group = path.strip_prefix('{').and_then(|group| group.split(';').next());
            let paths = group.map_or_else(|| vec![path], |group| group.split(',').map(str::trim).collect());
            let first = |path: &str| {
                path.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap().to_owned()
            };
            used.extend(paths.into_iter().map(first).filter(|other| *other != module));
        }
    }
    imports
}

fn is_layered(folder: &Path) -> bool {
    LAYERED.iter().any(|name| folder.ends_with(format!("{name}/src")))
}

#[test]
fn imports_point_one_way() {
    let mut cycles = Vec::new();
    for folder in crate_sources() {
        let imports = module_imports(&folder);
        for start in imports.keys().filter(|module| is_layered(&folder) || folder.join(module).is_dir()) {
            let (mut paths, mut seen) = (std::collections::VecDeque::from([vec![start]]), BTreeSet::new());
            while let Some(path) = paths.pop_front() {
                for next in
                    imports.get(*path.last().unwrap()).into_iter().flatten().filter(|next| seen.insert(*next))
                {
                    if next == start {
                        cycles.push(format!("{}: {path:?}", folder.display()));
                    }
                    paths.push_back([&path[..], &[next]].concat());
                }
            }
        }
    }
    assert!(cycles.is_empty(), "{cycles:#?}");
}

/// An import of what `lib.rs` exports again would hide its module from `imports_point_one_way`.
#[test]
fn layered_crates_import_from_the_defining_module() {
    for folder in crate_sources().iter().filter(|folder| is_layered(folder)) {
        let imports = module_imports(folder);
        let is_macro = |name: &str| name == "label";
        let used = imports.values().flatten().filter(|name| !name.is_empty() && !is_macro(name));
        let hidden: Vec<_> = used.filter(|name| !imports.contains_key(*name)).collect();
        assert!(hidden.is_empty(), "{}: {hidden:?}", folder.display());
    }
}

/// The lines of code below this path of `crates` that contain one of the texts.
fn lines_with(path: &str, texts: &[&str]) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    let mut found = Vec::new();
    for file in if path.is_dir() { sources(&path) } else { vec![path] } {
        if file.to_str().unwrap().ends_with("_test.rs") {
            continue;
        }
        let text = std::fs::read_to_string(&file).unwrap();
        let code = text.lines().take_while(|line| *line != "mod tests {");
        let code = code.filter(|line| !line.trim_start().starts_with("//"));
        let named = code.filter(|line| texts.iter().any(|text| line.contains(text)));
        found.extend(named.map(|line| format!("{}: {line}", file.display())));
    }
    found
}

/// `MAY_USE` holds the other direction.
#[test]
fn clients_node_reaches_a_room_only_through_its_upstream() {
    let mut found = lines_with("client-node/src", &["LocalRoom", "roomkeeper_room::read", ".view()"]);
    let concrete = lines_with("client-node/src", &["LocalUpstream::", "LinkedUpstream::"]);
    found.extend(concrete.into_iter().filter(|line| !line.contains("Upstream::boxed(")));
    assert!(found.is_empty(), "{found:#?}");
}

/// Only these crates read in steps. A read must not wait for a turn under a lock, and only the locks of `fair` prevent that.
#[test]
fn owner_blocks_only_on_the_locks_of_the_fair_queue() {
    let dependencies = dependencies();
    for name in ["host", "limits", "delivery", "owner", "transfer"] {
        assert!(!dependencies[name].contains("parking_lot"), "{name}");
        let folder = format!("{name}/src");
        let mut found = lines_with(&folder, &["Mutex", "RwLock", "Condvar"]);
        found.retain(|line| line.contains("std::sync"));
        found.extend(lines_with(&folder, &["blocking_lock", "blocking_read", "blocking_write"]));
        assert!(found.is_empty(), "{found:#?}");
    }
}

#[test]
fn neither_side_has_public_fields() {
    for file in ["owner/src/rooms.rs", "client-node/src/node.rs"] {
        let mut found = lines_with(file, &["    pub "]);
        found.retain(|line| !line.contains(" fn "));
        assert!(found.is_empty(), "{found:#?}");
    }
}

#[test]
fn pipeline_decides_without_io() {
    let impure = ["async", "::now()", ".elapsed()", ".lock()", "tokio::sync", "spawn"];
    let mut found = lines_with("client-node/src/pipeline/machine", &impure);
    found.extend(lines_with("client-node/src/pipeline/machine", &["crate::"]));
    found.extend(lines_with("host/src/order.rs", &impure));
    assert!(found.is_empty(), "{found:#?}");
}

fn is_portable(line: &str) -> bool {
    let line = line.replace("unix::", "");
    let paths = line.split("nix::").skip(1).map(|rest| rest.split(['(', ';']).next().unwrap());
    let mut names =
        paths.flat_map(|path| path.split([':', '{', '}', ',', ' '])).filter(|name| !name.is_empty());
    names.all(|name| PORTABLE_NIX.split(' ').any(|portable| portable == name))
        && !SYSTEM_SPECIFIC.iter().any(|text| line.contains(text))
}

/// Tests do not count: they run on Linux.
#[test]
fn only_the_platform_crate_depends_on_the_system() {
    let mut found = Vec::new();
    for folder in crate_sources().iter().filter(|folder| !folder.ends_with("platform/src")) {
        for file in sources(folder) {
            if file.file_name().unwrap().to_str().unwrap().contains("test") {
                continue;
            }
            let text = std::fs::read_to_string(&file).unwrap();
            let code = text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
            let code = code.filter(|line| !line.starts_with("//") && !line.starts_with("#[cfg(all(test,"));
            found.extend(
                code.filter(|line| !is_portable(line)).map(|line| format!("{}: {line}", file.display())),
            );
        }
    }
    assert!(found.is_empty(), "move these into crates/platform: {found:#?}");
}

/// What `docs/architecture.md` names is there. It leaves `crates/` and `src/` out of paths.
#[test]
fn files_that_the_guide_names_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folders = ["crates", "chaos-tests"].map(|folder| sources(&root.join(folder)));
    let files: Vec<String> = folders.concat().iter().map(|file| format!("/{}", file.display())).collect();
    let guide = std::fs::read_to_string(root.join("docs/architecture.md")).unwrap();
    let named = guide.split('`').skip(1).step_by(2);
    let missing: Vec<&str> = named
        .filter(|name| name.ends_with(".rs") || (name.ends_with('/') && !name.contains(' ')))
        .filter(|name| {
            let path = format!("/{name}");
            !files.iter().any(|file| file.contains(&path) || file.replace("/src/", "/").contains(&path))
        })
        .collect();
    assert!(missing.is_empty(), "docs/architecture.md names what is not there: {missing:?}");
}

/// `docs/security.md` names a test for each attack. Those are there, whatever they are called by now.
#[test]
fn tests_that_the_threat_model_names_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let files = ["crates", "chaos-tests"].map(|folder| sources(&root.join(folder))).concat();
    let code: String = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let model = std::fs::read_to_string(root.join("docs/security.md")).unwrap();
    let is_test = |name: &&str| {
        name.matches('_').count() > 2 && !name.contains(|c: char| !(c.is_ascii_alphanumeric() || c == '_'))
    };
    let named: Vec<&str> = model.split('`').skip(1).step_by(2).filter(is_test).collect();
    assert!(named.len() > 30, "{named:?}");
    let missing: Vec<&str> =
        named.into_iter().filter(|name| !code.contains(&format!("fn {name}("))).collect();
    assert!(missing.is_empty(), "docs/security.md names tests that are not there: {missing:?}");
}

/// An iterator of RocksDB that meets an unreadable block just ends. `rocks::walk` asks for its status; other code that made
/// one could take half of the rows for all of them.
#[test]
fn one_function_makes_iterators_of_rocksdb() {
    let makers = ["iterator(", "iterator_opt(", "iterator_cf(", "iterator_cf_opt("];
    let storage = Path::new(env!("CARGO_MANIFEST_DIR")).join("../storage/src");
    let found: Vec<String> = sources(&storage)
        .iter()
        .flat_map(|path| {
            let text = std::fs::read_to_string(path).unwrap();
            let lines = text.lines().map(str::to_owned).collect::<Vec<_>>();
            let path = path.strip_prefix(&storage).unwrap().display().to_string();
            lines.into_iter().zip(1..).map(move |(line, number)| (path.clone(), number, line))
        })
        .filter(|(_, _, line)| makers.iter().any(|maker| line.contains(maker)))
        .map(|(path, number, line)| format!("{path}:{number}: {}", line.trim()))
        .collect();
    assert_eq!(found.len(), 1, "{found:#?}");
    assert!(found[0].starts_with("rocks.rs:") && found[0].contains("db.raw_iterator_cf_opt("), "{found:#?}");
}
