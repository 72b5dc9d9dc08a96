import { RoomkeeperProvider, useConnection } from "@roomkeeper/react";
import { useEffect, type ReactNode } from "react";

import type { ClusterMap } from "./api.js";
import { ClusterPage } from "./cluster/page.js";
import { ClientControls, Header } from "./header.js";
import { home } from "./home.js";
import { RoomsPage } from "./rooms/page.js";
import { useRoute } from "./route.js";
import { session, useSession } from "./session.js";
import { SignIn } from "./sign-in.js";
import { useAddress } from "./use-address.js";

/** Where this page came from: the client port serves rooms, the admin port what operators need. */
const isAdminPort = document.documentElement.dataset["port"] === "admin";

export function App(): ReactNode {
  const state = useSession();
  const route = useRoute();
  useEffect(() => session.start(isAdminPort), []);

  if (state.phase === "starting") {
    return <Header page={isAdminPort ? "cluster" : route.page} cluster={undefined} />;
  }
  if (state.phase === "signed-out") {
    return <SignIn refusal={state.refusal} forOperators={isAdminPort} />;
  }
  if (isAdminPort) {
    return (
      <>
        <Header page="cluster" cluster={state.cluster} />
        <ClusterPage access="operator" address={home()} />
      </>
    );
  }
  return (
    <RoomkeeperProvider client={state.client}>
      <ClientPages cluster={state.cluster} />
    </RoomkeeperProvider>
  );
}

/** The pages of the client port. They follow the connection to another node when the one that served them dies. */
function ClientPages({ cluster }: { readonly cluster: ClusterMap | undefined }): ReactNode {
  const route = useRoute();
  const { node } = useConnection();
  const address = useAddress();
  return (
    <>
      <Header page={route.page} cluster={cluster} node={node}>
        <ClientControls />
      </Header>
      {route.page === "cluster" ? <ClusterPage access="client" address={address} /> : <RoomsPage room={route.room} />}
    </>
  );
}
