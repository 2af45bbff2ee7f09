// Many logins, and a provider that fails or changes its key. A server asks a provider again only after five seconds.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { launch } from "../browser.mjs";
import { until } from "../servers.mjs";
import { button, open, showsUser, signIn } from "./person.mjs";
import { example, Site } from "./site.mjs";

const MINUTE = 60_000;
const OPTIONS = { timeout: 5 * MINUTE };
const site = new Site();
let browser;
before(async () => {
  browser = await launch();
  await site.start();
  await site.configure(`${example("People", "sh")}
    tenure user trust robots --issuer https://login.example --audience robots --claim team=a --name sub
    tenure user allow robots 'lock *'`);
});
after(() => Promise.all([browser?.close(), site.stop()]));

const token = (claims, kid) => site.provider.key.token({ iss: site.provider.url, aud: "robots", team: "a", sub: "robot", ...claims }, kid);
const memoryKib = () => Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${site.pid}/status`, "utf8"))[1]);

async function logIndex() {
  const { headers } = await fetch(`${site.url}/v1/locks`, { headers: { authorization: `Bearer ${site.adminKey}` } });
  return headers.get("lock-index") ?? assert.fail("no index");
}

async function untilJobsSignIn() {
  while ((await site.login({ id_token: token() })).status !== 200) await setTimeout(1000);
}

/** Eight clients repeat `act` with a new number, while `goesOn` holds for it. */
async function repeat(goesOn, act) {
  let next = 0;
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (goesOn(next)) await act(next++);
  }));
}

test("the login page tells of a provider that is down, and works when it is back", OPTIONS, async () => {
  site.provider.isDown = true;
  const page = await open(browser, `${site.url}/ui?zone=shop`);
  await page.getByText("Sign-in is not available").waitFor();
  await site.shell("tenure ls", { TENURE_API_KEY: site.adminKey }); // a lock would make the leader log the time, also in the later tests
  site.provider.isDown = false;
  await untilJobsSignIn();
  await button(page, "Try again").click();
  await signIn(page, "ann");
  await showsUser(page, "testers+ann@acme.example");
  await page.close();
});

test("a provider's new key replaces its old one, and signed keys stay valid", OPTIONS, async () => {
  const old = { id_token: token() };
  const { keys } = await site.login(old);
  site.provider.rotateKey();
  await untilJobsSignIn();
  let status;
  while ((status = (await site.login(old)).status) === 503) await setTimeout(1000); // until it may ask for the keys again
  assert.equal(status, 401);
  assert.equal((await site.get("me", keys[0].api_key)).user, "robots+robot");
  const page = await open(browser, `${site.url}/ui?zone=shop`);
  await signIn(page, "ann");
  await showsUser(page, "testers+ann@acme.example");
  await page.close();
});

test("10,000 logins under different names write no entry, and leave memory level", OPTIONS, async (context) => {
  const logins = (count) => repeat((number) => number < count, async (number) => {
    const sub = `${count}-${number}`.padEnd(100, "x");
    const answer = await site.login({ id_token: token({ sub }) });
    assert.equal(answer.status, 200, answer.detail);
    assert.equal((await site.get("me", answer.keys[0].api_key)).user, `robots+${sub}`);
  });
  await logins(2000);
  const index = await logIndex();
  const memory = memoryKib();
  await logins(10_000);
  const growth = memoryKib() - memory;
  context.diagnostic(`memory grew by ${growth} KiB`);
  assert.equal(await logIndex(), index);
  assert.ok(growth * 1024 < 10_000 * 100, "less than the names alone would take");
});

test("a flood of bad tokens and codes spares a holder and the provider", OPTIONS, async (context) => {
  const holder = site.shell("exec tenure lock flood --ttl 10s -- sh -c 'until [ -e over ]; do sleep 0.2; done'", { TENURE_ID_TOKEN: token() });
  await until(async () => (await site.lock("flood")).holders.length);
  const code = { issuer: site.provider.url, client_id: "tenure", redirect_uri: `${site.url}/ui`, code_verifier: "v".repeat(43), nonce: "n".repeat(43) };
  const kinds = [(text) => ({ id_token: token({}, text) }), (text) => ({ id_token: token({ team: text }) }), (text) => ({ id_token: text }), (text) => ({ ...code, code: text })];
  const begun = performance.now();
  site.provider.requests = [];
  let sent = 0;
  // For longer than the lease.
  await repeat((number) => number < 2000 || performance.now() - begun < 12_000, async (number) => {
    assert.match(String((await site.login(kinds[number % kinds.length](`bad${sent++}`))).status), /401|429|503/);
  });
  const minutes = Math.ceil((performance.now() - begun) / MINUTE);
  const fetches = Math.ceil((performance.now() - begun) / 5000);
  const { requests } = site.provider;
  const redemptions = requests.filter((path) => path === "/token").length;
  context.diagnostic(`${sent} bad logins caused ${requests.length} requests, ${redemptions} of them for codes`);
  site.write("over", "");
  await holder;
  assert.ok(redemptions > 0 && redemptions <= 10 + minutes && requests.length - redemptions <= fetches, requests.join());
});

test("the log and the history have no code, token or key", () => site.assertNoSecretsRecorded());
