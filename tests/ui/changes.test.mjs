// A change takes effect in a zone that the user sees, and replaces no other change in silence.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { Server } from "./servers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);

let browser, server, page;
before(async () => {
  [browser, server] = await Promise.all([launch(), new Server({ port: PORT }).start()]);
  await server.ask("PUT", "/v1/zones/prod");
  page = await openAs("oncall", "--allow", "force deploy/*", "--allow", "force ship/web/*", "--zone", "*");
});
afterEach(() => assert.deepEqual(page.errors.splice(0), []));
after(async () => {
  await browser?.close();
  await server?.remove();
});

async function openAs(...words) {
  return openPage(browser, server, "", { extraHTTPHeaders: { authorization: `Bearer ${await server.tenure("user", "add", ...words)}` } });
}

const taint = (prefix, set) => server.ask("POST", "/v1/locks:taint", { prefix, set });
const inheritedTaints = async (lock, zone = "default") => (await server.ask("GET", `/v1/zones/${zone}/locks/${lock}`)).tainted_prefix?.taints;
const openThaw = (hasText) => page.getByRole("listitem").filter({ hasText }).getByRole("button", { name: "Thaw …" }).click();

/** Confirms and closes the open dialog, and returns its last text. */
async function confirm(name) {
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("button", { name }).click();
  await dialog.getByRole("status").waitFor();
  const text = await dialog.innerText();
  await dialog.getByRole("button", { name: "Close" }).click();
  await page.locator("dialog").waitFor({ state: "detached" });
  return text;
}

async function freeze(prefix, reason) {
  await page.getByRole("button", { name: "Freeze …" }).click();
  await page.getByLabel("Locks that begin with").fill(prefix);
  await page.getByLabel("Reason").fill(reason);
  return confirm("Freeze");
}

/** Pastes the option in a dialog's text into a shell, with `more` at the end of its list. */
function expectHotfixPasses(lock, text, more = "") {
  const line = `"$0" acquire ${lock} --endpoints 127.0.0.1:${PORT + 1} --zone default ${text.match(/--tolerates .*/)[0]}${more}`;
  const { status, stderr } = spawnSync("sh", ["-c", line, process.env.TENURE]);
  assert.equal(status, 0, `${line}: ${stderr}`);
}

test("a second freeze of a prefix leaves the first, and a hotfix passes both", async () => {
  await taint("deploy/same/", 'freeze="release week"');
  expectHotfixPasses("deploy/same/a", await freeze("deploy/same/*", `outage,  Ann's "$db" \\ <b>`));
  await openThaw("outage");
  await confirm("Thaw");
  assert.equal(await inheritedTaints("deploy/same/a"), '{freeze="release week"}');
});

test("a hotfix passes a freeze above or below another, also one that the user cannot list", async () => {
  for (const prefix of ["ship/", "deploy/outer/a"]) await taint(prefix, "freeze=first");
  await server.ask("POST", "/v1/locks/deploy/single/a:taint", { set: "freeze=first" });
  for (const prefix of ["ship/web/", "deploy/outer/", "deploy/single/"]) expectHotfixPasses(`${prefix}a`, await freeze(prefix, "second"), ",freeze=first");
});

test("a freeze that another overtakes puts that one back, or says that it could not", async () => {
  await page.route(/locks:taint/, async (route) => {
    const { prefix, set } = route.request().postDataJSON();
    if (set === 'freeze="slow"') await taint(prefix, "freeze=fast");
    else if (prefix === "deploy/cut/") return route.abort();
    return route.continue();
  });
  await freeze("deploy/race/", "slow");
  assert.match(await inheritedTaints("deploy/race/a"), /^\{freeze="fast", freeze-\w+="slow"\}$/);
  assert.match(await freeze("deploy/cut/", "slow"), /this replaced freeze="fast"/);
  await page.unrouteAll();
});

test("an outdated dialog says which taint it has removed or replaced", async () => {
  for (const [form, result] of [[{ set: "hold=later" }, /Removed hold=later/], [{ remove: "hold" }, /already removed/]]) {
    await taint("deploy/old/", "hold=earlier");
    await openThaw("hold=earlier");
    await server.ask("POST", "/v1/locks:taint", { prefix: "deploy/old/", ...form });
    assert.match(await confirm("Thaw"), result);
  }
  await server.ask("POST", "/v1/locks/deploy/rig:label", { set: "kind=rig" });
  await page.goto(`${server.base}/ui#/lock/deploy%2Frig`);
  await page.getByRole("button", { name: "Mark broken …" }).click();
  await page.getByLabel("What is broken").fill("screen");
  await server.ask("POST", "/v1/locks/deploy/rig:taint", { set: "broken=battery" });
  assert.match(await confirm("Mark broken"), /Replaced broken=battery/);
});

test("a user with narrow permissions in all zones sees and chooses the zone of a change", async () => {
  await page.goto(`${server.base}/ui#/`);
  await page.getByRole("button", { name: "Freeze …" }).click();
  await page.getByRole("dialog").getByText("In zone default.").waitFor();
  await page.keyboard.press("Escape");
  await page.getByLabel("Zone").selectOption("prod");
  await page.waitForURL(/zone=prod/);
  assert.match(await freeze("deploy/zoned/", "audit"), /In zone prod\./);
  assert.equal(await inheritedTaints("deploy/zoned/a", "prod"), '{freeze="audit"}');
  assert.equal(await inheritedTaints("deploy/zoned/a"), undefined);
});

test("a user with one zone sees its name, and no other", async () => {
  const own = await openAs("tester", "--allow", "lock staging/*", "--zone", "prod");
  await own.getByRole("button", { name: "Book …" }).click();
  await own.getByRole("dialog").getByText("In zone prod.").waitFor();
  assert.deepEqual(await own.locator("header option").allTextContents(), ["prod"]);
  await own.context().close();
});
