//! Apps as their authors keep them: `clock.ts` is the app `clock`, with the files that it imports.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use roomkeeper_sandbox::find_import;
use roomkeeper_types::{AppCode, AppName};

/// The apps of a folder, or the one in a file.
///
/// Each `.ts` or `.js` file of the folder is an app, but not those in folders within it, those with a further dot in their name
/// (`clock.test.ts`, `types.d.ts`), and those that others import and that export no app.
///
/// # Errors
/// A file cannot be read, its name cannot be an app's, or there is no app.
pub(crate) fn read(path: &Path) -> Result<BTreeMap<AppName, AppCode>> {
    let is_file = path.metadata().with_context(|| format!("cannot read {}", path.display()))?.is_file();
    let folder = of(path);
    let mut apps = BTreeMap::new();
    for entry in if is_file { vec![path.to_owned()] } else { files(path)? } {
        let Some((name, entry)) = entry.file_stem().zip(entry.file_name()) else { continue };
        let (name, entry) = (name.to_string_lossy(), entry.to_string_lossy());
        if !is_file && name.contains('.') {
            continue;
        }
        let app = name.parse::<AppName>().with_context(|| {
            format!("{} is not an app: rename it, or move it into a folder", folder.join(&*entry).display())
        })?;
        apps.insert(app, collect(folder, &entry)?);
    }
    if !is_file {
        let imported: BTreeSet<String> = apps.values().flat_map(imported_files).collect();
        apps.retain(|_, code| {
            !imported.contains(&code.entry) || code.files[&code.entry].contains("export default")
        });
    }
    ensure!(!apps.is_empty(), "there is no app in {}: clock.ts would be the app `clock`", path.display());
    Ok(apps)
}

/// The folder of the apps at `path`, which is that folder or a file in it.
pub(super) fn of(path: &Path) -> &Path {
    if path.is_file() { path.parent().unwrap_or(Path::new("")) } else { path }
}

fn files(folder: &Path) -> Result<Vec<std::path::PathBuf>> {
    let entries = folder.read_dir().with_context(|| format!("cannot read {}", folder.display()))?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let is_source = path.extension().is_some_and(|extension| extension == "ts" || extension == "js");
        if is_source && path.is_file() {
            files.push(path);
        }
    }
    Ok(files)
}

fn imported_files(code: &AppCode) -> impl Iterator<Item = String> {
    code.files.keys().filter(|path| **path != code.entry).cloned()
}

/// A file with all that it imports, and that these import.
fn collect(folder: &Path, entry: &str) -> Result<AppCode> {
    let (mut files, mut open) = (BTreeMap::new(), vec![entry.to_owned()]);
    while let Some(path) = open.pop() {
        if files.contains_key(&path) {
            continue;
        }
        let place = folder.join(&path);
        let source = crate::cli::input::read(&place)?;
        // Of an import that leads nowhere the worker tells the file.
        open.extend(
            imports(&source).filter_map(|name| find_import(&path, name, |it| folder.join(it).is_file()).ok()),
        );
        files.insert(path, source);
    }
    Ok(AppCode { entry: entry.to_owned(), files })
}

/// What a source imports of its own app. Text that looks like an import counts too, which does no harm.
fn imports(source: &str) -> impl Iterator<Item = &str> {
    source.match_indices(['"', '\'']).filter_map(move |(at, quote)| {
        let before = source[..at].trim_end();
        let before = before.strip_suffix('(').unwrap_or(before).trim_end();
        let name = source[at + 1..].split(quote).next()?;
        let is_import = before.ends_with("from") || before.ends_with("import");
        (is_import && name.starts_with('.')).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (path, source) in files {
            let path = folder.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, source).unwrap();
        }
        folder
    }

    fn shown(path: &Path) -> Vec<(String, Vec<String>)> {
        let apps = read(path).unwrap().into_iter();
        apps.map(|(app, code)| (app.to_string(), code.files.into_keys().collect())).collect()
    }

    #[test]
    fn app_has_the_files_that_it_imports() {
        let folder = folder(&[
            ("clock.ts", "import { a } from './lib/a';\nexport * from \"./times.js\"; export default 1"),
            ("lib/a.ts", "import b from '../b.json'; import 'roomkeeper:app'; import './missing'"),
            ("lib/unused.ts", ""),
            ("b.json", "1"),
            ("times.ts", "import type { Clock } from './clock'"),
            ("shop.ts", "import type { Clock } from \"./clock\"; const m = await import ( './lib/a' )"),
            ("clock.test.ts", "import './lib/unused'"),
            ("types.d.ts", ""),
            ("README.md", ""),
        ]);
        let clock = ["b.json", "clock.ts", "lib/a.ts", "times.ts"].map(str::to_owned).to_vec();
        let shop = ["b.json", "clock.ts", "lib/a.ts", "shop.ts", "times.ts"].map(str::to_owned).to_vec();
        assert_eq!(shown(folder.path()), [("clock".to_owned(), clock.clone()), ("shop".to_owned(), shop)]);
        assert_eq!(shown(&folder.path().join("clock.ts")), [("clock".to_owned(), clock)]);
    }

    #[test]
    fn folder_without_apps_says_what_one_is() {
        let of = |files: &[(&str, &str)]| format!("{:#}", read(folder(files).path()).unwrap_err());
        assert!(of(&[("lib/a.ts", "")]).contains("clock.ts would be the app `clock`"));
        assert!(of(&[("my app.ts", "")]).contains("my app.ts is not an app: rename it"));
        assert!(format!("{:#}", read(Path::new("/no/such")).unwrap_err()).contains("cannot read /no/such"));
    }
}
