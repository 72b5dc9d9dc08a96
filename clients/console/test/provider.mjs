/**
 * An OpenID Connect provider for tests, `node provider.mjs PORT KEY ORIGIN…`: everybody signs in with any name, and belongs to the staff.
 * KEY begins the names of its keys, which are new each time. At web pages of these origins people sign in as the client `console`, and without a
 * browser as `terminal`.
 */
import { generateKeyPairSync } from "node:crypto";

import Provider from "oidc-provider";

const [port, key, ...origins] = process.argv.slice(2);

const jwk = (kid, ...kind) => ({ ...generateKeyPairSync(...kind).privateKey.export({ format: "jwk" }), kid: `${key}-${kid}`, use: "sig" });

/** Audiences of access tokens, and by what the provider signs these. Nodes know neither the second nor PS256. */
const SERVICES = { "urn:rooms": "ES256", "urn:mail": "ES256", "urn:rooms:ps256": "PS256" };

const provider = new Provider(`http://127.0.0.1:${port}`, {
  jwks: { keys: [jwk("rsa", "rsa", { modulusLength: 2048 }), jwk("ec", "ec", { namedCurve: "P-256" })] },
  clients: [
    {
      client_id: "console",
      client_secret: "secret of the console",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: origins.map((origin) => `${origin}/`),
    },
    {
      client_id: "terminal",
      client_secret: "secret of the terminal",
      grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"],
      redirect_uris: [],
      response_types: [],
    },
    { client_id: "robot", client_secret: "secret", grant_types: ["client_credentials"], redirect_uris: [], response_types: [] },
  ],
  cookies: { keys: ["not a secret"] },
  claims: { openid: ["sub", "groups"] },
  conformIdTokenClaims: false,
  // So that the page renews one while a test looks on.
  ttl: { IdToken: 10, AccessToken: 60, ClientCredentials: 60 },
  features: {
    deviceFlow: { enabled: true },
    clientCredentials: { enabled: true },
    resourceIndicators: {
      enabled: true,
      getResourceServerInfo: (_, service) => ({
        scope: "",
        audience: service.replace(":ps256", ""),
        accessTokenFormat: "jwt",
        jwt: { sign: { alg: SERVICES[service] } },
      }),
    },
  },
  extraTokenClaims: () => ({ groups: ["staff"] }),
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["staff"] }) }),
  // Nobody is asked for consent, and all may stay signed in.
  issueRefreshToken: (_, client) => client.grantTypeAllowed("refresh_token"),
  async loadExistingGrant({ oidc }) {
    const grant = new oidc.provider.Grant({ clientId: oidc.client.clientId, accountId: oidc.session.accountId });
    grant.addOIDCScope("openid");
    await grant.save();
    return grant;
  },
});

provider.listen(Number(port), "127.0.0.1");
