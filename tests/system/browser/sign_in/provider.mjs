// Three OpenID providers: the second issues opaque tokens, the others JSON Web Tokens. SIGHUP replaces their signing keys.
// People sign in with their subject, an opaque UUID as at real providers, and any password.
//
//   node provider.mjs PAGES_URL MORE_GROUPS PORT PORT PORT

import { createHash, generateKeyPairSync, randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { Provider } from "oidc-provider";

const [pages, moreGroups, ...ports] = process.argv.slice(2);
const teams = Array.from({ length: Number(moreGroups) }, (_, index) => (index ? `Team ${randomUUID()}` : "Finance Approvers"));
// The same as in provider_sign_in.mjs.
const subject = email => createHash("md5").update(email).digest("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
const accounts = Object.fromEntries([
  ["mira@example.com", "Mira Lee", "g_requesters"], ["fin@example.com", "Fin Berg", "g_finance"],
  ["pia@example.com", "Pia Krüger", "g_finance"], ["ops@example.com", "Olga Ruiz", "g_ops"],
].map(([email, name, group]) => [subject(email), { email, email_verified: true, name, groups: [group, ...teams] }]));
const client = (client_id, grant_types, more) =>
  ({ client_id, client_secret: `secret of ${client_id}`, grant_types, redirect_uris: [], response_types: [], ...more });

function provider(port, accessTokenFormat) {
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
  const getResourceServerInfo = (_, audience, { clientId }) => ({
    audience, accessTokenFormat, scope: "processes", jwt: { sign: { alg: "RS256" } },
    accessTokenTTL: audience.endsWith("short") ? 1 : clientId === "assistant" ? 5 : 600,
  });
  return new Provider(`http://127.0.0.1:${port}`, {
    clients: [client("screening-agent", ["client_credentials"]), client("quorate", []), client("pages", ["authorization_code"], {
      response_types: ["code"], redirect_uris: [`${pages}/sign-in/callback`], post_logout_redirect_uris: [`${pages}/sign-in`],
    }), {
      client_id: "assistant", application_type: "native", token_endpoint_auth_method: "none",
      grant_types: ["authorization_code", "refresh_token"], redirect_uris: ["http://127.0.0.1/callback"],
    }],
    claims: { openid: ["sub"], email: ["email", "email_verified"], profile: ["name"], groups: ["groups"] },
    findAccount: (_, id) => accounts[id] && { accountId: id, claims: () => ({ sub: id, ...accounts[id] }) },
    extraTokenClaims: (_, token) => token.accountId && (token.clientId === "assistant" ? { groups: ["g_ops"] } : accounts[token.accountId]),
    cookies: { keys: [randomUUID()] },
    jwks: { keys: [{ ...key, kid: randomUUID(), alg: "RS256", use: "sig" }] },
    scopes: ["processes", "offline_access"],
    features: {
      devInteractions: { enabled: true },
      clientCredentials: { enabled: true },
      introspection: { enabled: true, allowedPolicy: (_, client) => client.clientId === "quorate" },
      revocation: { enabled: true },
      resourceIndicators: { enabled: true, getResourceServerInfo },
    },
  });
}

for (const [index, port] of ports.entries()) {
  const format = index === 1 ? "opaque" : "jwt";
  let handler = provider(port, format).callback();
  process.on("SIGHUP", () => (handler = provider(port, format).callback()));
  createServer((request, response) => handler(request, response)).listen(port, "127.0.0.1");
}
