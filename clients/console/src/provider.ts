/** Signing in at an OpenID Connect provider: authorization code flow with PKCE (RFC 7636). A node exchanges the code. */
import { home, scoped } from "./home.js";
import { askForTokens, keep, ProviderError, type Provider } from "./token.js";

/** What this tab remembers while its user is at the provider. */
interface Departure {
  readonly provider: Provider;
  readonly state: string;
  readonly verifier: string;
  /** What the page showed. */
  readonly hash: string;
}

const DEPARTURE_KEY = "roomkeeper.departure";

/** The providers at which people can sign in for this cluster. */
export async function fetchProviders(): Promise<readonly Provider[]> {
  const answer = await fetch(`${home()}/v1/sign-in`, { signal: AbortSignal.timeout(10_000) });
  const { providers } = (await answer.json()) as { providers?: readonly Provider[] };
  return (providers ?? []).filter((provider) => provider.authorization_endpoint !== null && provider.token_endpoint !== null);
}

/** Where providers send users back to. */
function returnAddress(): string {
  return `${home()}/`;
}

function base64url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

function random(): string {
  return base64url(crypto.getRandomValues(new Uint8Array(32)));
}

/** Leaves this page for the provider's. */
export async function leaveFor(provider: Provider): Promise<void> {
  if (!window.isSecureContext) {
    throw new Error("Browsers allow this on https:// and on localhost only.");
  }
  const departure: Departure = { provider, state: random(), verifier: random(), hash: location.hash };
  sessionStorage.setItem(scoped(DEPARTURE_KEY), JSON.stringify(departure));
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(departure.verifier));
  const proof = base64url(new Uint8Array(hash));
  const url = new URL(provider.authorization_endpoint ?? "");
  const query = {
    response_type: "code",
    client_id: provider.client_id,
    redirect_uri: returnAddress(),
    scope: provider.scope,
    state: departure.state,
    ...(provider.pkce ? { code_challenge: proof, code_challenge_method: "S256" } : { nonce: proof }),
  };
  for (const [name, value] of Object.entries(query)) {
    url.searchParams.set(name, value);
  }
  location.assign(url);
}

/** Takes the tokens for the code with which a provider has sent the user back, if one has. */
export async function comeBack(): Promise<void> {
  const answer = new URL(location.href).searchParams;
  const text = sessionStorage.getItem(scoped(DEPARTURE_KEY));
  if (text === null || !answer.has("state")) {
    return;
  }
  // A code works once, also after a reload.
  sessionStorage.removeItem(scoped(DEPARTURE_KEY));
  const { provider, state, verifier, hash } = JSON.parse(text) as Departure;
  history.replaceState(null, "", returnAddress() + hash);
  // Otherwise another site could sign the user in as somebody else, or one provider answer for another (RFC 9207).
  if (answer.get("state") !== state || (answer.get("iss") ?? provider.issuer) !== provider.issuer) {
    throw new ProviderError("This answer is not for the sign-in that was begun here. Try again.");
  }
  const code = answer.get("code");
  if (code === null) {
    throw new ProviderError(answer.get("error_description") ?? answer.get("error") ?? `${provider.name} gave no code.`);
  }
  const grant = { grant_type: "authorization_code", code, redirect_uri: returnAddress(), code_verifier: verifier };
  keep(provider, await askForTokens(provider, grant));
}
