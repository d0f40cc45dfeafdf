import { createHash } from "node:crypto";

/** The subject of the person with this address. The same as in provider.mjs. */
const subject = email => createHash("md5").update(email).digest("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");

/** Signs in at the pages of the provider, after the person has chosen an issuer. */
export async function signInAtProvider(page, issuer, person) {
  await page.getByRole("link", { name: issuer }).click();
  await page.getByPlaceholder("Enter any login").fill(subject(person));
  await page.getByPlaceholder("and password").fill("x");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
}
