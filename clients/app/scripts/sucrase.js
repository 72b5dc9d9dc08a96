// What the worker needs of Sucrase: TypeScript in, JavaScript out, each line in its place. `npm run sucrase` bundles it into
// crates/sandbox/src/typescript/sucrase.js. Sucrase's own `transform` would bring three more packages, for source maps and options.
import { HelperManager } from "sucrase/dist/esm/HelperManager.js";
import identifyShadowedGlobals from "sucrase/dist/esm/identifyShadowedGlobals.js";
import NameManager from "sucrase/dist/esm/NameManager.js";
import { parse } from "sucrase/dist/esm/parser/index.js";
import { TokenType as tt } from "sucrase/dist/esm/parser/tokenizer/types.js";
import TokenProcessor from "sucrase/dist/esm/TokenProcessor.js";
import RootTransformer from "sucrase/dist/esm/transformers/RootTransformer.js";
import TypeScriptTransformer from "sucrase/dist/esm/transformers/TypeScriptTransformer.js";
import getTSImportedNames from "sucrase/dist/esm/util/getTSImportedNames.js";

/** Sucrase maps every computed member of an enum back to its name. TypeScript does so only for numbers. */
TypeScriptTransformer.prototype.processExplicitValueEnumMember = function (enumName, key, variable) {
  const member = `${enumName}[${key}]`;
  const end = this.tokens.currentToken().rhsEndIndex;
  this.tokens.appendCode(variable === null ? member : `const ${variable} = ${member}`);
  while (this.tokens.currentIndex() < end) this.rootTransformer.processToken();
  this.tokens.appendCode(`; if (typeof ${member} !== "string") ${enumName}[${member}] = ${key};`);
};

/** Returns the `script`, and the first syntax that it gets wrong as `unsupported`: "LINE:COLUMN: why". */
export function strip(code) {
  const { tokens, scopes } = parse(code, false, true, false);
  keepSeparators(code, tokens);
  const nameManager = new NameManager(code, tokens);
  const helperManager = new HelperManager(nameManager);
  const tokenProcessor = new TokenProcessor(code, tokens, false, true, helperManager);
  identifyShadowedGlobals(tokenProcessor, scopes, getTSImportedNames(tokenProcessor));
  const context = { tokenProcessor, scopes, nameManager, importProcessor: null, helperManager };
  const options = { transforms: ["typescript"], disableESTransforms: true };
  const script = new RootTransformer(context, options.transforms, false, options).transform().code;
  return { script, unsupported: findUnsupported(code, tokens, scopes) };
}

/** Sucrase removes a type's semicolon, which may be all that separates the statements around it. */
function keepSeparators(code, tokens) {
  tokens.forEach((token, at) => {
    const next = tokens[at + 1];
    if (token.type === tt.semi && !next.isType && "([`+-/*".includes(code[next.start])) token.isType = false;
  });
}

function findUnsupported(code, tokens, scopes) {
  const text = (at) => (tokens[at] ? code.slice(tokens[at].start, tokens[at].end) : "");
  const isSameLine = (from, to) => !code.slice(tokens[from].end, tokens[to].start).includes("\n");
  const refuse = (at, what, instead) => {
    const lines = code.slice(0, tokens[at].start).split("\n");
    return `${lines.length}:${lines.at(-1).length + 1}: ${what} is not supported: ${instead}`;
  };
  // Index of the end of the last namespace that was judged as a whole.
  let judged = -1;
  const enums = new Set();
  for (let at = 0; at < tokens.length - 1; at++) {
    const { type, isType } = tokens[at];
    const word = text(at);
    if (type === tt.at) return refuse(at, "a decorator", "call its function instead");
    if (type === tt._export && text(at + 1) === "=" && !isType) return refuse(at, "`export =`", "write `export default`");
    if (type === tt._export && text(at + 1) === "import" && text(at + 3) === "=" && !isType) {
      return refuse(at, "`export import`", "write `export const` or `export type`");
    }
    if (word === "enum" && text(at - 1) === "const" && isType) {
      return refuse(at, "a const enum in a namespace or after `declare`", "define it at the top level");
    }
    if (type === tt._enum && !isType && text(at + 2) === "{") {
      // Sucrase declares it with `var`, which leaves a block.
      const contains = (scope, index) => scope.startTokenIndex <= index && index < scope.endTokenIndex;
      const scope = scopes.find((scope) => contains(scope, at));
      const declaration = `${scope.startTokenIndex} ${text(at + 1)}`;
      if (enums.has(declaration)) return refuse(at, "a second declaration of an enum", "merge the two");
      enums.add(declaration);
      if (!scope.isFunctionScope && tokens.some((_, index) => !contains(scope, index) && text(index) === text(at + 1))) {
        return refuse(at, "an enum in a block whose name is also used outside", "rename it");
      }
    }
    if ((type === tt._return || type === tt._yield) && !isType && text(at + 1) === "<") {
      let value = at + 1;
      while (tokens[value].isType) value++;
      if (!isSameLine(at, value)) return refuse(at, `a line break in \`${word} <T>\``, "put the value in parentheses");
    }
    if (at > judged && isType && ["namespace", "module", "global"].includes(word)) {
      let open = word === "global" ? at + 1 : at + 2;
      while (text(open) === ".") open += 2;
      if (text(open) !== "{") continue;
      const isAmbient = text(at - 1) === "declare";
      if (!isAmbient && tokens[at + 1].type !== tt.name) continue;
      judged = closingBrace(tokens, open);
      if (!isAmbient && hasValues(code.slice(tokens[open].end, tokens[judged].start))) {
        return refuse(at, "a namespace with values", "use an object or a separate file");
      }
    }
  }
}

function closingBrace(tokens, open) {
  let depth = 0;
  for (let at = open; ; at++) {
    const { type } = tokens[at];
    if (type === tt.braceL || type === tt.dollarBraceL) depth++;
    if (type === tt.braceR) depth--;
    if (depth === 0 || type === tt.eof) return at;
  }
}

function hasValues(body) {
  try {
    const { script, unsupported } = strip(body);
    const empty = [tt.semi, tt.eof, tt._export, tt.braceL, tt.braceR];
    return unsupported !== undefined || parse(script, false, false, false).tokens.some(({ type }) => !empty.includes(type));
  } catch {
    // Types would have parsed. Throwing would keep a deployed version from loading.
    return true;
  }
}
