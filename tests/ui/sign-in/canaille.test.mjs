// A real provider that compares the port of a redirect address, sends no `email_verified`, and chooses its own algorithm.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { after, before, test } from "node:test";
import { launch } from "../browser.mjs";
import { until } from "../servers.mjs";
import { CLIENT_SECRET } from "./issuers.mjs";
import { button, open, showsUser, startLogin } from "./person.mjs";
import { example, Site } from "./site.mjs";

const ADDRESS = "127.0.0.1:8443";
const site = new Site();
let browser, canaille;
before(async () => {
  browser = await launch();
  await site.start(async () => [`https://${ADDRESS}`]);
  const script = fileURLToPath(new URL("canaille_server.py", import.meta.url));
  const words = [ADDRESS, site.path("tls"), CLIENT_SECRET, `${site.url}/ui`, "http://127.0.0.1:8250/callback"];
  canaille = spawn(process.env.CANAILLE_PYTHON, ["-W", "ignore", script, ...words], { stdio: ["ignore", "ignore", "pipe"] });
  let said = "";
  canaille.stderr.on("data", (text) => (said += text));
  await until(() => said.includes("Running on") || canaille.exitCode !== null);
  assert.equal(canaille.exitCode, null, said);
  await site.configure(example("People", "sh").replace("https://login.example", `https://${ADDRESS}`).replace("--name email", "--name sub"));
});
after(() => Promise.all([canaille?.kill(), browser?.close(), site.stop()]));

async function enterPassword(page) {
  for (const [name, value] of Object.entries({ login: "ann", password: "correct horse" })) {
    await page.locator(`input[name=${name}]`).fill(value);
    await page.locator(`input[name=${name}]`).press("Enter");
  }
}

test("a person signs in at Canaille, in the dashboard and on the command line", async () => {
  const page = await open(browser, `${site.url}/ui?zone=shop`);
  await button(page, "Sign in").click();
  await enterPassword(page);
  await button(page, "Accept").click();
  await showsUser(page, "testers+ann");
  const { machine, url, done } = await startLogin(site);
  await enterPassword(await open(browser, url.href));
  await done;
  assert.match((await site.shell("tenure lock staging/1 -- tenure whoami", machine)).stdout, /testers\+ann/);
});
