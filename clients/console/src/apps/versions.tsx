import { type ReactNode, useState } from "react";

import { Dialog } from "../ui/dialog.js";
import { size } from "../ui/numbers.js";
import { Problem } from "../ui/problem.js";
import { exactly } from "../ui/time.js";
import { useAction } from "../ui/use-action.js";
import { type Deployment, rollBack } from "./api.js";
import "./versions.css";

interface VersionsProps {
  readonly app: string;
  /** Oldest first. */
  readonly versions: readonly Deployment[];
  readonly onChange: () => void;
}

/** What an app runs now: `v3` or `removed`. */
export function describe(versions: readonly Deployment[]): string {
  const current = versions.at(-1);
  return current === undefined || current.code_of === 0 ? "removed" : `v${current.version}`;
}

/** An app's versions, the newest first, with a rollback to each whose code does not run now. */
export function Versions({ app, versions, onChange }: VersionsProps): ReactNode {
  const [target, setTarget] = useState<number>();
  const current = versions.at(-1);
  const close = () => {
    setTarget(undefined);
    // Also after an error: a rollback that timed out may have happened.
    onChange();
  };
  return (
    <section className="panel versions" aria-labelledby="versions">
      <h2 id="versions">Versions</h2>
      <ol>
        {versions.toReversed().map(({ version, code_of, bytes, by, at_ms }) => (
          <li key={version}>
            <div>
              <p>
                <strong>v{version}</strong> {code_of === 0 ? "removed" : version === current?.version ? "runs" : "kept"}
                {code_of !== 0 && code_of !== version && `, code of v${code_of}`}
                {code_of !== 0 && <span className="hint"> · {size(bytes)}</span>}
              </p>
              <p className="hint">
                {exactly(at_ms)} by {by}
              </p>
            </div>
            {code_of !== 0 && code_of !== current?.code_of && (
              <button type="button" aria-label={`Roll back to v${version} …`} onClick={() => setTarget(version)}>
                Roll back …
              </button>
            )}
          </li>
        ))}
      </ol>
      {target !== undefined && <RollbackDialog app={app} version={target} onClose={close} />}
    </section>
  );
}

interface RollbackProps {
  readonly app: string;
  readonly version: number;
  readonly onClose: () => void;
}

function RollbackDialog({ app, version, onClose }: RollbackProps): ReactNode {
  const { run, isBusy, error } = useAction();
  return (
    <Dialog title={`Roll ${app} back to v${version}?`} onClose={onClose}>
      <p>
        All rooms of {app} run the code of v{version} again, under a new version number. Their rows stay as they are, so that code must be
        able to read what later versions wrote.
      </p>
      <Problem error={error} needs="the role operator or admin" />
      <div className="dialog-buttons">
        <button type="button" onClick={onClose}>
          Cancel
        </button>
        <button type="button" className="primary" aria-disabled={isBusy} onClick={() => run(() => rollBack(app, version).then(onClose))}>
          Roll back
        </button>
      </div>
    </Dialog>
  );
}
