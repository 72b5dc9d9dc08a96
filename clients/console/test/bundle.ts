/** The client for pages without a bundler, as `make console` builds it. */
import { join } from "node:path";

import { rolldown } from "rolldown";

export const client = join(import.meta.dirname, "../../typescript");

export async function bundleClient(): Promise<string> {
  const bundle = await rolldown({ input: join(client, "src/index.ts"), cwd: client });
  const { output } = await bundle.generate({ format: "esm", minify: true });
  await bundle.close();
  return output[0].code;
}
