// What a person does in a browser.

import assert from "node:assert/strict";
import { until } from "../servers.mjs";

/** @import { Browser, Page } from "playwright-core" */

/** @type {(page: Page, name: string) => import("playwright-core").Locator} */
export const button = (page, name) => page.getByRole("button", { name, exact: true });
/** @type {(page: Page, name: string) => Promise<void>} */
export const showsUser = (page, name) => page.locator("header").getByTitle(name, { exact: true }).waitFor();
/** @type {(page: Page, text: string | RegExp) => Promise<void>} */
export const showsAlert = (page, text) => page.getByRole("alert").filter({ hasText: text }).waitFor();
/** @param {Page} page */
export const storedText = (page) => page.evaluate(() => JSON.stringify([localStorage, sessionStorage]));

/** Opens the page in a new profile. @type {(browser: Browser, url: string, options?: object) => Promise<Page>} */
export async function open(browser, url, options) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, ...options });
  context.on("weberror", (error) => assert.fail(error.error()));
  const page = await context.newPage();
  await page.goto(url);
  return page;
}

/** @type {(page: Page, account: string) => Promise<void>} */
export async function enterAccount(page, account) {
  await page.getByLabel("Account").fill(account);
  await page.getByLabel("Account").press("Enter");
}

/** @type {(page: Page, account: string) => Promise<void>} */
export async function signIn(page, account) {
  await button(page, "Sign in").click();
  await enterAccount(page, account);
}

/** @type {(page: Page, system: string) => Promise<void>} */
export async function book(page, system) {
  await page.getByRole("button", { name: /^Book/ }).click();
  await page.getByRole("dialog").getByLabel("System").fill(system);
  await page.getByLabel("Reason").fill("load test");
  await button(page.getByRole("dialog"), "Book").click();
  await page.getByText(`${system} is yours until`).waitFor();
  await page.keyboard.press("Escape");
}

/** Starts `tenure login` on a new machine, and waits for the provider's address. @param {import("./site.mjs").Site} site */
export async function startLogin(site, options = "") {
  const machine = site.machine();
  const done = site.shell(`exec tenure login https://locks.example --no-browser ${options}`, machine);
  let said = "";
  done.child.stderr.on("data", (text) => (said += text));
  const address = () => /https:\S+code_challenge\S+(?=\n)/.exec(said)?.[0];
  await Promise.race([done, until(address)]);
  return { machine, done, url: new URL(address()) };
}
