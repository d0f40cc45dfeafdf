// Signs people in to the pages, and out again, with a real browser.
//
//   node browser.mjs CHROMIUM PAGES_URL SCREENSHOTS

import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { signInAtProvider } from "./provider_sign_in.mjs";

const [executablePath, pages, screenshots] = process.argv.slice(2);
const args = ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-sync"];
// The provider's pages ask for fonts on the internet. The test stays on this machine.
args.push("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
const browser = await chromium.launch({ executablePath, args });

try {
  const people = [["Acme Europe", "mira@example.com"], ["Acme Asia", "fin@example.com"], ["Acme Europe", "ops@example.com"]];
  for (const [issuer, person] of people) {
    const isOperator = person.startsWith("ops");
    const context = await browser.newContext({ viewport: { width: isOperator ? 1280 : 390, height: 800 } });
    context.setDefaultTimeout(20_000);
    const page = await context.newPage();
    // What the pages' own policy refuses. The provider's pages load fonts from elsewhere.
    const refused = [];
    page.on("console", message => message.text().includes("Content Security Policy") && refused.push(message.text()));
    await page.goto(`${pages}/?from=mail`);
    await page.screenshot({ path: `${screenshots}/sign-in-${person}.png` });
    await signInAtProvider(page, issuer, person);
    await page.waitForURL(`${pages}/?from=mail`);
    assert.equal(await page.locator("header .who").textContent(), person);
    assert.equal(await page.getByRole("link", { name: "Cluster" }).count(), isOperator ? 1 : 0, "only operators see the cluster");
    const cookies = (await context.cookies(pages)).filter(cookie => cookie.name.startsWith("quorate"));
    assert(cookies.length && cookies.every(cookie => cookie.httpOnly && cookie.sameSite === "Lax"), JSON.stringify(cookies));

    await page.goto(`${pages}/sign-in`);
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByRole("button", { name: "Yes, sign me out" }).click();
    await page.waitForURL(url => url.href.startsWith(`${pages}/sign-in`));
    await page.goto(pages);
    await page.getByRole("link", { name: issuer }).click();
    // The provider has signed the person out, too, and asks for the name again.
    await page.getByPlaceholder("Enter any login").waitFor();
    assert.deepEqual(refused, [], "the browser complains");
    console.log(`ok: ${person} signs in at ${issuer}, and out again`);
    await context.close();
  }
} finally {
  await browser.close();
}
