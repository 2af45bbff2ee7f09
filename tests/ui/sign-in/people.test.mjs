// What can go wrong when people sign in. A server takes only ten refused codes from one address.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { launch } from "../browser.mjs";
import { book, button, enterAccount, open, showsAlert, showsUser, signIn, startLogin, storedText } from "./person.mjs";
import { example, Site } from "./site.mjs";

const AXE = readFileSync(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const RULE = example("People", "sh");
const GUESTS = RULE.replace(/testers|qa/g, "guests");
const site = new Site();
let browser;
before(async () => {
  browser = await launch();
  await site.start();
  await site.configure(RULE + RULE.replace(/testers|qa/g, "ops") + GUESTS);
});
afterEach(() => Promise.all(browser.contexts().map((context) => context.close())));
after(() => Promise.all([browser?.close(), site.stop()]));

const dashboard = (options) => open(browser, `${site.url}/ui?zone=shop`, options);
const redemptions = () => site.provider.requests.filter((path) => path === "/token").length;

/** Returns the provider's address of a new attempt. */
async function begin(page) {
  const [request] = await Promise.all([page.waitForRequest(/code_challenge/), button(page, "Sign in").click()]);
  await page.getByLabel("Account").waitFor();
  return new URL(request.url());
}

/** Returns what the dashboard would send to the server. */
async function unsentForm() {
  const page = await dashboard();
  await page.route("**/v1/login", (route) => route.abort());
  const [request] = await Promise.all([page.waitForRequest("**/v1/login"), signIn(page, "ann")]);
  await showsAlert(page, "The server does not answer.");
  return request.postDataJSON();
}

test("a member of two groups chooses a user, on a phone and on the command line", async () => {
  const page = await dashboard({ viewport: { width: 390, height: 844 } });
  await signIn(page, "bob");
  await button(page, "Continue as testers").waitFor();
  assert.doesNotMatch(await storedText(page), /tnr_/);
  await page.evaluate(AXE);
  assert.deepEqual((await page.evaluate("axe.run()")).violations, []);
  await button(page, "Continue as ops").click();
  await showsUser(page, "ops+bob@acme.example");
  const { machine, url, done } = await startLogin(site, "--user ops");
  await enterAccount(await open(browser, url.href), "bob");
  await done;
  assert.match((await site.shell("tenure whoami", machine)).stdout, /ops\+bob@acme.example/);
});

test("a refusal tells the log which claim differs, and the person nothing about the rules", async () => {
  const page = await dashboard();
  await signIn(page, "<b>x</b>");
  await showsAlert(page, "The provider refused the sign-in: <b>x</b> is unknown");
  const known = site.read("log").length;
  await signIn(page, "eve");
  assert.doesNotMatch(await page.getByRole("alert").innerText(), /groups|qa|testers/);
  assert.match(site.read("log").slice(known), /claim.*groups/);
});

test("an expired sign-in leads back to the login, and the booking outlasts it", async () => {
  const page = await dashboard();
  await signIn(page, "tim");
  await book(page, "staging/7");
  await button(page, "Log out").click();
  await site.configure(GUESTS.replace("--name", "--ttl 3s --name"));
  await signIn(page, "tim");
  // The sections of the start page may show the same alert before the login replaces them.
  await showsAlert(page.locator("main.login"), /this sign-in expired/);
  await site.configure(GUESTS);
  assert.doesNotMatch(await storedText(page), /tnr_/);
  await signIn(page, "tim");
  await page.getByRole("list", { name: "Your bookings" }).getByText("staging/7").waitFor();
});

test("the dashboard redeems no code with a wrong state or issuer, or from another tab", async () => {
  const earlier = redemptions();
  const page = await dashboard();
  const url = await begin(page);
  url.searchParams.set("state", "other");
  await page.goto(url.href);
  await enterAccount(page, "ann");
  await showsAlert(page, "did not begin in this tab");
  const state = (await begin(page)).searchParams.get("state");
  const reply = `${site.url}/ui?code=1&state=${state}`;
  const other = await open(browser, reply);
  await showsAlert(other, "did not begin in this tab");
  assert.equal(other.url(), `${site.url}/ui`);
  await page.goto(`${reply}&iss=https://other.invalid`);
  await showsAlert(page, "Another provider");
  assert.equal(redemptions(), earlier);
});

test("tenure login redeems no code with a wrong state, and fails with a wrong nonce", async () => {
  for (const [name, count] of Object.entries({ state: 0, nonce: 1 })) {
    const earlier = redemptions();
    const { url, done, machine } = await startLogin(site);
    url.searchParams.set(name, "other");
    const page = await open(browser, url.href);
    await Promise.all([page.waitForResponse(/\/callback\?/), enterAccount(page, "ann")]);
    if (name === "state") done.child.kill(); // it may wait for the right reply
    await assert.rejects(done);
    assert.equal(redemptions(), earlier + count);
    await assert.rejects(site.shell("tenure show staging/1", machine));
  }
});

test("a code works once, and only with its nonce, its verifier and a redirect address of the rule", async () => {
  const form = await unsentForm();
  const earlier = redemptions();
  assert.equal((await site.login({ ...form, redirect_uri: "http://127.0.0.1/foreign" })).status, 401);
  assert.equal(redemptions(), earlier);
  assert.equal((await site.login(form)).status, 200);
  assert.equal((await site.login(form)).status, 401);
  for (const name of ["nonce", "code_verifier"]) assert.equal((await site.login({ ...(await unsentForm()), [name]: "x".repeat(43) })).status, 401, name);
});

test("a tab with a pasted key keeps it, and a waiting tab follows a sign-in", async () => {
  const page = await dashboard();
  const [pasted, waiting] = [await page.context().newPage(), await page.context().newPage()];
  for (const tab of [pasted, waiting]) await tab.goto(page.url());
  await pasted.getByLabel("API key").fill(site.adminKey);
  await button(pasted, "Log in").click();
  await signIn(page, "ann");
  await showsUser(waiting, "testers+ann@acme.example");
  await pasted.reload();
  await showsUser(pasted, (await site.get("me")).user);
});

test("a dashboard below another path of the host gets no key", async () => {
  const url = await site.startProxy(`location /other/ { rewrite ^/other(/.*) $1 break; proxy_pass https://tenure; }\n`, 8444);
  const page = await open(browser, `${url}/ui?zone=shop`);
  const keys = [];
  page.on("request", (request) => request.url().includes("/other/") && keys.push(request.headers().authorization));
  await page.getByLabel("API key").fill(site.adminKey);
  await button(page, "Log in").click();
  await button(page, "Log out").waitFor();
  await page.evaluate(async (key) => (await import("./ui/ask.js")).shareKey(key), site.adminKey);
  await page.goto(`${url}/other/ui?zone=shop`);
  await page.getByLabel("API key").waitFor();
  assert.deepEqual(new Set(keys), new Set([undefined]));
});

test("the guide's proxy names the person, whatever the browser claims", async () => {
  await site.configure("tenure user add portal --allow 'lock staging/*' >portal.key");
  site.write("people", "ann:{PLAIN}password\n");
  const url = await site.startProxy(example("Use a proxy's login instead", "nginx").replace("tnr_…", site.read("portal.key").trim()));
  assert.equal((await fetch(`${url}/v1/me`)).status, 401);
  const page = await open(browser, `${url}/ui?zone=shop`, { httpCredentials: { username: "ann", password: "password" }, extraHTTPHeaders: { "on-behalf-of": "bob" } });
  await book(page, "staging/8");
  assert.equal((await site.lock("staging/8")).holders[0].user, "portal+ann");
});

test("the manual's sign-out ends a person's key, who can then sign in again", async () => {
  const page = await dashboard();
  await signIn(page, "ann");
  await showsUser(page, "testers+ann@acme.example");
  await site.configure(example("When access ends", "sh"));
  await signIn(page, "ann");
  await showsUser(page, "testers+ann@acme.example");
});

test("the provider's outage spares who is signed in, and the removal of the rule does not", async () => {
  const page = await dashboard();
  await signIn(page, "ann");
  await showsUser(page, "testers+ann@acme.example");
  const form = await unsentForm();
  site.provider.isDown = true;
  assert.equal((await site.login(form)).status, 503);
  await book(page, "staging/9");
  site.provider.isDown = false;
  const { users } = await site.get("users");
  await site.configure(`tenure user untrust ${users.find(({ user }) => user === "testers").trust_rules[0].id}\n${RULE}`);
  await button(page, "Sign in").waitFor();
});

test("the log and the history have no code, token or key", () => site.assertNoSecretsRecorded());
