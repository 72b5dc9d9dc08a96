import { join } from "node:path";

/** Makes a bundler or Vitest use React 18. */
export const REACT_18: Record<string, string> = {
  react: join(import.meta.dirname, "node_modules/react"),
  "react-dom": join(import.meta.dirname, "node_modules/react-dom"),
};
