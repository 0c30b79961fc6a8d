// A page that returns asks again: by the Back button, from prerendering, from another tab, or after an outage.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, before, beforeEach, test } from "node:test";

import { launchBrowser } from "./browser.js";
import { createFolder, startCluster } from "./cluster.js";
import { launchPlainBrowser, waitFor } from "./plain-browser.js";

const ANNA = { "X-User": "anna", "X-User-Home": "DE", "X-User-Age-Band": "18+" };
const RETRY_MS = 30_000;

const folder = createFolder();
let cluster, browser, plainBrowser, server, shop, key, edges, tokenStatus, isPrerendered;

/** Runs in the shop's pages. It notes what the row shows at the moment of a return, before the browser paints. */
function watchRow() {
  window.findRow = () => document.querySelector("bailiwick-row");
  window.readCodes = () => window.findRow()?.list?.decision.reason_codes ?? [];
  const note = () => (window.atReturn = { cards: window.findRow().shadowRoot.querySelectorAll("li[part~=card]").length });
  addEventListener("pageshow", ({ persisted }) => persisted && requestAnimationFrame(note));
  document.addEventListener("prerenderingchange", note);
  addEventListener("bailiwick-list", () => document.prerendering && fetch("/prerendered"));
}

async function answerAsShop(request, response) {
  const { pathname, search } = new URL(request.url, shop);
  if (pathname === "/token") {
    if (tokenStatus !== 200) return response.writeHead(tokenStatus).end();
    return response.end(JSON.stringify(await callAsShop(ANNA, "POST", "/v1/tokens", {})));
  }
  if (pathname === "/prerendered") isPrerendered = true;
  const row = `<script src="${edges.eu}/assets/row.js"></script><script>(${watchRow})()</script>
    <bailiwick-row token-url="/token" user="anna" limit="4" edge="${edges.eu} ${edges.us}">
    <template><b>{title}</b></template><p slot="fallback">Our bestsellers</p></bailiwick-row>`;
  const pages = { "/row": row, "/cards": row.replace(/<template>.*<\/template>/, ""), "/ahead": `<script type="speculationrules">{"prerender": [{"urls": ["/row${search}"]}]}</script>` };
  return response.writeHead(200, { "Content-Type": "text/html" }).end(`<!doctype html><html lang="en"><title>Shop</title>${pages[pathname] ?? ""}`);
}

async function call(url, method, headers, body) {
  const response = await fetch(url, { method, headers: { "X-Request-Timeout-Ms": "20000", ...headers }, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

const callAsShop = (user, method, path, body) => call(edges.eu + path, method, { Authorization: `Bearer ${key}`, ...user }, body);
const chooseForAnna = (consent) => callAsShop(ANNA, "PUT", "/v1/me/consent", { consent });
const tellDemo = (fields) => fetch(cluster.shop, { method: "POST", body: new URLSearchParams(fields) });
const run = (...words) => execFileSync(process.env.BAILIWICK, words, { cwd: folder, encoding: "utf8", stdio: "pipe" }).trim().split("\n").at(-1);

before(async () => {
  cluster = await startCluster(folder, "--data", "none");
  key = run("key", "create", "shop", "--scope", "recommend events person items:write");
  edges = Object.fromEntries((await call(`${cluster.edge}/v1/edges`, "GET")).edges.map(({ domain, url }) => [domain, url]));
  for (let number = 1; number <= 6; number++) await callAsShop({}, "PUT", "/v1/items", { item: `sea-${number}`, title: `Sea ${number}` });
  server = createServer((request, response) => answerAsShop(request, response).catch(() => response.writeHead(502).end()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  shop = `http://127.0.0.1:${server.address().port}`;
  [browser, plainBrowser] = await Promise.all([launchBrowser(), launchPlainBrowser()]);
});
beforeEach(async () => {
  tokenStatus = 200;
  await chooseForAnna("granted");
});
after(() => Promise.all([browser?.close(), plainBrowser?.close(), server?.close(), cluster?.stop()]));

const waitForCode = (tab, code) => tab.waitFor((code) => window.readCodes?.().includes(code), code);
const waitForGuest = (tab) => tab.waitFor(() => window.findRow().list && !window.findRow().list.receipt);

async function openPersonalRow(t) {
  const tab = await plainBrowser.openTab(t, `${shop}/row`);
  await waitForCode(tab, "BASIS_CONSENT");
  return tab;
}

/** Leaves the page, and comes back to it in the back/forward cache. The row must have no card then. */
async function leaveAndReturn(tab, meanwhile) {
  await tab.run(() => location.assign(`/other${location.search}`));
  await tab.waitFor(() => location.pathname === "/other" && document.readyState === "complete");
  await meanwhile();
  await tab.run(() => history.back());
  assert.deepEqual(await tab.waitFor(() => window.atReturn), { cards: 0 });
}

async function openPage(t, url) {
  const page = await browser.newPage();
  t.after(() => page.close());
  page.on("dialog", (dialog) => dialog.accept());
  await page.clock.install();
  await page.goto(url);
  return page;
}

const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const waitForState = (page, state) => page.locator(`bailiwick-row[data-state=${state}]`).waitFor({ state: "attached" });

test("after a withdrawal, Back shows no personal row", async (t) => {
  const tab = await openPersonalRow(t);
  await leaveAndReturn(tab, () => chooseForAnna("withdrawn"));
  await waitForCode(tab, "CONSENT_WITHDRAWN");
});

for (const [status, cause] of [[401, "after a logout"], [503, "while the shop can't say who is logged in"]]) {
  test(`${cause}, Back shows a guest's row, whose clicks enter no history`, async (t) => {
    const tab = await openPersonalRow(t);
    await leaveAndReturn(tab, () => (tokenStatus = status));
    await waitForGuest(tab);
    const failure = await tab.run(() => {
      window.findRow().client.track({ kind: "like", item: "sea-1" });
      return window.findRow().client.flush().catch((error) => error.message);
    });
    assert.match(failure, /token-url answered/);
  });
}

test("Less of this on a guest's row that stands in for hers reaches her home", async (t) => {
  tokenStatus = 503;
  const page = await openPage(t, `${shop}/cards`);
  await page.getByRole("button", { name: /^Less of this/ }).first().click();
  tokenStatus = 200;
  await page.evaluate(() => window.findRow().client.flush());
  const { events } = await callAsShop(ANNA, "GET", "/v1/me/export");
  const { item } = events.find(({ kind }) => kind === "block");
  await callAsShop(ANNA, "POST", "/v1/events", { events: [{ id: "unblock-1", item, kind: "unblock" }] });
});

test("a page that was prerendered before a withdrawal shows no personal row", async (t) => {
  const tab = await plainBrowser.openTab(t, `${shop}/ahead`);
  await waitFor(() => isPrerendered);
  await chooseForAnna("withdrawn");
  await tab.run(() => location.assign(`/row${location.search}`));
  assert.deepEqual(await tab.waitFor(() => window.atReturn), { cards: 0 });
  await waitForCode(tab, "CONSENT_WITHDRAWN");
});

test("a withdrawal reaches a tab in the background", async (t) => {
  const [first, second] = [await openPersonalRow(t), await openPersonalRow(t)];
  await second.run(() => window.findRow().shadowRoot.querySelector("[part~=withdraw]").click());
  await waitForCode(first, "CONSENT_WITHDRAWN");
  assert.ok(await first.run(() => document.hidden));
});

test("a tab that comes to the front follows a withdrawal on another site, and a logout", async (t) => {
  const tab = await openPersonalRow(t);
  const other = await plainBrowser.openTab(t, `${shop}/other`);
  await tab.waitFor(() => document.hidden);
  await chooseForAnna("withdrawn");
  await tab.bringToFront();
  await waitForCode(tab, "CONSENT_WITHDRAWN");

  await other.bringToFront();
  await tab.waitFor(() => document.hidden);
  tokenStatus = 401;
  await tab.bringToFront();
  await waitForGuest(tab);
});

test("a copy of the page, as Turbo restores it, has each card once and asks who is logged in", async (t) => {
  const tab = await openPersonalRow(t);
  tokenStatus = 401;
  await tab.run(() => document.body.replaceWith(document.body.cloneNode(true)));
  await tab.waitFor(() => window.findRow().list);
  assert.equal(await tab.run(() => document.querySelectorAll("bailiwick-row b").length), 4);
  await waitForGuest(tab);
});

test("without a router the row shows the shop's fallback, and it leaves each fallback by itself", async (t) => {
  const page = await openPage(t, "about:blank");
  await page.route("**/v1/recommendations", (route) => route.abort());
  await page.goto(`${shop}/row`);
  await waitForState(page, "unavailable");
  assert.ok(await page.getByText("Our bestsellers").isVisible());

  tokenStatus = 503;
  await page.unrouteAll();
  await page.reload();
  await waitForState(page, "ready");
  assert.ok(!(await page.getByText("Our bestsellers").isVisible()));
  assert.equal(await page.getByRole("switch").count(), 0);
  tokenStatus = 200;
  await page.clock.fastForward(RETRY_MS);
  await page.getByRole("switch").waitFor();

  await page.route("**/v1/recommendations", (route) => route.abort());
  await page.evaluate(() => window.findRow().setAttribute("currency", "EUR"));
  await waitForState(page, "kept");
  await page.unrouteAll();
  await page.clock.fastForward(RETRY_MS);
  await waitForState(page, "ready");
});

test("My data tells a child that a parent must agree", async (t) => {
  const child = { ...ANNA, "X-User": "mia", "X-User-Age-Band": "14" };
  const page = await openPage(t, (await callAsShop(child, "POST", "/v1/tokens", {})).data_page);
  await see(page, "#choices", "A parent must agree");
  assert.equal(await page.getByRole("button", { name: /^Allow/ }).count(), 0);
  await callAsShop(child, "PUT", "/v1/me/consent", { consent: "granted" });
  await page.reload();
  await see(page, "#choices", "A parent must agree");
  assert.doesNotMatch(await page.locator("#choices").innerText(), /You consent/);
});

/** Returns a link to My data for a Californian who has liked a poster at home, and another in Germany. */
async function prepareTraveler(name) {
  const token = run("dev", "token", "--sub", name, "--home", "US-CA");
  const send = (domain, method, path, body) => call(edges[domain] + path, method, { Authorization: `Bearer ${token}` }, body);
  await send("us", "PUT", "/v1/me/consent", { consent: "granted" });
  await send("us", "POST", "/v1/events", { events: [{ id: "1", item: "sea-1", kind: "like" }] });
  await send("eu", "POST", "/v1/events", { events: [{ id: "2", item: "sea-2", kind: "like" }] });
  await waitFor(async () => (await send("us", "GET", "/v1/me/export")).visitor_slices.includes("eu"));
  return `${edges.us}/me?lang=en#${token}`;
}

async function download(page) {
  const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("button", { name: "Download" }).click()]);
  return JSON.parse(readFileSync(await file.path(), "utf8"));
}

test("My data gives a traveler all her data, and says what an outage leaves undone, after which a row recovers", async (t) => {
  const link = await prepareTraveler("carla");
  const page = await openPage(t, link);
  const { events, abroad, incomplete } = await download(page);
  assert.deepEqual([events.map(({ item }) => item), abroad.eu.events.map(({ item }) => item), incomplete], [["sea-1"], ["sea-2"], []]);

  const minted = await callAsShop(ANNA, "POST", "/v1/tokens", {});
  const row = await openPage(t, "about:blank");
  await row.route("**/token", (route) => route.fulfill({ json: minted }));
  await tellDemo({ cut: "eu" });
  await row.goto(`${shop}/row`);
  await see(row, "[part=note]", "Your home region does not answer");
  assert.deepEqual((await download(page)).incomplete, ["eu"]);
  await see(page, "#notice", "The file lacks some of your data, from: European Union");
  await page.getByRole("button", { name: "Delete" }).click();
  await see(page, "#notice", "The deletion has begun");
  const later = await openPage(t, link);
  await see(later, "#where", "still to be deleted. Place: European Union");

  await tellDemo({ restore: "eu" });
  await waitFor(async () => {
    await row.clock.fastForward(RETRY_MS);
    await row.waitForTimeout(1000);
    return row.evaluate(() => window.readCodes().includes("BASIS_CONSENT"));
  });
  await waitFor(async () => {
    await later.reload();
    await see(later, "#where", /\w/);
    return (await later.locator("#where").textContent()) === "We store nothing about you.";
  });
});
