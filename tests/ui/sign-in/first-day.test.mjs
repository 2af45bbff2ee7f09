// The usual way of a person and of each kind of job. Only this file of the folder runs for every commit.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { after, before, test } from "node:test";
import { launch } from "../browser.mjs";
import { GITLAB, TokenService } from "./issuers.mjs";
import { book, button, enterAccount, open, showsUser, signIn, startLogin, storedText } from "./person.mjs";
import { example, Site } from "./site.mjs";

const { Job } = await import(resolve("adapters/clients/node/action/test/job.mjs"));
const ANN = "testers+ann@acme.example";
const site = new Site();
let browser, page;
before(() => Promise.all([site.start(), launch().then((it) => (browser = it))]));
after(() => Promise.all([browser?.close(), site.stop()]));

test("without a trust rule, the page asks only for a key, and the provider gets no request", async () => {
  page = await open(browser, "about:blank");
  const [answer] = await Promise.all([page.waitForResponse(/v1\/login/), page.goto(`${site.url}/ui?zone=shop#/locks?prefix=staging`)]);
  assert.deepEqual(await answer.json(), { providers: [] });
  assert.deepEqual(await page.getByRole("main").getByRole("button").allTextContents(), ["Log in"]);
  assert.match(await page.getByRole("main").innerText(), /--allow 'lock /);
  assert.deepEqual(site.provider.requests, []);
});

test("a person signs in, and is back at the same page before the code is redeemed", async () => {
  await site.configure(["People", "GitHub Actions", "GitLab CI"].map((heading) => example(heading, "sh")).join(""));
  const wanted = page.url();
  let shown;
  await page.reload();
  await page.route("**/v1/login", async (route) => {
    shown = await page.evaluate(() => location.href);
    await route.continue();
  });
  await signIn(page, "ann");
  await showsUser(page, ANN);
  assert.deepEqual([shown, page.url()], [wanted, wanted]);
  assert.equal(await page.locator("header .user").innerText(), "ann@acme.example");
  assert.doesNotMatch(await storedText(page), /verifier/);
});

test("a booking is the same person's in the browser and on the command line", async () => {
  await page.getByRole("link", { name: "Overview" }).click();
  await book(page, "staging/1");
  assert.equal((await site.lock("staging/1")).holders[0].user, ANN);
  const { machine, url, done } = await startLogin(site);
  await enterAccount(await open(browser, url.href), "ann");
  await done;
  await site.shell(`tenure release staging/1 --owner ${ANN}; tenure acquire staging/2 --ttl 1h --owner ${ANN}`, machine);
  assert.deepEqual((await site.lock("staging/1")).holders, []);
  await page.getByRole("list", { name: "Your bookings" }).getByText("staging/2").waitFor();
  await site.admin(`tenure force-unlock staging/2 --reason repair --fence ${(await site.lock("staging/2")).holders[0].fence}`);
  await page.getByText("no longer yours").waitFor();
});

test("a new tab is signed in, and a logout ends all tabs", async () => {
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  await showsUser(tab, ANN);
  await button(tab, "Log out").click();
  for (const each of [tab, page]) {
    await button(each, "Sign in").waitFor();
    assert.doesNotMatch(await storedText(each), /tnr_/);
    assert.equal(await each.getByRole("alert").count(), 0);
  }
});

test("the Action signs in with a URL alone, and masks its token and key", async () => {
  const github = await new TokenService().start(site.tls, site.jobKey);
  const job = await new Job(site.path(""), { ...site.machine(), ...github.variables }, { lock: "deploy/web", endpoints: `${site.url}/` }).main();
  assert.equal((await site.lock("deploy/web")).holders[0].user, "ci+acme/web");
  await job.post();
  assert.deepEqual((await site.lock("deploy/web")).holders, []);
  assert.deepEqual(job.log.match(/^.*?(eyJ|tnr_)/gm), ["::add-mask::eyJ", "::add-mask::tnr_"]);
  assert.doesNotMatch(job.log + job.state.lock, /::warning|"tnr_/);
});

test("the guide's GitLab job locks under the name of its project", async () => {
  const [, variable, aud, command] = /(\w+): { aud: "(.*)"[^]* - (.*)/.exec(site.localize(example("GitLab CI", "yaml")));
  site.write("deploy.sh", "#!/bin/sh\ntenure show deploy/prod -o json");
  const run = (claims) => site.shell(command, { [variable]: site.jobKey.token({ ...GITLAB, aud, ...claims }) });
  assert.match((await run()).stdout, /gitlab\+acme\/api/);
  await assert.rejects(run({ namespace_id: "73" }), { code: 77 });
});

test("the log and the history have no code, token or key", () => site.assertNoSecretsRecorded());
