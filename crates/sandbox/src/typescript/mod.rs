//! TypeScript to JavaScript: types are stripped and each line stays in its place, so that errors name the lines of the source.
//!
//! Done by [Sucrase](https://github.com/alangpierce/sucrase) (MIT) inside QuickJS: 170 KB of script, where the parsers that
//! are written in Rust would add dozens of crates to the build. Types are not checked: that is for the author's editor.

use std::cell::OnceCell;

use rquickjs::{Context, Function, Module, Persistent, Runtime};

/// Most memory for one file, in bytes.
const MEMORY_MAX: usize = 256 << 20;

/// Loads Sucrase when the first file needs it.
#[derive(Default)]
pub(crate) struct TypeScript(OnceCell<Sucrase>);

struct Sucrase {
    // Dropped first: it belongs to the runtime.
    strip: Persistent<Function<'static>>,
    context: Context,
}

impl TypeScript {
    /// The JavaScript of a TypeScript file. An error names the file and the line.
    pub(crate) fn strip(&self, path: &str, source: &str) -> Result<String, String> {
        let sucrase = match self.0.get() {
            Some(sucrase) => sucrase,
            None => {
                let loaded = Sucrase::load().map_err(|error| format!("Sucrase does not start: {error}"))?;
                self.0.get_or_init(|| loaded)
            }
        };
        sucrase.context.with(|ctx| {
            let strip = sucrase.strip.clone().restore(&ctx).map_err(|error| error.to_string())?;
            strip.call((source,)).map_err(|error| {
                let thrown = ctx.catch();
                let message = thrown.as_object().and_then(|thrown| thrown.get::<_, String>("message").ok());
                // "Unexpected token (3:14)"
                let message = message.unwrap_or_else(|| error.to_string());
                match message.strip_suffix(')').and_then(|message| message.rsplit_once(" (")) {
                    Some((what, position)) => format!("{path}:{position}: SyntaxError: {what}"),
                    None => format!("{path}: {message}"),
                }
            })
        })
    }
}

impl Sucrase {
    fn load() -> rquickjs::Result<Self> {
        let runtime = Runtime::new()?;
        runtime.set_memory_limit(MEMORY_MAX);
        runtime.set_max_stack_size(crate::STACK_MAX);
        let context = Context::full(&runtime)?;
        let strip = context.with(|ctx| {
            let (module, done) =
                Module::declare(ctx.clone(), "sucrase.js", include_str!("sucrase.js"))?.eval()?;
            done.finish::<()>()?;
            Ok::<_, rquickjs::Error>(Persistent::save(&ctx, module.get::<_, Function>("strip")?))
        })?;
        Ok(Self { strip, context })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_go_and_lines_stay() {
        let source = "import { type A, B } from './b';\ntype T = {\n  a: string;\n};\n\
                      export const f = <X,>(a: X, b?: T): a is X => a! as X;\nenum E { One }\n";
        let script = TypeScript::default().strip("a.ts", source).unwrap();
        assert_eq!(script.lines().count(), source.lines().count(), "{script}");
        assert!(script.lines().nth(4).unwrap().starts_with("export const f = "), "{script}");
        assert!(!script.contains("string"), "{script}");
    }

    #[test]
    fn syntax_error_names_file_and_line() {
        let typescript = TypeScript::default();
        let error = typescript.strip("a.ts", "let a = 1;\nlet b: = 2;\n").unwrap_err();
        assert_eq!(error, "a.ts:2:8: SyntaxError: Unexpected token");
        assert!(typescript.strip("a.ts", "let a: number = 1;").is_ok());
    }
}
