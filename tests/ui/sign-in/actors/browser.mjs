// Ann's browser, for tests/packaging/company.py. It opens the address that `tenure login` printed, or a pool's page.

import { writeFileSync } from "node:fs";
import { launch } from "../../browser.mjs";
import { button, enterAccount, open, showsUser, signIn, storedText } from "../person.mjs";

const [task, url] = process.argv.slice(2);
const browser = await launch();
const page = await open(browser, url);
try {
  if (task === "login") {
    await enterAccount(page, "ann");
    await page.waitForURL("http://127.0.0.1:*/**");
  } else {
    await signIn(page, "ann");
    await showsUser(page, "testers+ann@acme.example");
    await button(page.locator(".page-head"), "Book when free …").click();
    await page.getByLabel("Reason").fill("debugging");
    await button(page.getByRole("dialog"), "Book when free").click();
    await page.getByText("You have position").waitFor();
    writeFileSync("storage", (await storedText(page)) + JSON.stringify(await page.context().cookies(url)));
  }
} finally {
  await browser.close();
}
