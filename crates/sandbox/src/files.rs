//! The files of an app, as its imports find them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use roomkeeper_types::AppCode;
use rquickjs::loader::{ImportAttributes, Loader, Resolver};
use rquickjs::module::Declared;
use rquickjs::{Ctx, Error, Module};

use crate::origins::Origins;
use crate::time::Stopwatch;
use crate::typescript::TypeScript;

/// What apps import the library as; the second is its package in npm's registry, which test runners find by themselves.
const LIBRARY: [&str; 2] = ["roomkeeper:app", "@roomkeeper/app"];

/// Ends the error of an app that imports a package.
const NEEDS_BUNDLE: &str = "Deploy it with `roomkeeper app deploy`, which bundles packages";

/// Whether an app did not load, with this error, because it imports a package.
#[must_use]
pub fn needs_bundle(error: &str) -> bool {
    error.ends_with(NEEDS_BUNDLE)
}

/// Shared by all contexts of one version of an app: each file is made into a script once.
#[derive(Clone)]
pub(crate) struct Files {
    pub(crate) code: Rc<AppCode>,
    pub(crate) origins: Rc<Origins>,
    scripts: Rc<RefCell<BTreeMap<String, Rc<str>>>>,
    typescript: Rc<TypeScript>,
    time_stripping: Rc<Cell<Duration>>,
    /// Why an import failed last; exceptions hold only 255 bytes.
    failure: Rc<RefCell<Option<String>>>,
    /// Unsupported syntax in the files that were imported.
    unsupported: Rc<RefCell<Vec<String>>>,
}

impl Files {
    pub(crate) fn new(code: AppCode, typescript: Rc<TypeScript>) -> Result<Self, String> {
        let origins = Rc::new(Origins::of(&code)?);
        Ok(Self {
            code: Rc::new(code),
            origins,
            scripts: Rc::default(),
            typescript,
            time_stripping: Rc::default(),
            failure: Rc::default(),
            unsupported: Rc::default(),
        })
    }

    /// The CPU time that the removal of types has taken so far.
    pub(crate) fn time_stripping(&self) -> Duration {
        self.time_stripping.get()
    }

    pub(crate) fn take_failure(&self) -> Option<String> {
        self.failure.take()
    }

    /// Fails if a file that was imported has syntax that would not run as written.
    pub(crate) fn check_syntax(&self) -> Result<(), String> {
        self.unsupported.borrow().first().cloned().map_or(Ok(()), Err)
    }

    /// A file as JavaScript.
    pub(crate) fn script(&self, path: &str) -> Result<Rc<str>, String> {
        if let Some(script) = self.scripts.borrow().get(path) {
            return Ok(script.clone());
        }
        let source = self.code.files.get(path).ok_or_else(|| format!("the app has no file {path}"))?;
        let script = match path.rsplit_once('.') {
            Some((_, "ts")) => {
                let stopwatch = Stopwatch::start();
                let stripped = self.typescript.strip(path, source)?;
                self.time_stripping.update(|time| time + stopwatch.used());
                self.unsupported.borrow_mut().extend(stripped.unsupported);
                stripped.script
            }
            Some((_, "json")) => format!("export default {source}"),
            _ => source.clone(),
        };
        let script: Rc<str> = script.into();
        self.scripts.borrow_mut().insert(path.to_owned(), script.clone());
        Ok(script)
    }

    /// The path of what `base` imports as `name`.
    fn find(&self, base: &str, name: &str) -> Result<String, String> {
        if LIBRARY.contains(&name) {
            return Ok(LIBRARY[0].to_owned());
        }
        find_import(base, name, |path| self.code.files.contains_key(path))
    }

    fn note<T>(&self, result: Result<T, String>, name: &str) -> Result<T, Error> {
        result.map_err(|why| {
            self.failure.replace(Some(why));
            Error::new_loading(name)
        })
    }
}

/// The path of the app's own file that `base` imports as `name`. `has` says which files there are, by their paths from the app's
/// folder.
///
/// # Errors
/// There is none, in words for the app's author.
pub fn find_import(base: &str, name: &str, has: impl Fn(&str) -> bool) -> Result<String, String> {
    if !name.starts_with("./") && !name.starts_with("../") {
        return Err(format!(
            "{base} imports \"{name}\": apps import \"roomkeeper:app\" and files of their own, with ./ before the name. \
                 {NEEDS_BUNDLE}"
        ));
    }
    let mut path: Vec<&str> = base.split('/').collect();
    path.pop();
    for part in name.split('/') {
        match part {
            "." => {}
            ".." if path.pop().is_some() => {}
            ".." => {
                return Err(format!("{base} imports \"{name}\", which is outside of the app's folder"));
            }
            part => path.push(part),
        }
    }
    let path = path.join("/");
    let source = path.strip_suffix(".js").map(|path| format!("{path}.ts"));
    let candidates = [path.clone(), format!("{path}.ts"), format!("{path}.js"), format!("{path}/index.ts")];
    let found = candidates.into_iter().chain(source).find(|path| has(path));
    found.ok_or_else(|| format!("{base} imports \"{name}\", but the app has no file {path} or {path}.ts"))
}

impl Resolver for Files {
    fn resolve<'js>(
        &mut self,
        _: &Ctx<'js>,
        base: &str,
        name: &str,
        _: Option<ImportAttributes<'js>>,
    ) -> Result<String, Error> {
        self.note(self.find(base, name), name)
    }
}

impl Loader for Files {
    fn load<'js>(
        &mut self,
        ctx: &Ctx<'js>,
        path: &str,
        _: Option<ImportAttributes<'js>>,
    ) -> Result<Module<'js, Declared>, Error> {
        let script = self.note(self.script(path), path)?;
        Module::declare(ctx.clone(), path, &*script)
    }
}
