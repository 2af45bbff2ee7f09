// People with narrow permissions share systems at a server with TLS. They use only the keyboard, and
// each dialog passes the accessibility checks. Ann has a phone.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const AXE = readFileSync(new URL("node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: "dark", timezoneId: "Asia/Kolkata" };
// Node.js does not know the cluster's own authority.
process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";

let browser, server, ann, bob;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT, tls: true }).start()]);
  ann = await openAs("ann", ["lock staging/*", "lock dev/*", "read deploy/*"], PHONE);
  bob = await openAs("bob", ["lock staging/*", "read dev/*", "force deploy/*"]);
  for (const device of [1, 2, 3]) tenure(ann, "label", `dev/${device}`, "kind=android");
});
afterEach(() => assert.deepEqual([...ann.errors.splice(0), ...bob.errors.splice(0)], []));
after(async () => {
  await browser?.close();
  await server?.remove();
});

async function openAs(user, rights, options) {
  const key = await server.tenure("user", "add", user, ...rights.flatMap((right) => ["--allow", right]));
  const page = await openPage(browser, server, "", { ...options, ignoreHTTPSErrors: true, initScript: `sessionStorage.setItem("tenure.api-key", "${key}")` });
  await page.evaluate(AXE);
  return Object.assign(page, { key });
}

const tenure = ({ key }, ...words) => execFileSync(process.env.TENURE, words, { env: { TENURE_ENDPOINTS: `127.0.0.1:${PORT + 1}`, TENURE_API_KEY: key }, stdio: "pipe" });
const read = (path) => server.ask("GET", `/v1/${path}`, {}, { authorization: `Bearer ${ann.key}` });
const hoursLeft = async (lock) => Math.round((await read(`locks/${lock}`)).holders[0].remaining_ms / 360_000) / 10;
const show = (page, route) => page.evaluate((hash) => (location.hash = hash), `#/${route}`);
const button = (within, name) => within.getByRole("button", { name, exact: true });
const actions = (page) => page.getByRole("button", { name: /…$/ }).allTextContents();
const device = (page, name) => page.getByRole("table", { name: "Devices" }).getByRole("row", { name });

async function tabTo(target) {
  const handle = await target.elementHandle();
  for (let presses = 0; !(await handle.evaluate((element) => element === document.activeElement)); presses++) {
    assert.ok(presses < 100, `the Tab key does not reach ${target}`);
    await target.page().keyboard.press("Tab");
  }
}

async function press(within, name) {
  const target = button(within, name);
  await tabTo(target);
  await target.page().keyboard.press("Enter");
}

async function expectAccessible(page, selector) {
  const { violations } = await page.evaluate((part) => window.axe.run(part, { resultTypes: ["violations"] }), selector);
  assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html)}`), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), page.viewportSize().width);
}

/** Types into the open dialog, presses its buttons, and closes it when it shows the result. */
async function complete(page, fields, buttons, result) {
  const dialog = page.getByRole("dialog");
  for (const [label, text] of Object.entries(fields)) {
    await tabTo(dialog.getByLabel(label));
    await page.keyboard.insertText(text);
  }
  await dialog.waitFor();
  await dialog.locator(":disabled").waitFor({ state: "detached" });
  await expectAccessible(page, "dialog");
  for (const name of buttons) await press(dialog, name);
  await dialog.getByText(result).waitFor();
  await page.keyboard.press("Escape");
  await page.locator("dialog").waitFor({ state: "detached" });
}

test("Ann books on a phone and extends on the command line, and Bob is refused and sees whom to ask", async () => {
  await press(ann, "Book …");
  await complete(ann, { System: "staging/1", Reason: "load test" }, ["1 d", "Book"], "staging/1 is yours until");
  assert.equal(await hoursLeft("staging/1"), 24);
  tenure(ann, "renew", "staging/1", "--ttl", "60h", "--owner", "ann");
  // Another user cannot pass for Ann by taking her name as the owner.
  tenure(bob, "acquire", "staging/9", "--ttl", "1h", "--owner", "ann");
  const bookings = ann.getByRole("list", { name: "Your bookings" });
  await bookings.getByText("in 2 d").waitFor();
  await expectAccessible(ann, "main");

  await press(bob, "Book …");
  await complete(bob, { System: "staging/1", Reason: "demo" }, ["Book"], /Ask ann, who has it until .*\d\d:\d\d for “load test”/);
  await show(bob, "lock/staging%2F1");
  await bob.getByRole("table", { name: "Holders" }).getByRole("row", { name: "load test ann" }).waitFor();
  assert.deepEqual(await actions(bob), ["Book when free …"]);

  await press(bookings, "Extend …");
  await complete(ann, {}, ["1 h", "Extend"], "staging/1 is yours until");
  assert.equal(await hoursLeft("staging/1"), 61);
  await press(bookings, "Shorten …");
  await complete(ann, {}, ["1 h", "Shorten"], "staging/1 is yours until");
  assert.equal(await hoursLeft("staging/1"), 1);
  await press(bookings, "Release …");
  await complete(ann, {}, ["Release"], "Released staging/1.");
  await bookings.waitFor({ state: "detached" });
  await button(bob, "Book …").waitFor();
});

test("a dialog that was left open does not change the next booking", async () => {
  const book = (reason) => tenure(bob, "acquire", "staging/2", "--ttl", "1h", "--owner", "bob", "--reason", reason);
  book("before Extend");
  await show(bob, "lock/staging%2F2");
  for (const action of ["Extend", "Release"]) {
    await press(bob.getByRole("row", { name: `before ${action}` }), `${action} …`);
    tenure(bob, "release", "staging/2", "--owner", "bob");
    book("before Release");
    await complete(bob, {}, [action], /booking has (already )?ended/);
    assert.equal(await hoursLeft("staging/2"), 1);
  }
});

test("a booking of two systems is extended and released at the second", async () => {
  tenure(bob, "acquire", "staging/3", "staging/4", "--ttl", "1h", "--owner", "bob", "--reason", "failover");
  await show(bob, "lock/staging%2F4");
  for (const [action, result] of [["Extend", "is yours until"], ["Release", "Released"]]) {
    await press(bob.getByRole("row", { name: "failover" }), `${action} …`);
    await complete(bob, {}, [action], result);
  }
  assert.equal((await read("locks/staging/3")).state, "free");
});

test("a refused booking can wait instead, and is cancelled", async () => {
  tenure(bob, "acquire", "staging/6", "--ttl", "1h", "--owner", "bob");
  await show(ann, "");
  await press(ann, "Book …");
  await ann.getByLabel("System", { exact: true }).fill("staging/6");
  await ann.getByLabel("Reason").fill("試".repeat(50));
  assert.equal(await ann.getByLabel("Reason").evaluate((input) => input.validationMessage), "Shorten this text by 8 characters.");
  await ann.getByLabel("Reason").fill("試".repeat(42));
  await press(ann, "Book");
  await ann.getByLabel("Wait until it is free").check();
  await complete(ann, {}, ["Book when free"], "You have position 1");
  await press(ann, "Cancel …");
  await complete(ann, {}, ["Cancel the booking"], "You have left the queue.");
  assert.equal((await read("locks/staging/6")).waiting, 0);
});

test("a user without `force` can cancel only an own wait", async () => {
  for (const { key } of [ann, ann, bob]) {
    await server.ask("POST", "/v1/locks/staging/5", { ttl: "1h", wait: "1h", async: true }, { authorization: `Bearer ${key}`, "idempotency-key": crypto.randomUUID() });
  }
  await show(bob, "lock/staging%2F5");
  await press(bob, "Cancel wait …");
  await complete(bob, {}, ["Cancel the wait"], "bob has left the queue");
});

test("a device is marked as broken and repaired, but not by a reader", async () => {
  for (const page of [ann, bob]) await show(page, "pools");
  await press(device(ann, "dev/1"), "Mark broken …");
  await complete(ann, { "What is broken": '6" screen, a=b' }, ["Mark broken"], "dev/1 is marked as broken.");
  await device(bob, String.raw`dev/1 tainted broken="6\" screen, a=b" set by ann`).waitFor();
  assert.deepEqual(await actions(bob), []);
  tenure(ann, "taint", "dev/1", "loan=li");
  await press(device(ann, "dev/1"), "Mark repaired …");
  await complete(ann, {}, ["Mark repaired"], "dev/1 is marked as repaired.");
  assert.equal((await read("locks/dev/1")).written.taints, '{loan="li"}');
});

test("a double click with a lost answer books one device", async () => {
  await show(ann, "pools");
  let sent = 0;
  await ann.route(/\/v1\/locks$/, (route) => (++sent === 1 ? route.fetch().then(() => route.abort()) : route.continue()));
  await press(ann, "Book any device …");
  await ann.getByLabel("Reason").fill("debugging");
  await button(ann, "Book").evaluate((element) => [element.click(), element.click()]);
  await complete(ann, {}, [], /dev\/\d is yours/);
  assert.equal(sent, 2);
  assert.deepEqual((await read("locks?prefix=dev/")).locks.flatMap(({ holders }) => holders.map(({ owner }) => owner)), ["ann"]);
});

test("the dialog refuses a pattern, warns of an unknown name, and does not deny a booking whose answer was lost", async () => {
  await show(bob, "");
  await bob.getByRole("heading", { name: "Overview" }).waitFor();
  await button(bob, "Book …").click();
  await bob.getByLabel("System", { exact: true }).fill("staging/*");
  assert.equal(await bob.locator('[name="name"]:invalid').count(), 1);
  await bob.getByLabel("System", { exact: true }).fill("staging/07");
  await bob.getByText("This name is in no pool.").waitFor();
  let sent = 0;
  const refusal = { status: 503, json: { code: "no-leader", outcome: "not_applied" } };
  await bob.route(/name=staging%2F07/, (route) => (++sent === 1 ? route.fetch().then(() => route.abort()) : route.fulfill(refusal)));
  await complete(bob, { Reason: "demo" }, ["Book"], "There was no answer in time.");
  await bob.getByRole("list", { name: "Your bookings" }).getByText("staging/07").waitFor();
});

test("a prefix is frozen and thawed, and others see by whom, when and why", async () => {
  for (const page of [ann, bob]) await show(page, "");
  await press(bob, "Freeze …");
  await complete(bob, { Reason: "release week" }, ["Freeze"], "Frozen.");
  await ann.getByText(/deploy\/\* freeze="release week" set by bob, \w+ \d\d:\d\d/).waitFor();
  assert.deepEqual((await actions(ann)).filter((label) => /Freeze|Thaw/.test(label)), []);
  await press(bob, "Thaw …");
  tenure(bob, "taint", "deploy/*", "incident=db");
  await complete(bob, {}, ["Thaw"], "Removed");
  assert.equal((await read("locks/deploy/prod")).tainted_prefix.taints, '{incident="db"}');
});

test("the page and the server agree on what each form of permission covers", async () => {
  const page = await openAs("odd", ["lock one", 'lock "a*"', 'lock " b"*', "lock {team=qa, *}", "lock {shard=5u8}", "force c*"]);
  await button(page, "Book …").waitFor();
  for (const lock of ["one", "one2", "a*", "ab", '" b1"', "b", "c1", '{env="x", team="qa"}', '{team="db"}', "{shard=5u8}", '{shard=5u8, x="y"}']) {
    const isOffered = await page.evaluate(async (name) => (await import("/ui/common/permissions.js")).isPermitted("lock", name), lock);
    const { status } = await fetch(`${server.base}/v1/locks/${encodeURIComponent(lock)}`, { method: "POST", headers: { authorization: `Bearer ${page.key}` } });
    assert.equal(status, isOffered ? 200 : 403, lock);
  }
});
