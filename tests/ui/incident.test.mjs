// The questions of a review, asked of a company's day in a large zone: who held the lock, who was
// hurt, who ended it, and why an item failed.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, test } from "node:test";
import { launch, openPage } from "./browser.mjs";
import { BLOCKED, INCIDENT, MAIL_FAILURES, startCompany, timeOfDay } from "./company.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const DESKTOP = { width: 1280, height: 1000 };
const PHONE = { width: 390, height: 844 };
const LOCK = `lock/${encodeURIComponent(INCIDENT.lock)}`;
const AROUND_INCIDENT = `from=${timeOfDay("13:50")}&to=${timeOfDay("14:40")}`;

let browser, company, page;
before(async () => {
  browser = await launch();
  company = await startCompany({ port: PORT, quietLocks: 100_000 });
  page = await openPage(browser, company, "sessions", { viewport: DESKTOP, timezoneId: "UTC" });
});
afterEach(async () => {
  await page.setViewportSize(DESKTOP);
  assert.deepEqual(page.errors.splice(0), []);
});
after(async () => {
  await browser?.close();
  await company?.remove();
});

/** Opens a view anew, so that nothing of the previous test is left on it. */
async function show(route) {
  await page.evaluate(() => (location.hash = "#/sessions"));
  await page.getByRole("heading", { name: "Sessions", level: 1 }).waitFor();
  await page.evaluate((hash) => (location.hash = hash), `#/${route}`);
}

const row = (table, name) => page.getByRole("table", { name: table }).getByRole("row", { name });
const timelineRow = (text) => page.locator(".timeline-row", { hasText: text });
const figures = (text) => page.getByRole("region", { name: "Statistics" }).filter({ hasText: text });
const top = async (part) => (await part.boundingBox()).y;

async function typeMoment(text) {
  await page.getByLabel("At this time", { exact: true }).fill(text);
  await page.keyboard.press("Enter");
}

/** What a command prints on a terminal of 80 columns. */
function inTerminal(words) {
  const command = `stty cols 80 rows 50; "$TENURE" ${words} --root ${company.data}`;
  const env = { ...process.env, ...company.env, TENURE_ENDPOINTS: `127.0.0.1:${PORT + 1}`, TZ: "UTC", NO_COLOR: "1" };
  const text = execFileSync("script", ["-qec", command, "/dev/null"], { env, encoding: "utf8" }).replaceAll("\r", "");
  assert.deepEqual(text.split("\n").filter((line) => [...line].length > 80), []);
  return text;
}

test("one command answers each question in 80 columns", async () => {
  const incident = inTerminal(`history ${INCIDENT.lock} --at 14:03-14:25`);
  assert.match(incident, /881977 +14:03:08.* forced/);
  assert.ok(incident.includes(`${INCIDENT.operator}: ${INCIDENT.reason}`), incident);
  for (const victim of INCIDENT.victims) assert.match(incident, new RegExp(`${victim.slice(-6)} .* min +timed_out`));
  const { grants } = await company.ask("GET", "/v1/history/grants?queue=mails&from=1d&limit=1000");
  const { item } = grants.find(({ reason }) => reason?.includes(MAIL_FAILURES[0]));
  assert.ok(inTerminal(`history --item ${item}`).includes(MAIL_FAILURES[0]));
});

test("a minute names the holder that began in it, who ended it, and who waited", async () => {
  for (const viewport of [PHONE, DESKTOP]) {
    await page.setViewportSize(viewport);
    await show(LOCK);
    await typeMoment("14:03");
    await row("Holders at this time", "881977").filter({ hasText: `force-unlocked by ${INCIDENT.operator}: ${INCIDENT.reason}` }).waitFor();
    await page.getByText("2026-03-10 14:03:00 to 14:03:59 UTC").waitFor();
    await typeMoment("14:03-14:25");
    await row("Waiters at this time", /timed out$/).nth(INCIDENT.victims.length - 1).waitFor();
    assert.ok((await top(row("Waiters at this time", "881980"))) < (await top(page.getByRole("region", { name: "Timeline" }))));
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width);
  }
});

test("a time without a holder names those before and after it", async () => {
  await show("lock/cron%2Finvoices");
  await typeMoment("13:30");
  await page.getByText("No client held this lock at this time.").waitFor();
  await row("Holder before", /2026-03-10 13:00:.* released$/).waitFor();
  await row("Holder after", /2026-03-10 14:00:.* released$/).waitFor();
});

test("among 100,000 quiet locks, the timeline has the incident with all its victims", async () => {
  await show(`history?${AROUND_INCIDENT}`);
  const incident = timelineRow(INCIDENT.lock);
  await incident.getByText("1 lost grant, 9 failed waits").waitFor();
  assert.equal(await incident.getByRole("button", { name: /, timed out$/ }).count(), INCIDENT.victims.length);
  assert.match(await incident.getByRole("button", { name: /force-unlocked/ }).textContent(), /^881977 2\d min/);
  await timelineRow("leader/billing-scheduler").getByText("leader and standbys").waitFor();
  await page.getByText("Some grants that span the whole range are left out.").waitFor();
  await figures(/Failed waits 9 9 timed out Longest wait \d/).waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /_limits|_queue|u32/);
});

test("a lock with waiters has its holder, although nothing changes in the range", async () => {
  await show(`history?from=${timeOfDay("14:57")}&to=${timeOfDay("14:58")}&at=${timeOfDay("14:57")}`);
  await timelineRow(BLOCKED.lock).getByRole("button", { name: `${BLOCKED.holder} held` }).waitFor();
  await row("Holders at this time", BLOCKED.lock).waitFor();
});

test("a limit says who used it at a time", async () => {
  await show("limit/builds-per-repo");
  await typeMoment("14:59");
  await row("Holders at this time", "builds-per-repo · storefront").nth(2).waitFor();
  await row("Waiters at this time", /builds-per-repo · storefront .* still waiting/).first().waitFor();
  assert.equal(await row("Holders at this time", /deploy\/|cart\//).count(), 0);
  await timelineRow("builds-per-repo · storefront").waitFor();
});

test("a queue shows what is done and failed before its items, and an item its attempts", async () => {
  const [, serverDown] = MAIL_FAILURES;
  await show("queue/mails?from=6h&state=failed");
  await figures(/Done [1-9]\d* Failed attempts [1-9]\d* Failed items [1-9].*Longest wait \d/).waitFor();
  const chart = page.getByRole("figure", { name: "Attempts" }).filter({ hasText: /done [1-9]\d* failed [1-9]/ });
  const failed = row("Items", serverDown).first();
  assert.ok((await top(chart)) < (await top(failed)));
  await failed.getByRole("link").click();
  for (const attempt of [1, 2]) await row("Attempts", new RegExp(`^${attempt} mailer-`)).filter({ hasText: `failed: exit status 75: ${serverDown}` }).waitFor();
  await page.getByText('"template":"receipt"').waitFor();

  await page.getByRole("button", { name: "Drop" }).click();
  await page.getByRole("button", { name: "Drop the item" }).click();
  await page.getByText(/^Dropped item/).waitFor();
  await page.keyboard.press("Escape");
  await page.getByText(/^dropped at 2026-03-10/).waitFor();
  assert.equal(await row("Attempts", serverDown).count(), 2, "the attempts outlive the item");
});

test("an item that was done after a failure is found by the events of its queue", async () => {
  const { grants } = await company.ask("GET", "/v1/history/grants?queue=mails&from=1d&limit=1000");
  const { item, ended } = grants.find(({ attempt, outcome }) => attempt === 2 && outcome === "done");
  await show(`queue/mails?from=1d&to=${new Date(Date.parse(ended) + 1).toISOString()}`);
  await row("Past events", "item done").getByRole("link", { name: item, exact: true }).click();
  await page.getByText(/^done at 2026-03-10 .* by mailer-/).waitFor();
  await row("Attempts", /^1 .* failed/).waitFor();
  await row("Attempts", /^2 .* done$/).waitFor();
});
