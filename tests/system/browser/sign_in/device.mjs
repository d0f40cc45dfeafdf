// An OpenID provider where people sign in with a code from another device. It accepts any name and password.
//
//   node device.mjs PORT

import { createServer } from "node:http";
import { Provider } from "oidc-provider";

const port = process.argv[2];
const client = { client_id: "quorate-cli", token_endpoint_auth_method: "none", application_type: "native",
  grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"], redirect_uris: [], response_types: [] };
const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [client],
  features: {
    deviceFlow: { enabled: true },
    revocation: { enabled: true },
    resourceIndicators: {
      enabled: true,
      useGrantedResource: () => true,
      getResourceServerInfo: (_, audience) =>
        ({ audience, scope: "processes", accessTokenFormat: "jwt", accessTokenTTL: 20, jwt: { sign: { alg: "RS256" } } }),
    },
  },
});
createServer(provider.callback()).listen(port, "127.0.0.1");
