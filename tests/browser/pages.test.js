// Uses every control of the shop and of the reference page, against a real cluster with the poster catalog.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { after, before, test } from "node:test";

import { auditPage, launchBrowser, openPage } from "./browser.js";
import { createFolder, runDev, startCluster } from "./cluster.js";
import { press } from "./shop.js";

const folder = createFolder();
let cluster, browser;
before(async () => {
  cluster = await startCluster(folder);
  browser = await launchBrowser();
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

const visit = (t, path = "/", options = {}) => openPage(t, browser, cluster.shop + path, options);
const readTitles = (page) => page.locator(".card h3").allTextContents();
const assertText = async (page, selector, pattern) => assert.match(await page.locator(selector).textContent(), pattern);

test("everybody gets a list with reasons, and different tastes share few items", async (t) => {
  const page = await visit(t);
  await auditPage(page, "shop");
  const lists = {};
  for (const name of await page.locator(".people b").allTextContents()) {
    await press(page, new RegExp(`^${name}`));
    await assertText(page, "#list", new RegExp(name));
    assert.equal(await page.locator(".reason:not(:empty)").count(), 12, name);
    lists[name] = await readTitles(page);
  }
  assert.ok(new Set([...lists.Lena, ...lists.Maya, ...lists.Arjun]).size >= 33);
});

test("a like is stored at home and changes the list", async (t) => {
  const page = await visit(t);
  const [title] = await readTitles(page);
  await press(page, `Like ${title}`);
  await assertText(page, "#notice", /stored in Europe/);
  await page.getByRole("img", { name: title }).waitFor();
  assert.ok(!(await readTitles(page)).includes(title));
  assert.ok((await page.locator(".card .badge").count()) > 0);
});

for (const name of ["Lena", "Jonas"]) {
  test(`a block by ${name} holds abroad, until it is lifted`, async (t) => {
    const page = await visit(t);
    await press(page, new RegExp(`^${name}`));
    const [title] = await readTitles(page);
    await press(page, `Block ${title}`);
    for (const place of ["California", "Germany"]) {
      await press(page, place);
      assert.ok(!(await readTitles(page)).includes(title), place);
    }
    await press(page, `Unblock ${title}`);
    assert.ok((await readTitles(page)).includes(title));
  });
}

test("a refusal ends the use of the profile, and consent brings it back", async (t) => {
  const page = await visit(t);
  await page.getByText("Ask for this list yourself").click();
  await page.getByText("The decision as JSON").click();
  await press(page, "Refuse");
  await assertText(page, "#decision[open]", /CONSENT_REFUSED/);
  assert.equal(await page.locator(".reason", { hasText: /because you|along with/ }).count(), 0);
  await auditPage(page, "refused");
  await press(page, "No answer");
  await assertText(page, "#decision", /CONSENT_MISSING/);
  await press(page, "Consent");
  await assertText(page, ".cards", /because you|along with/);
});

test("a traveller's profile stays at home, also after a reload", async (t) => {
  const page = await visit(t);
  await press(page, "India");
  await page.reload();
  await assertText(page, ".steps", /Germany and India.*At home, in Europe/);
});

test("the switches and a guardian change the decision", async (t) => {
  const page = await visit(t);
  await press(page, /^Maya/);
  await press(page, "Global Privacy Control");
  await assertText(page, "#decision", /GPC_HONOURED/);
  await press(page, "Personalization");
  await assertText(page, "#decision", /USER_OFF/);
  await assertText(page, ".steps", /No, you switched it off/);
  await press(page, /^Chloé/);
  await press(page, "Guardian consents");
  await assertText(page, "#decision", /BASIS_PARENTAL/);
  await assertText(page, ".steps", /Stored in Europe/);
});

test("a product page leads to the cart, and a price range holds on every page", async (t) => {
  const page = await visit(t);
  await page.getByLabel("Price from").fill("20");
  await page.getByLabel("to", { exact: true }).fill("30");
  await page.keyboard.press("Enter");
  await page.waitForURL(/max=30/);
  const assertPrices = async (count) => {
    const prices = await page.locator(".card .price").allTextContents();
    assert.equal(prices.map(parseFloat).filter((price) => price >= 20 && price <= 30).length, count, prices.join());
  };
  await assertPrices(12);
  const [title] = await readTitles(page);
  await page.getByRole("link", { name: title, exact: true }).click();
  await page.getByRole("heading", { name: "Bought together" }).waitFor();
  await assertPrices(12);
  await auditPage(page, "product");
  await page.getByRole("button", { name: "Add to cart" }).click();
  await page.waitForURL(/row=cart/);
  await page.getByRole("heading", { name: "Goes with your cart" }).waitFor();
  assert.equal(await page.locator(".liked").getByRole("img", { name: title, exact: true }).count(), 0);
  await assertPrices(6);
  assert.ok(!(await readTitles(page)).includes(title));
  await auditPage(page, "cart");
  await press(page, `Remove ${title}`);
  await assertText(page, "#notice", /has left your cart\.$/);
  await assertText(page, ".cart", /It is empty/);
});

test("on a phone, the first screen of each page shows its products", async (t) => {
  const viewport = { width: 390, height: 700 };
  const page = await visit(t, "/", { viewport });
  const assertInSight = async (selector) => {
    const { y, height } = await page.locator(selector).first().boundingBox();
    assert.ok(y >= 0 && y + height <= viewport.height, selector);
  };
  await assertInSight(".card h3");
  await page.locator(".card a").first().click();
  await page.waitForURL(/item=/);
  await assertInSight("#add");
  await page.locator("#add").click();
  await page.waitForURL(/row=cart/);
  await assertInSight(".cart");
});

test("the operator looks as an imported customer, and changes nothing", async (t) => {
  const page = await visit(t);
  await page.getByText("Look as an imported customer").click();
  await page.getByLabel("Id", { exact: true }).fill("nobody");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "For nobody, in Germany" }).waitFor();
  assert.equal(await page.getByRole("button", { name: /^(Like|Block|Consent|Refuse)/ }).count(), 0);
  await auditPage(page, "customer");
  for (const form of [{ consent: "granted" }, { like: "sea-1" }]) await page.request.post(page.url(), { form });
  await page.reload();
  await assertText(page, "#notice", /No event of this customer/);
  await assertText(page, "#decision", /CONSENT_MISSING/);
});

test("the keyboard reaches the controls and keeps its place", async (t) => {
  const page = await visit(t);
  for (const key of ["Tab", "Enter", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await page.locator("#person-1[aria-pressed=true]:focus").waitFor();
  await page.keyboard.press("Escape");
  await assertText(page, "#notice", /^$/);
});

test("the shop works on a phone without scripts", async (t) => {
  const page = await visit(t, "/", { javaScriptEnabled: false, viewport: { width: 375, height: 700 } });
  await page.getByText("Change person, place or consent").click();
  await page.getByRole("button", { name: "California", exact: true }).click();
  await page.getByText("Germany and California").waitFor();
  await page.getByRole("link", { name: "See why" }).click();
});

test("the reference runs requests", async (t) => {
  const page = await visit(t);
  await page.getByRole("link", { name: "API reference" }).click();
  await page.waitForURL("**/docs");
  const findForm = (method, path) => page.locator(`form[data-method="${method}"][data-path="${path}"]`);
  const run = async (form) => {
    await form.getByRole("button").click();
    return `${await form.locator(".success, .failure").textContent()} ${await form.locator("pre").textContent()}`;
  };
  assert.match(await run(findForm("GET", "/v1/me/consent")), /^401/);
  await page.getByRole("button", { name: "Use a demo token" }).click();
  await page.waitForFunction(() => document.querySelector("#token").value);
  assert.match(await run(findForm("POST", "/v1/recommendations")), /^200.*profile_std/s);
  const item = findForm("GET", "/v1/items/{item}");
  await item.getByLabel("item", { exact: true }).fill("sea-1");
  await item.getByText("Headers", { exact: true }).click();
  await item.getByLabel("X-Request-Timeout-Ms").fill("5000");
  assert.match(await run(item), /^200.*"Sea"/s);
  await page.getByLabel("Bearer token").fill(runDev(folder, "token", "--sub", "far", "--home", "IN").stdout.trim());
  page.once("dialog", (dialog) => dialog.accept());
  assert.match(await run(findForm("DELETE", "/v1/me")), /^307/);
  await page.getByText("Errors", { exact: true }).first().click();
  await auditPage(page, "reference", true);
});

test("the shop answers no other site, and acts for nobody else", async () => {
  for (const [path, headers, status] of [
    ["/shop/token", { origin: cluster.shop }, 200],
    ["/shop/token", { origin: "http://other.example" }, 403],
    ["/shop/token", { host: "other.example" }, 403],
    ["/", { "sec-fetch-site": "cross-site" }, 403],
    ["/?person=shopper-2", {}, 404],
  ]) {
    const [response] = await once(request(cluster.shop + path, { method: "POST", headers }).end(), "response");
    assert.equal(response.resume().statusCode, status, JSON.stringify(headers));
    assert.equal(response.headers["access-control-allow-origin"], undefined);
  }
});
