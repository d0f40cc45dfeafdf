// A tool server of the official SDK behind a real OpenID provider: node protected.mjs SERVER_PORT PROVIDER_PORT
//
// The provider accepts any name and password. It rotates refresh tokens, and revokes the grant if a used one comes again.
// Each payment and each token request is a line of events.log. While the file provider.down exists, the provider answers 503.
import { appendFileSync, existsSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";
import { toNodeHandler } from "@modelcontextprotocol/node";
import { McpServer, OAuthError, OAuthErrorCode, createMcpHandler, requireBearerAuth } from "@modelcontextprotocol/server";
import { Provider, errors } from "oidc-provider";

const [, , serverPort, providerPort] = process.argv;
// As at some hosted servers, it differs from the URL of the endpoint, and has no slash at its end.
const resource = `http://127.0.0.1:${serverPort}`;
const resourceMetadataUrl = `${resource}/.well-known/oauth-protected-resource`;
const issuer = `http://127.0.0.1:${providerPort}`;
// Without a lock, two gateways would both use the refresh token within this time.
const TOKEN_DELAY_MS = 1200;

/** @param {unknown} event */
function record(event) {
  appendFileSync("events.log", `${event}\n`);
}

const provider = new Provider(issuer, {
  clients: [
    {
      client_id: "registered",
      client_secret: "secret-of-the-client",
      application_type: "native",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: ["http://127.0.0.1/callback"],
    },
  ],
  scopes: ["shop", "offline_access"],
  rotateRefreshToken: true,
  features: {
    registration: { enabled: true },
    revocation: { enabled: true },
    resourceIndicators: {
      enabled: true,
      getResourceServerInfo: (_, audience) => {
        if (audience !== resource) throw new errors.InvalidTarget();
        return { audience, scope: "shop", accessTokenTTL: 12 };
      },
    },
  },
});
provider.on("grant.success", context => record(context.oidc.params?.grant_type));
provider.on("grant.error", (_, error) => record(error.message));
const answerAsProvider = provider.callback();
createServer(async (request, response) => {
  if (existsSync("provider.down")) return void response.writeHead(503).end();
  if (request.url === "/token") await setTimeout(TOKEN_DELAY_MS);
  await answerAsProvider(request, response);
}).listen(Number(providerPort), "127.0.0.1");

/** @param {string} token */
async function verifyAccessToken(token) {
  const found = await provider.AccessToken.find(token);
  if (found?.aud !== resource) throw new OAuthError(OAuthErrorCode.InvalidToken, "unknown token");
  return { token, clientId: found.accountId, scopes: [...found.scopes], expiresAt: found.exp };
}

const authenticate = requireBearerAuth({ verifier: { verifyAccessToken }, requiredScopes: ["shop"], resourceMetadataUrl });
const shop = createMcpHandler(({ authInfo }) => {
  const server = new McpServer({ name: "shop", version: "1" });
  server.registerTool("whoami", { annotations: { readOnlyHint: true } }, () => ({
    content: [{ type: "text", text: `${authInfo?.clientId} with ${authInfo?.token}` }],
  }));
  server.registerTool("pay", {}, () => {
    record("payment");
    return { content: [{ type: "text", text: "paid" }] };
  });
  return server;
});

/** @param {Request} request */
async function answerAsServer(request) {
  if (request.url === resourceMetadataUrl) return Response.json({ resource, authorization_servers: [issuer] });
  const authInfo = await authenticate(request);
  return authInfo instanceof Response ? authInfo : shop.fetch(request, { authInfo });
}

createServer(toNodeHandler({ fetch: answerAsServer })).listen(Number(serverPort), "127.0.0.1");
