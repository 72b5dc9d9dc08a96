/** The client for pages without a bundler, as `make console` builds it. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { rolldown } from "rolldown";

export const client = fileURLToPath(new URL("../../typescript", import.meta.url));

export async function bundleClient(): Promise<string> {
  const bundle = await rolldown({ input: join(client, "src/index.ts"), cwd: client });
  const { output } = await bundle.generate({ format: "esm", minify: true });
  await bundle.close();
  return output[0].code;
}
