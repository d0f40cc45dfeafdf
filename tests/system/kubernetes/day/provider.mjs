// The company's OpenID provider, with the three clients of the guide. People sign in with their first name and any password.
//
//   node provider.mjs PORT

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { Provider } from "oidc-provider";

const GROUPS = new Map([["mira", "g_requesters"], ["fin", "g_finance"], ["olga", "g_ops"]]);
/** @param {string} name */
const claimsOf = name => ({ sub: name, email: `${name}@example.com`, email_verified: true, groups: [GROUPS.get(name)] });
const native = /** @type {const} */ ({ application_type: "native", token_endpoint_auth_method: "none" });

const provider = new Provider("https://login.example.com", {
  clients: [
    { client_id: "quorate-pages", client_secret: "CLIENT_SECRET", redirect_uris: ["https://quorate.example.com/sign-in/callback"] },
    { client_id: "quorate-cli", ...native, grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"], response_types: [] },
    { client_id: "assistant", ...native, grant_types: ["authorization_code", "refresh_token"], redirect_uris: ["http://localhost:8765/callback"] },
  ],
  claims: { openid: ["sub"], email: ["email", "email_verified"], profile: ["name"] },
  scopes: ["processes", "offline_access"],
  findAccount: (_, name) => ({ accountId: name, claims: () => claimsOf(name) }),
  extraTokenClaims: (_, token) => ({ azp: token.clientId, ...("accountId" in token && claimsOf(token.accountId)) }),
  cookies: { keys: [randomUUID()] },
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  features: {
    deviceFlow: { enabled: true },
    resourceIndicators: {
      enabled: true,
      defaultResource: () => "https://quorate.example.com/mcp",
      useGrantedResource: () => true,
      getResourceServerInfo: () => ({ audience: "quorate", scope: "processes", accessTokenFormat: "jwt" }),
    },
  },
});
provider.proxy = true;
provider.listen(Number(process.argv[2]), "127.0.0.1");
