// Who may use the dashboard: users with API keys at a server with TLS, and no page of another website.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { launch, openPage, WEBSITE } from "./browser.mjs";
import { Server, until } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
/// The cluster's own authority is unknown to the browser, and to Node.js.
const OF_ANY_AUTHORITY = { ignoreHTTPSErrors: true };
process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";

let browser, secure, plain;
before(async () => {
  const servers = [new Server({ port: PORT, tls: true }), new Server({ port: PORT + 5 })];
  [browser, secure, plain] = await Promise.all([launch(), ...servers.map((server) => server.start())]);
});
after(async () => {
  await browser?.close();
  await Promise.all([secure?.remove(), plain?.remove()]);
});

async function logIn(page, key) {
  await page.getByLabel("API key").fill(key);
  await page.getByRole("button", { name: "Log in" }).click();
}

test("a user logs in with an API key, sees what it allows, and logs out", async () => {
  const ann = await secure.tenure("user", "add", "ann", "--allow", "lock shop/*");
  const root = await secure.tenure("user", "add", "boss", "--admin");
  const context = await browser.newContext(OF_ANY_AUTHORITY);
  const page = await context.newPage();
  await page.goto(`${secure.base}/ui#/locks`);
  await page.getByRole("heading", { name: "Log in" }).waitFor();
  assert.equal(await page.getByRole("alert").count(), 0, "nothing was wrong yet");
  await logIn(page, ann.replace(/_./, "_x"));
  await page.getByText("unknown API key: it was removed, or belongs to another cluster").waitFor();
  await logIn(page, ann);
  await page.locator("header").getByText("ann", { exact: true }).waitFor();
  await page.locator(".pulse.live").waitFor();
  // Events come, and those alone that the user may see.
  const take = (lock) => fetch(`${secure.base}/v1/locks/${encodeURIComponent(lock)}`, { method: "POST", headers: { authorization: `Bearer ${root}` } });
  await take("bank/1");
  await take("shop/1");
  await page.getByRole("link", { name: "shop/1" }).waitFor();
  assert.equal(await page.getByText("bank/1").count(), 0);
  await page.goto(`${secure.base}/ui#/lock/shop%2F1`);
  await page.getByRole("table", { name: "Holders" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Force-unlock" }).count(), 0);
  // The tab keeps the key, and nothing else does.
  await page.reload();
  await page.locator("header").getByText("ann", { exact: true }).waitFor();
  const kept = await page.evaluate(() => [document.cookie, Object.values(localStorage).join(), location.href].join());
  assert.ok(!kept.includes("tnr_"), kept);
  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByRole("heading", { name: "Log in" }).waitFor();
  assert.equal(await page.getByText("shop/1").count(), 0, "the next user sees nothing of it");
  await context.close();
});

test("a key that is removed or has expired ends the visit, and the page says why", async () => {
  const [brief, gone] = [await secure.tenure("user", "add", "brief", "--ttl", "1s"), await secure.tenure("user", "add", "gone", "--allow", "lock *")];
  const context = await browser.newContext(OF_ANY_AUTHORITY);
  const page = await context.newPage();
  await page.goto(`${secure.base}/ui#/cluster`);
  await logIn(page, gone);
  // What a user may not see it is told, with the command that allows it.
  await page.getByText("tenure user allow 'gone' 'read *' --zone '*'").waitFor();
  await page.getByRole("link", { name: "Locks" }).click();
  await page.locator(".pulse.live").waitFor();
  await secure.tenure("user", "rm", "gone");
  await page.getByText("unknown API key: it was removed").waitFor();
  await until(async () => (await fetch(`${secure.base}/v1/me`, { headers: { authorization: `Bearer ${brief}` } })).status === 401);
  await logIn(page, brief);
  await page.getByText(/this API key expired \d+ seconds? ago/).waitFor();
  await context.close();
});

test("the links to the servers keep the scheme of the page", async () => {
  const context = await browser.newContext(OF_ANY_AUTHORITY);
  const page = await context.newPage();
  await page.goto(`${secure.base}/ui#/cluster`);
  await logIn(page, await secure.tenure("user", "add", "viewer", "--admin"));
  const link = page.getByRole("table").getByRole("link", { name: "1", exact: true });
  assert.equal(await link.evaluate((anchor) => anchor.href), `${secure.base}/ui`);
  await context.close();
});

test("a server without TLS asks for no login", async () => {
  const page = await openPage(browser, plain, "cluster");
  await page.getByRole("heading", { name: "Cluster" }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Log out" }).count(), 0);
  assert.deepEqual(page.errors, []);
  await page.context().close();
});

test("a website that leads its own name to this machine reads no locks and takes none", async () => {
  const page = await (await browser.newContext()).newPage();
  // The browser takes even the refusal for a page of the website, with all its rights.
  const first = await page.goto(`http://${WEBSITE}:${PORT + 5}/ui`);
  assert.equal(first.status(), 400);
  const ask = (method, headers) => page.evaluate(async ([method, headers]) => {
    const answer = await fetch("/v1/locks/stolen", { method, headers });
    return [answer.status, (await answer.json()).field];
  }, [method, headers]);
  assert.deepEqual(await ask("GET"), [400, "Host"]);
  assert.deepEqual(await ask("GET", { "accept-language": "", "user-agent": "curl" }), [400, "Host"]);
  assert.deepEqual(await ask("POST"), [400, "Host"]);
  await page.context().close();
});
