// `node --import @roomkeeper/app/register --test` finds "roomkeeper:app" in tests.
import { registerHooks } from "node:module";

const APP = { url: new URL("./index.js", import.meta.url).href, shortCircuit: true };

registerHooks({ resolve: (specifier, context, next) => (specifier === "roomkeeper:app" ? APP : next(specifier, context)) });
