// Jobs that outlast their keys or cannot sign in, and released libraries with a signed key.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { createServer } from "node:http";
import { createConnection } from "node:net";
import { resolve } from "node:path";
import { pipeline } from "node:stream";
import { after, before, test } from "node:test";
import { until } from "../servers.mjs";
import { GITHUB, listen, TokenService } from "./issuers.mjs";
import { example, Site } from "./site.mjs";

const { Job } = await import(resolve("adapters/clients/node/action/test/job.mjs"));
const { Workflow } = await import(resolve("adapters/clients/node/action/test/workflow.mjs"));
const { requestIdToken } = await import(resolve("adapters/clients/node/action/id-token.mjs"));
const RELEASE = "3d428976";
const BRIEF = { repository_owner_id: "43" };
const site = new Site();
const rule = (user, owner) => example("GitHub Actions", "sh").replaceAll(" ci ", ` ${user} `).replace("=42", `=${owner}`);
before(async () => (await site.start()).configure(rule("ci", 42) + rule("brief", "43 --ttl 30s") + rule("one", 44) + rule("two", 44)));
after(() => site.stop());

const tokenService = (claims) => new TokenService().start(site.tls, site.jobKey, claims);
const job = (variables, inputs) => new Job(site.path(""), { ...site.machine(), ...variables }, inputs);
const userOf = async (lock) => (await site.lock(lock)).holders[0]?.user;

test("the Action requests no token if it has a key, or needs none", async () => {
  const { variables, tokens } = await tokenService();
  const endpoints = await site.startProxy(`proxy_set_header Authorization "Bearer ${site.adminKey}";`);
  for (const inputs of [{ endpoints }, { "api-key": site.adminKey }]) await (await job(variables, { lock: "deploy/old", ...inputs }).main()).post();
  await job(variables, { lock: "deploy/old", "api-key": site.adminKey.replace(/_./, "_x") }).main({ error: /unknown API key/ });
  assert.deepEqual(tokens, []);
});

test("the Action says why it cannot sign in, and sends no token without TLS", async () => {
  const lock = "deploy/refused";
  await job({}, { lock }).main({ error: /id-token: write/ });
  const stranger = await tokenService({ repository_owner_id: "7" });
  const plain = await listen(createServer((_, response) => response.writeHead(401, { "content-type": "application/problem+json" }).end('{"code":"unauthenticated"}')));
  await job(stranger.variables, { lock, endpoints: `http://${plain}` }).main({ error: /an https:\/\/ URL/ });
  assert.deepEqual(stranger.tokens, []);
  await job(stranger.variables, { lock }).main({ error: new RegExp(`trust rule with the audience ${site.url}\\.`) });
  await job({ ...stranger.variables, ACTIONS_ID_TOKEN_REQUEST_URL: "https://127.0.0.1:1/" }, { lock }).main({ error: /no ID token.*ECONNREFUSED/ });
  const { variables } = await tokenService({ repository_owner_id: "44" });
  await job({ ...variables, NODE_EXTRA_CA_CERTS: "", TENURE_CA: site.path("company-ca.crt") }, { lock }).main({ error: /no ID token.*certificate/ });
  await job(variables, { lock }).main({ error: /set the input user to one of one, two/ });
  const chosen = await job(variables, { lock, user: "two" }).main();
  assert.equal(await userOf(lock), "two+acme/web");
  await chosen.post();
});

test("the Action gets tokens through the runner's proxy, after a failure, and when its key's file is gone", async () => {
  const github = Object.assign(await tokenService(), { failures: 1 });
  const url = Object.assign(new URL(github.variables.ACTIONS_ID_TOKEN_REQUEST_URL), { hostname: "tokens.invalid" });
  const proxy = await listen(createServer().on("connect", (_, socket) => {
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, createConnection(url.port, "127.0.0.1"), socket, () => {});
  }));
  const held = await job({ ...github.variables, ACTIONS_ID_TOKEN_REQUEST_URL: url.href, https_proxy: proxy }, { lock: "deploy/far" }).main();
  await site.shell("rm job*/tenure-login-*");
  await held.post();
  assert.equal(await userOf("deploy/far"), undefined);
});

test("the Action's requests for tokens obey their signal, and add no listener each", async () => {
  Object.assign(process.env, (await tokenService()).variables, { no_proxy: "*" });
  const stop = new AbortController();
  const request = () => requestIdToken(site.url, stop.signal).then(() => getEventListeners(stop.signal, "abort").length);
  assert.equal(await request(), await request());
  const pending = request();
  stop.abort();
  await assert.rejects(pending, { name: "AbortError" });
  await assert.rejects(request(), { name: "AbortError" });
});

test("the Action keeps its lock, and its position in the queue, over several keys", async () => {
  const inputs = { lock: "deploy/long", ttl: "10s" };
  const services = [await tokenService(BRIEF), await tokenService(BRIEF)];
  const first = await job(services[0].variables, inputs).main();
  const second = job(services[1].variables, inputs).main();
  const ticket = async () => (await site.lock(inputs.lock)).waiters[0]?.ticket;
  await until(ticket);
  const original = await ticket();
  for (const count of [2, 3, 4]) await until(() => services.every(({ tokens }) => tokens.length >= count));
  assert.equal(await ticket(), original);
  for (const each of [first, second]) assert.doesNotMatch((await (await each).post()).log, /::warning/);
});

test("the Action's renewals and post step go on under the successor of their trust rule", async () => {
  await site.configure(rule("moved", 45));
  const services = [await tokenService({ repository_owner_id: "45" }), await tokenService({ repository_owner_id: "45" })];
  const idle = await job(services[0].variables, { lock: "deploy/idle", ttl: "10m" }).main();
  const renewing = await job(services[1].variables, { lock: "deploy/renewing", ttl: "30s" }).main();
  const [, id] = (await site.admin("tenure user ls")).match(/^moved +([0-9a-f]{8}) /m);
  await site.configure(`tenure user untrust ${id}\n${rule("moved", 45)}`);
  await until(() => services[1].tokens.length > 1);
  for (const each of [idle, renewing]) assert.match((await each.post()).log, /released deploy/);
});

test("if the Action cannot renew its key, it warns, and stops the work before the lock ends", { timeout: 180_000 }, async (context) => {
  const github = await tokenService(BRIEF);
  const workflow = new Workflow(site.path(""), { variables: { ...site.machine(), ...github.variables } });
  context.after(() => workflow.end());
  const lock = "deploy/cut";
  await workflow.play({ inputs: { lock, ttl: "15s" } });
  github.failures = Infinity;
  await workflow.play({ run: "until [ -e temp/*.warning ]; do sleep 0.1; done" }, { inputs: { verify: lock } });
  assert.match(workflow.read("log"), /::warning::cannot renew the sign-in, which ends at .*status 503\n(.*\n)*.*still holding/);
  assert.equal(await workflow.play({ run: "./deploy.sh" }), "failure");
  assert.equal(await userOf(lock), "brief+acme/web");
  await workflow.post();
  assert.match(workflow.read("log"), /the job was stopped: its sign-in ended/);
});

/** Prints the first example of a page. */
const firstExample = (language, page) => `sed -n '/^\`\`\`${language}$/,/^\`\`\`$/{/^\`\`\`$/q;/^\`\`\`/!p}' ${page}`;
const CLIENTS_PAGE = "../../../docs/use/clients.md";
const LIBRARIES = {
  python: `${firstExample("python", CLIENTS_PAGE)} | PYTHONPATH=src python3`,
  node: `${firstExample("js", CLIENTS_PAGE)} >main.mjs; node main.mjs`,
  go: `mkdir main; ${firstExample("go", "README.md")} >main/main.go
    GOTOOLCHAIN=local GOPROXY=off CGO_ENABLED=0 GOCACHE="${process.env.CARGO_TARGET_DIR}/conformance/cache/go" go run ./main`,
  java: `${firstExample("java", "README.md")} >Deploy.java; export CLASSPATH=/usr/share/java/gson.jar:out
    javac -encoding UTF-8 -sourcepath src/main/java -d out Deploy.java; java Deploy`,
  // The program is built on the Rust library.
  rust: `"${process.env.CARGO_TARGET_DIR}/released/tenure-${RELEASE}" lock deploy/prod -- echo deploying under fence`,
};

for (const [language, script] of Object.entries(LIBRARIES)) {
  const skip = process.env.TENURE_SKIP?.split(",").some((need) => [language, "releases"].includes(need));
  test(`the ${language} library of ${RELEASE} works with a signed key`, { skip }, async () => {
    await site.shell("tenure login --key-file signed.key", { TENURE_ID_TOKEN: site.jobKey.token({ ...GITHUB, aud: site.url, repository: `acme/${language}` }) });
    const unpack = `git -C "${resolve()}" archive ${RELEASE} adapters/clients docs/use | tar -x; mkdir -p adapters/clients/rust; cd adapters/clients/${language}`;
    const variables = { TENURE_API_KEY: `@${site.path("signed.key")}`, TENURE_ENDPOINTS: site.nativeAddress };
    assert.match((await site.shell(`${unpack}\n${script}`, variables)).stdout, /deploying under fence/);
    await until(async () => (await site.admin("tenure history deploy/prod -o json")).includes(`ci+acme/${language}`));
  });
}

test("the log and the history have no code, token or key", () => site.assertNoSecretsRecorded());
