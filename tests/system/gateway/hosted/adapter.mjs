// Stands between the conformance suite and a gateway: node adapter.mjs PORT GATEWAY_PORT TOKEN PREFIX
//
// The suite sends no token, and knows tools and prompts without the prefix of their server. All else passes as it is.
import { createServer, request as send } from "node:http";
import { text } from "node:stream/consumers";

const [, , port, gatewayPort, token, prefix] = process.argv;

createServer(async (request, response) => {
  const body = (await text(request)).replace(/("name":\s*")(?=test_|json_schema_)/g, `$1${prefix}`);
  const { headers, method, url: path } = request;
  headers.authorization = `Bearer ${token}`;
  headers["content-length"] = String(Buffer.byteLength(body));
  delete headers["transfer-encoding"];
  headers["mcp-name"] &&= String(headers["mcp-name"]).replace(/^(?=test_|json_schema_)/, prefix);
  const forwarded = send({ host: "127.0.0.1", port: gatewayPort, method, path, headers }, async answer => {
    delete answer.headers["content-length"];
    response.writeHead(answer.statusCode ?? 502, answer.headers);
    if (answer.headers["content-type"]?.includes("event-stream")) answer.pipe(response);
    else response.end((await text(answer).catch(String)).replaceAll(prefix, ""));
  });
  forwarded.on("error", () => response.destroy());
  response.on("close", () => forwarded.destroy());
  forwarded.end(body);
}).listen(Number(port), "127.0.0.1");
