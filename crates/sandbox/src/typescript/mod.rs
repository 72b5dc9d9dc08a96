//! TypeScript to JavaScript: types are stripped and each line stays in its place, so that errors name the lines of the source.
//!
//! Done by [Sucrase](https://github.com/alangpierce/sucrase) (MIT) inside QuickJS: 170 KB of script, where the parsers that
//! are written in Rust would add dozens of crates to the build. Types are not checked: that is for the author's editor.

use std::cell::OnceCell;

use rquickjs::{Context, Function, Module, Object, Persistent, Runtime};

/// Most memory for one file, in bytes.
const MEMORY_MAX: usize = 256 << 20;

/// Loads Sucrase when the first file needs it.
#[derive(Default)]
pub(crate) struct TypeScript(OnceCell<Sucrase>);

/// A file without its types.
#[derive(Debug)]
pub(crate) struct Stripped {
    pub(crate) script: String,
    /// The first syntax that the script lacks or gets wrong, with file and line.
    pub(crate) unsupported: Option<String>,
}

struct Sucrase {
    // Dropped first: it belongs to the runtime.
    strip: Persistent<Function<'static>>,
    context: Context,
}

impl TypeScript {
    /// The JavaScript of a TypeScript file. An error names the file and the line.
    pub(crate) fn strip(&self, path: &str, source: &str) -> Result<Stripped, String> {
        let sucrase = match self.0.get() {
            Some(sucrase) => sucrase,
            None => {
                let loaded = Sucrase::load().map_err(|error| format!("Sucrase does not start: {error}"))?;
                self.0.get_or_init(|| loaded)
            }
        };
        sucrase.context.with(|ctx| {
            let strip = sucrase.strip.clone().restore(&ctx).map_err(|error| error.to_string())?;
            let stripped = strip.call::<_, Object>((source,)).and_then(|result| {
                let unsupported: Option<String> = result.get("unsupported")?;
                Ok(Stripped {
                    script: result.get("script")?,
                    unsupported: unsupported.map(|why| format!("{path}:{why}")),
                })
            });
            stripped.map_err(|error| {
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
        let script = TypeScript::default().strip("a.ts", source).unwrap().script;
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

    #[test]
    fn syntax_that_the_script_gets_wrong_is_reported() {
        let typescript = TypeScript::default();
        for source in [
            "namespace A { export const b = 1; }",
            "export namespace A.B { export function f() {} }",
            "module A { export class B {} }",
            "namespace A { export namespace B { export enum C { D } } }",
            "namespace A { type T = `${1}`; console.log(1); }",
            "declare const enum A { B }",
            "declare namespace A { const enum B { C } }",
            "export = 1;",
            "enum A { B } enum A { C = B + 1 }",
            "@sealed class A {}",
            "export import a = B.c;",
            "enum A { B } { enum A { C } }",
            "function f() { return <number>\n1; }",
        ] {
            let unsupported = typescript.strip("a.ts", source).unwrap().unsupported;
            assert!(unsupported.is_some_and(|why| why.starts_with("a.ts:1:")), "{source}");
        }
    }

    #[test]
    fn other_syntax_keeps_its_meaning() {
        let typescript = TypeScript::default();
        let runtime = Runtime::new().unwrap();
        for source in [
            "namespace A { export type B = 1; export interface C { d: 1 } namespace E {} } 3",
            "declare namespace A { namespace B { const c: 1; } } declare global { namespace D { let e: 1; } } 3",
            "type A = { module: { a: 1 }; namespace: { b: 1 } }; const namespace = 3; namespace",
            "enum A { B = 1, C } const enum D { E = A.C + 1 } D.E",
            "enum A { B = 'b', C = B, 'd-' = `d` } Object.values(A).length",
            "enum A { Ten = 10 } A[10].length",
            "(() => { enum A { B = 3 } return A.B; })()",
            "class A { constructor(public b: number) {} } class C extends A { constructor(readonly d = 2) { super(1); } } new C().b + new C().d",
            "abstract class A { abstract b: 1; declare c: 1; d(): 3; d() { return 3; } } new (class extends A {})().d()",
            "const a = { b: 3 }; import c = a.b; c satisfies number",
            "let a = 1\ntype B = 1\n;[a] = [3]\na",
        ] {
            let Stripped { script, unsupported } = typescript.strip("a.ts", source).unwrap();
            assert_eq!(unsupported, None, "{source}");
            let value = Context::full(&runtime).unwrap().with(|ctx| ctx.eval::<i32, _>(script).ok());
            assert_eq!(value, Some(3), "{source}");
        }
    }
}
