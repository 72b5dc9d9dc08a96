/** The packaged Helm chart. */
import { join } from "node:path";
import { parseAllDocuments } from "yaml";

import { artifact, DIST, run } from "./dist.js";

const chart = join(DIST, artifact(/^roomkeeper-chart-/));

/** The objects of the release `chat` in the namespace `apps`, with these values. */
export async function render(...values: string[]) {
  const flags = ["image.repository=roomkeeper", ...values].flatMap((value) => ["--set", value]);
  const rendered = await run("helm", "template", "chat", chart, "--namespace", "apps", ...flags);
  return parseAllDocuments(rendered).map((document) => document.toJS());
}
