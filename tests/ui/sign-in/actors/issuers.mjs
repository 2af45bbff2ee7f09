// The issuers of tests/packaging/company.py. Their names lead here only within its namespaces.
// The working folder has the certificate, and gets what the platforms give their jobs.

import { once } from "node:events";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { GITLAB, Provider, SigningKey, TokenService } from "../issuers.mjs";

const CLUSTER = "https://locks.example";
const CLAIMS = {
  gitlab: { ...GITLAB, aud: CLUSTER },
  pod: { iss: "https://kubernetes.default.svc.cluster.local", aud: ["tenure"], sub: "system:serviceaccount:web:shop", "kubernetes.io": { namespace: "web" } },
};
const tls = { key: readFileSync("tls.key"), cert: readFileSync("tls.crt") };
const key = new SigningKey();

/** @type {(name: string, text: string) => void} */
function publish(name, text) {
  writeFileSync("next", text);
  renameSync("next", name);
}

function publishTokens() {
  for (const [name, claims] of Object.entries(CLAIMS)) publish(`${name}.token`, key.token(claims));
}

await new Provider().start({ tls, dashboard: `${CLUSTER}/ui`, hasSecret: false, host: "login.example" });
const platforms = createServer(tls, ({ url, headers }, response) => {
  const issuer = `https://${new URL(`https://${headers.host}`).host}`;
  const document = { "/.well-known/openid-configuration": { issuer, jwks_uri: `${issuer}/keys` }, "/keys": key.jwks("publicKey") }[url];
  response.writeHead(document ? 200 : 404, { "content-type": "application/json" }).end(JSON.stringify(document));
});
await once(platforms.listen(443, process.argv[2]), "listening");
publishTokens();
setInterval(publishTokens, 60_000);
publish("github.json", JSON.stringify((await new TokenService().start(tls, key)).variables));
