import { type ReactNode, useEffect, useMemo } from "react";

import type { ClusterMap } from "../api.js";
import { type AppsRoute, toApp } from "../route.js";
import { Problem } from "../ui/problem.js";
import { useEndpoint } from "../use-address.js";
import { useAnswer } from "../use-answer.js";
import { fetchApps } from "./api.js";
import { Logs } from "./logs.js";
import { RoomState } from "./room-state.js";
import { describe, Versions } from "./versions.js";
import "./page.css";

const EVERY_MS = 3_000;

/** The admin port's page: the deployed apps, and one app's versions, logs and rooms. */
export function AppsPage({ route, cluster }: { readonly route: AppsRoute; readonly cluster: ClusterMap | undefined }): ReactNode {
  const { value: apps, error, reload } = useAnswer(fetchApps, EVERY_MS);
  // The admin port serves no rooms.
  const url = cluster?.nodes.find(({ node }) => node === cluster.node)?.url;
  const endpoint = useMemo(() => (url === undefined ? undefined : { url, user: undefined }), [url]);
  const app = route.app ?? apps?.keys().next().value;
  const versions = app === undefined ? undefined : apps?.get(app);
  useTitle(app);
  return (
    <main className="apps-page">
      <h1>Apps</h1>
      <Problem error={error} needs="a cluster role" />
      {apps?.size === 0 && (
        <section className="panel">
          <p>No app is deployed. Deploy one from a terminal:</p>
          <pre>roomkeeper app deploy clock.ts</pre>
        </section>
      )}
      {apps !== undefined && apps.size > 0 && (
        <nav aria-label="Apps">
          {Array.from(apps, ([name, versions]) => (
            <a key={name} className="button" href={toApp(name)} aria-current={name === app ? "page" : undefined}>
              {name} <span className="hint">{describe(versions)}</span>
            </a>
          ))}
        </nav>
      )}
      {app !== undefined && apps !== undefined && versions === undefined && <p className="error">There is no app named {app}.</p>}
      {app !== undefined && versions !== undefined && (
        <div key={app} className="apps-panels">
          <Versions app={app} versions={versions} onChange={reload} />
          <Logs app={app} />
          {endpoint ? (
            <RoomState endpoint={endpoint} app={app} room={route.room} isAdminPort />
          ) : (
            <p className="error">The node did not tell its client URL. Reload the page to see rows and timers.</p>
          )}
        </div>
      )}
    </main>
  );
}

/** The client port's page: a room's state, and the way to the rest. `admin` is the admin port's origin, if the browser reaches it. */
export function ClientAppsPage({ route, admin }: { readonly route: AppsRoute; readonly admin: string | undefined }): ReactNode {
  const endpoint = useEndpoint();
  useTitle(route.app);
  return (
    <main className="apps-page">
      <h1>Apps</h1>
      <RoomState endpoint={endpoint} app={route.app} room={route.room} isAdminPort={false} />
      <section className="panel">
        <h2>Versions and logs</h2>
        {admin === undefined ? (
          <>
            <p>Only operators see them, on the admin port of any node. This browser cannot reach it without a tunnel:</p>
            <pre>ssh -L 7702:127.0.0.1:7702 NODE</pre>
          </>
        ) : (
          <p>
            Operators see them <a href={`${admin}/${location.hash}`}>on the admin port</a>.
          </p>
        )}
      </section>
    </main>
  );
}

function useTitle(app: string | undefined): void {
  useEffect(() => {
    document.title = `${app ?? "Apps"} · Roomkeeper`;
    return () => {
      document.title = "Roomkeeper";
    };
  }, [app]);
}
