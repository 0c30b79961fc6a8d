// Uses `<bailiwick-row>` on the pages of clients/examples/web, which are on another origin than the cluster.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { auditPage, launchBrowser } from "./browser.js";
import { createFolder, runDev, startCluster } from "./cluster.js";

const ANNA = { "X-User": "anna", "X-User-Home": "DE", "X-User-Age-Band": "18+" };
const API = /\/v1\/|\/token$/;
const DAY_MS = 86_400_000;
const PICTURES = 'currency="EUR" link="#{item}" image="/style.css"';

const folder = createFolder();
let cluster, browser, key, server, shop, usEdge;
before(async () => {
  cluster = await startCluster(folder);
  const create = ["key", "create", "shop", "--scope", "recommend events person items:write reports:read"];
  key = execFileSync(process.env.BAILIWICK, create, { cwd: folder, encoding: "utf8", stdio: "pipe" })
    .trim()
    .split("\n")
    .at(-1);
  usEdge = (await call("GET", "/v1/edges")).edges.find(({ domain }) => domain === "us").url;
  const env = { BAILIWICK_KEY: key, EDGE: cluster.edge, PORT: "0" };
  server = spawn(process.execPath, ["../../clients/examples/web/server.js"], { env, stdio: ["ignore", "pipe", "inherit"] });
  shop = String(await once(server.stdout, "data")).match(/http:[^/]*\/\/[^/]+/)[0];
  browser = await launchBrowser();
});
after(() => Promise.all([server?.kill(), browser?.close(), cluster?.stop()]));

async function call(method, path, body, user = {}) {
  const headers = { Authorization: `Bearer ${key}`, "X-Request-Timeout-Ms": "20000", ...user };
  const response = await fetch(cluster.edge + path, { method, headers, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

async function waitUntil(read, isDone) {
  for (const end = Date.now() + 20_000; ; await sleep(100)) {
    const value = await read();
    if (isDone(value)) return value;
    assert.ok(Date.now() < end, `still ${JSON.stringify(value)}`);
  }
}

const chooseForAnna = (consent) => call("PUT", "/v1/me/consent", { consent, toggle: "unset" }, ANNA);
const exportAnna = () => call("GET", "/v1/me/export", undefined, ANNA);
const readTitles = (page) => page.locator("[part=title]").allTextContents();
const readList = (page) => page.locator("bailiwick-row").evaluate((row) => row.list);
const readFocus = (page) => page.locator("bailiwick-row").evaluate((row) => row.shadowRoot.activeElement?.part.value);
const waitForState = (page, state) => page.locator(`bailiwick-row[data-state=${state}]`).waitFor({ state: "attached" });
const flush = (page) => page.locator("bailiwick-row").evaluate((row) => row.client.flush());

/** Returns the kinds of the events that home has stored for a list, except impressions. */
async function readActions({ decision }) {
  const { events } = await exportAnna();
  return events
    .filter(({ log_id, kind }) => log_id === decision.log_id && kind !== "impression")
    .map(({ kind }) => kind);
}

/** Returns a new page. A script error or a CSP violation fails the test. */
async function createPage(t, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options });
  const page = await context.newPage();
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (line) => /Content.Security.Policy/i.test(line.text()) && faults.push(line.text()));
  t.after(async () => {
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await context.close();
    assert.deepEqual(faults, []);
  });
  return page;
}

/** Opens a page of the example, whose row gets further attributes. */
async function visit(t, path, attributes = {}, options = {}) {
  const page = await createPage(t, options);
  await page.addInitScript((attributes) => {
    // This is after the page is parsed, and before its deferred scripts run.
    const setAll = () =>
      Object.entries(attributes).forEach((pair) => document.querySelector("bailiwick-row")?.setAttribute(...pair));
    document.addEventListener("readystatechange", setAll, { once: true });
  }, attributes);
  await page.goto(shop + path);
  await waitForState(page, "ready");
  return page;
}

/** Does something that makes the row load, and returns the new list. */
async function reloadBy(page, action) {
  const { log_id } = (await readList(page)).decision;
  await action();
  return waitUntil(
    () => readList(page),
    (list) => list && list.decision.log_id !== log_id,
  );
}

test("a guest gets reasons, reports only the cards in view, and stores nothing", async (t) => {
  const page = await visit(t, "/", { row: "popular" }, { viewport: { width: 420, height: 800 } });
  assert.equal(await page.locator("[part=reason]:not(:empty)").count(), 12);
  assert.equal(await page.locator("[part=controls] *").count(), 0);
  const findReport = async () => (await page.requests()).find((request) => request.url().endsWith("/v1/events"));
  const { events } = (await waitUntil(findReport, Boolean)).postDataJSON();
  assert.deepEqual(events.map(({ kind, position }) => `${kind} ${position}`).sort(), ["impression 1", "impression 2"]);

  const [title] = await readTitles(page);
  await page.getByRole("link", { name: title }).click();
  await page.getByRole("button", { name: `Less of this: ${title}` }).click();
  await flush(page);
  await reloadBy(page, () => page.locator("bailiwick-row").evaluate((row) => row.setAttribute("limit", "11")));
  assert.ok(!(await readTitles(page)).includes(title));
  assert.deepEqual(await page.context().storageState({ indexedDB: true }), { cookies: [], origins: [] });
  // The report shows a row from 20 people on. A later test reads it.
  for (let guest = 0; guest < 30; guest++) {
    await fetch(`${cluster.edge}/v1/recommendations`, { method: "POST", body: '{"row": "popular"}' });
  }
});

test("the keyboard consents, hides, undoes, switches off and withdraws", async (t) => {
  const page = await visit(t, "/account");
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  const assertCode = (list, code) => assert.ok(list.decision.reason_codes.includes(code), code);
  await auditPage(page, "row-asking", true);
  assertCode(await reloadBy(page, () => press("Tab", "Enter")), "BASIS_CONSENT");
  assert.equal(await readFocus(page), "switch");

  const [{ item, title }] = (await readList(page)).items;
  await press("Tab", "Tab", "Tab", "Enter");
  assert.equal(await readFocus(page), "button undo");
  assert.equal(await page.getByRole("status").textContent(), `${title} is hidden.`);
  await auditPage(page, "row-hidden", true);
  await flush(page);
  assert.deepEqual((await exportAnna()).blocked, [item]);
  await press("Space");
  assert.equal(await readFocus(page), "button less");
  await flush(page);
  assert.deepEqual((await exportAnna()).blocked, []);

  assertCode(await reloadBy(page, () => press("Shift+Tab", "Shift+Tab", "Shift+Tab", "Space")), "USER_OFF");
  assert.equal(await page.getByRole("switch").isChecked(), false);
  assertCode(await reloadBy(page, () => press("Tab", "Enter")), "CONSENT_WITHDRAWN");
  assert.equal(await readFocus(page), "button reconsider");
});

test("abroad, lists come from the nearest edge, and a page that closes still reports home", async (t) => {
  await chooseForAnna("granted");
  const page = await visit(t, "/account", { edge: usEdge });
  const list = await readList(page);
  assert.ok(list.decision.reason_codes.includes("SCORED_AT_HOME"));
  // No timer sends the events any more.
  await page.clock.pauseAt(Date.now() + 60_000);
  await page.getByRole("link").first().click();
  await page.getByRole("button", { name: /^Buy/ }).click();
  await page.goto("about:blank");
  const actions = await waitUntil(
    () => readActions(list),
    (kinds) => kinds.length > 1,
  );
  assert.deepEqual(actions.sort(), ["purchase", "view"]);
});

test("a Californian who consents in Germany is told that only her visit counts, by the row and by My data", async (t) => {
  const texts = readTexts("en");
  const token = runDev(folder, "token", "--sub", "carla", "--home", "US-CA").stdout.trim();
  const send = (edge, method, path, body) =>
    fetch(edge + path, { method, headers: { Authorization: `Bearer ${token}` }, body: JSON.stringify(body) });
  assert.ok((await send(usEdge, "PUT", "/v1/me/consent", { consent: "granted" })).ok);
  const page = await openRowFor(t, { token, home_edge: usEdge }, "en");
  assert.equal((await readList(page)).decision.profile_source, "visitor_slice");
  assert.equal(await page.locator("[part=note]").textContent(), texts["row.visit_only"]);

  assert.ok((await send(cluster.edge, "POST", "/v1/events", { events: [{ id: "1", item: "sea-1", kind: "like" }] })).ok);
  await waitUntil(
    async () => (await send(usEdge, "GET", "/v1/me/export")).json(),
    ({ visitor_slices }) => visitor_slices.includes("eu"),
  );
  await page.goto(`${usEdge}/me?lang=en#${token}`);
  await page.getByText("Your history stays in your home region, so only your visit counts there.").waitFor();
});

test("a client that does not know its home follows the redirect with its token", async (t) => {
  await chooseForAnna("granted");
  const page = await visit(t, "/account");
  const list = await readList(page);
  const { token } = await call("POST", "/v1/tokens", {}, ANNA);
  const click = { kind: "view", item: list.items[0].item, log_id: list.decision.log_id };
  const consent = await page.evaluate(
    async ([edge, token, click]) => {
      const connect = () => new window.Bailiwick({ edges: [edge], token: async () => token });
      const client = connect();
      client.track(click);
      await client.flush();
      return (await connect().api.GET("/v1/me/consent")).data.consent;
    },
    [usEdge, token, click],
  );
  assert.deepEqual([consent, await readActions(list)], ["granted", ["view"]]);
});

test("offline, the last list stays until its end of life, and a click counts once", async (t) => {
  await chooseForAnna("granted");
  const page = await visit(t, "/account", { storage: "granted" });
  const [context, list, titles] = [page.context(), await readList(page), await readTitles(page)];
  await context.route(API, (route) => route.abort());
  await page.getByRole("link").first().click();
  await page.reload();
  await waitForState(page, "kept");
  assert.deepEqual([await readTitles(page), await readActions(list)], [titles, []]);

  // The network comes back, but loses the first answer to the events.
  const loseAnswer = (route) => route.fetch().then(() => route.abort());
  await context.setOffline(true);
  await context.unroute(API);
  await context.route(/v1\/events$/, loseAnswer, { times: 1 });
  const repeated = page.waitForResponse(/v1\/events$/);
  await context.setOffline(false);
  await waitForState(page, "ready");
  assert.ok((await (await repeated).json()).duplicates > 0);
  assert.deepEqual(await readActions(list), ["view"]);

  await context.route(API, (route) => route.abort());
  await page.clock.install();
  await page.reload();
  await waitForState(page, "kept");
  await auditPage(page, "row-kept", true);
  await page.clock.fastForward(DAY_MS);
  assert.deepEqual(await readTitles(page), []);
  await page.locator("bailiwick-row").evaluate((row) => row.setAttribute("storage", "denied"));
  assert.equal(await page.evaluate(() => localStorage.length), 0);
});

test("a history on the device leads the list, and home stores none of it", async (t) => {
  await chooseForAnna("granted");
  const page = await visit(t, "/account", { history: "device" });
  const first = await readList(page);
  await page.getByRole("link").first().click();
  await flush(page);
  const next = await reloadBy(page, () =>
    page.locator("bailiwick-row").evaluate((row) => row.setAttribute("limit", "50")),
  );
  assert.ok(next.items.some(({ why }) => why.some(({ signal }) => signal === "ses")));
  assert.deepEqual(await readActions(first), []);
});

test("text stays text, only web addresses become links, and the page has the words", async (t) => {
  const title = '<img src=x onerror="throw 1"> & <b>bold</b>';
  const hostile = { url: " JavaScript:throw 1", image: "javascript:throw 1", price: "<i>free</i>" };
  await call("PATCH", "/v1/items/sea-1", { title, attributes: hostile });
  const attributes = { link: "/sea-2", image: `${cluster.shop}/shop/covers/sea-2`, price: 1234.5 };
  const { revision } = await call("PATCH", "/v1/items/sea-2", { attributes });
  const request = JSON.stringify({ candidates: ["sea-1", "sea-2"], revision });
  // The learned weights decide which of these reasons leads.
  const reasons = { popular: "beliebt", rising: "beliebt", new: "beliebt", editors: "beliebt" };
  const texts = JSON.stringify({ heading: "Für dich", less: "Weniger davon", ...reasons });
  const page = await visit(t, "/", { request, texts, lang: "de", link: "", image: "" });
  assert.ok((await readTitles(page)).includes(title));
  assert.deepEqual(await page.getByRole("link").evaluateAll((links) => links.map(({ href }) => href)), [
    `${shop}/sea-2`,
  ]);
  assert.equal(await page.locator("bailiwick-row").locator("b, i, img:not([src^=http])").count(), 0);
  assert.match(await page.getByRole("list", { name: "Für dich" }).textContent(), /1\.234,50\s€beliebtWeniger davon/);
  await auditPage(page, "row-texts", true);
});

test("the report has the guest's impressions and click", async () => {
  const { rows } = await waitUntil(
    () => call("GET", "/v1/report?row=popular"),
    ({ rows }) => rows.length,
  );
  assert.ok(rows[0].impressions >= 2);
  assert.equal(rows[0].clicks, 1);
});

const countQuestions = (page) => page.getByRole("button", { name: "Allow", exact: true }).count();
const waitForRows = (page, count = 2) =>
  page.waitForFunction((count) => document.querySelectorAll("[data-state=ready]").length === count, count);

/** Opens a page of the example, which collects the rows' `errors`. `prepare` gets the page before it loads. */
async function openShop(t, path, prepare = () => undefined) {
  const page = await createPage(t);
  page.setDefaultTimeout(120_000);
  await page.addInitScript(() => {
    window.errors = [];
    addEventListener("bailiwick-error", ({ detail }) => {
      // On a busy machine, the row asks again before it shows a guest's list.
      if (["overloaded", "unavailable", "uncertain"].includes(detail.kind)) dispatchEvent(new Event("online"));
      else window.errors.push(detail.message);
    });
  });
  await prepare(page);
  await page.goto(shop + path);
  return page;
}

/** Replaces the page's rows, and waits until the first has loaded. */
async function setRows(page, html) {
  await page.evaluate((html) => document.querySelector("main").setHTMLUnsafe(html), html);
  await page.locator("bailiwick-row[data-state]:not([data-state=loading])").first().waitFor({ state: "attached" });
}

/** Changes the cluster's lists. `change` gets the list and the request. */
function changeLists(page, change) {
  return page.route(/v1\/recommendations$/, async (route) => {
    const request = route.request().postDataJSON();
    const response = await route.fetch();
    if (!response.ok()) return route.fulfill({ response });
    const list = await response.json();
    await route.fulfill({ response, json: { ...list, ...change(list, request) } });
  });
}

async function listSentEvents(page) {
  await page.locator("bailiwick-row").first().evaluate((row) => row.client.flush());
  const requests = (await page.requests()).filter((sent) => sent.url().endsWith("/v1/events"));
  const events = new Map(requests.flatMap((sent) => sent.postDataJSON().events).map((event) => [event.id, event]));
  return [...events.values()].filter(({ kind }) => kind !== "impression");
}

test("a product page has two headings, asks once, and keeps the rows' space", async (t) => {
  const { token } = await call("POST", "/v1/tokens", {}, { ...ANNA, "X-User": "berta" });
  const page = await openShop(t, "/");
  await page.route("**/token", (route) => route.fulfill({ json: token }));
  const row = (name) => `<bailiwick-row row="${name}" item="sea-1" token-url="/token" ${PICTURES}></bailiwick-row>`;
  const heightBefore = await page.evaluate((html) => {
    document.querySelector("main").setHTMLUnsafe(html);
    return document.querySelector("main > bailiwick-row:last-child").offsetHeight;
  }, `<div hidden>${row("related")}</div>${row("similar")}${row("together")}`);
  await waitForRows(page, 3);
  const rows = page.locator("main > bailiwick-row");
  assert.deepEqual(await rows.getByRole("heading").allTextContents(), ["Similar items", "Goes well with this"]);
  assert.ok(Math.abs((await rows.last().boundingBox()).height - heightBefore) < 50);
  assert.deepEqual([await countQuestions(rows.first()), await countQuestions(page)], [1, 1]);
  await rows.first().evaluate((row) => row.remove());
  await page.getByRole("button", { name: "Allow", exact: true }).click();
  await page.getByRole("switch").waitFor();
  assert.equal(await countQuestions(page), 0);
});

test("a product page records its view once, and the own card's cart and purchase", async (t) => {
  await chooseForAnna("granted");
  const page = await openShop(t, "/product");
  await waitForRows(page);
  await auditPage(page, "row-product", true);
  const { items, decision } = await page.locator("[row=similar]").evaluate((row) => row.list);
  await page.locator(".card a").first().click();
  await page.locator("[data-cart]").first().click();
  await page.getByRole("button", { name: "Buy the cart" }).click();
  const expected = ["view", "cart", "purchase"].map((kind) => [kind, items[0].item, decision.log_id]);
  assert.deepEqual(
    (await listSentEvents(page)).map(({ kind, item, log_id }) => [kind, item, log_id]),
    [["view", "sea-1", undefined], ...expected],
  );
  assert.ok((await exportAnna()).events.some(({ kind, item }) => kind === "view" && item === "sea-1"));

  await setRows(page, '<bailiwick-row item="sea-9" token-url="/token" user="anna" record-view="false">');
  assert.equal((await listSentEvents(page)).length, 4);
});

test("a template's data stay text, and only web addresses become links", async (t) => {
  const title = '<img src=x onerror="throw 1">" onclick="throw 1" {item} $&';
  const attributes = { price: 5, was: 1234.5, badge: "<b>Sale</b>", page: "javascript:throw 1" };
  let include;
  const page = await openShop(t, "/");
  await waitForRows(page, 1);
  await changeLists(page, ({ items: [first] }, request) => {
    include = request.include;
    return { items: [{ ...first, item: "a/b?", title, attributes }] };
  });
  const card = `<a href="{page}" title="{title}">{title}</a><a href="/p/{item}">{price} {was:money} {badge}</a>
    <i data-if="absent">new</i><output lang="{title}">{constructor}</output><embed src="{item}">`;
  await setRows(page, `<bailiwick-row currency="EUR"><template>${card}</template></bailiwick-row>`);
  const found = await page.locator("[slot^=card] *").evaluateAll((elements) =>
    elements.map((own) => [own.textContent, ...[...own.attributes].map(({ name, value }) => `${name}=${value}`)]),
  );
  const second = ["€5.00 €1,234.50 <b>Sale</b>", `href=${shop}/p/a%2Fb%3F`];
  assert.deepEqual(found, [[title, `title=${title}`], second, [""], [""]]);
  assert.ok(["page", "was", "badge", "absent"].every((name) => include.includes(name)));
});

test("a customer without a token gets a guest's list, and the page hears why", async (t) => {
  const refuse = (route) => route.fulfill({ status: 403 });
  const page = await openShop(t, "/product", (page) => page.route("**/token", refuse));
  await waitForRows(page);
  assert.equal(await page.locator("[part=controls] *").count(), 0);
  assert.match(await page.evaluate(() => window.errors[0]), /status 403/);
  await page.unroute("**/token");
  await chooseForAnna("granted");
  await page.evaluate(() => dispatchEvent(new Event("online")));
  await page.getByRole("switch").first().waitFor();
});

test("the page hears once of a guest's dropped purchase", async (t) => {
  const page = await openShop(t, "/");
  await setRows(page, '<bailiwick-row item="sea-1"></bailiwick-row><bailiwick-row row="new" fill="true"></bailiwick-row>');
  await waitForRows(page);
  await page.evaluate(() => document.querySelector("bailiwick-row").client.track({ kind: "purchase", item: "sea-1" }));
  const errors = await page.evaluate(() => window.errors);
  assert.equal(errors.length, 1);
  assert.match(errors[0], /purchase of sea-1 is dropped/);
});

test("a named row has the heading of its kind, and a long word stays whole on a phone", async (t) => {
  await call("PUT", "/v1/rows/beside", { kind: "similar", pins: [{ item: "sea-3" }] });
  const { revision } = await call("PATCH", "/v1/items/sea-3", { title: "Gepäckträgertaschen" });
  const attributes = { row: "beside", item: "sea-4", request: JSON.stringify({ revision }) };
  const page = await visit(t, "/", attributes, { viewport: { width: 375, height: 800 } });
  assert.equal(await page.locator("[part=heading]").textContent(), "Similar items");
  const title = page.locator("[part=title]", { hasText: "Gepäck" });
  assert.ok(await title.evaluate((it) => it.offsetHeight < 2 * parseFloat(getComputedStyle(it).fontSize)));
});

test("a pin names the shop, and similar factors are one", async (t) => {
  await call("PUT", "/v1/shop", { name: "Velo" });
  const { revision } = await call("PUT", "/v1/rows/picks", { kind: "for_you", pins: [{ item: "sea-3" }] });
  const page = await openShop(t, "/");
  const weights = { profile_orders: 0.4, profile_texts: 0.3, similar_texts: 0.2, rising: 0.06, popular: 0.04 };
  const main_parameters = Object.entries(weights).map(([key, weight]) => ({ key, name: key, weight }));
  await changeLists(page, () => ({ main_parameters }));
  for (const [language, reason] of [["de", /^von Velo hier platziert$/i], ["en", /^placed here by Velo$/i]]) {
    const html = `<bailiwick-row lang="${language}" row="picks" request='${JSON.stringify({ revision })}'></bailiwick-row>`;
    // A node renews its copy of the shop every five seconds, and a row asks only once.
    await waitUntil(
      () => setRows(page, html).then(() => page.locator("[part=reason]").allTextContents()),
      (shown) => shown.some((text) => reason.test(text.trim())),
    );
  }
  const shown = await page.locator("[part=parameter]").allTextContents();
  assert.deepEqual(shown, ["profile_texts · 50%", "profile_orders · 40%", "rising · 10%"]);
});

test("a row without data hides, or has no heading that it can't keep", async (t) => {
  const notices = [{ key: "too_few_users", text: "" }];
  const page = await openShop(t, "/");
  await waitForRows(page, 1);
  await changeLists(page, ({ items }, { fill }) => ({ notices, items: fill === false ? [] : items }));
  await setRows(page, '<bailiwick-row row="popular" fill="false"></bailiwick-row>');
  assert.equal(await page.locator("bailiwick-row").boundingBox(), null);
  await setRows(page, '<bailiwick-row row="popular"></bailiwick-row>');
  assert.equal(await page.getByRole("heading").textContent(), "Recommended for you");
  await setRows(page, '<bailiwick-row fill="no"></bailiwick-row>');
  assert.deepEqual(await page.evaluate(() => window.errors), ["the attribute fill must be true or false"]);
});

test("a reason of all cards stands once, and a pair goes before a kind", async (t) => {
  const why = ["completes", "bought_with"].map((key) => ({ key, text: key, values: {} }));
  const page = await openShop(t, "/", (page) =>
    changeLists(page, ({ items }) => ({ items: items.map((item) => ({ ...item, why })) })),
  );
  await waitForRows(page, 1);
  assert.deepEqual(await page.locator("[part~=reason]:visible").allTextContents(), ["bought_with"]);
});

test("arrows scroll the cards", async (t) => {
  const page = await openShop(t, "/");
  await waitForRows(page, 1);
  assert.equal(await page.getByRole("button", { name: "Previous items" }).count(), 0);
  await page.getByRole("button", { name: "More items" }).click();
  await page.getByRole("button", { name: "Previous items" }).waitFor();
});

test("an older browser shows the row, in the page's language inside a shadow root", async (t) => {
  const page = await openShop(t, "/", (page) => page.addInitScript("delete URL.canParse; delete AbortSignal.any"));
  const row = `<bailiwick-row ${PICTURES}></bailiwick-row>`;
  await setRows(page, `<div lang="de"><template shadowrootmode="open">${row}</template></div>`);
  assert.match(await page.locator("[part=price]").first().textContent(), /^\d+,\d\d\s€$/);
  assert.equal(await page.getByRole("link").count(), 12);
  assert.ok(await page.locator("bailiwick-row").evaluate(async (row) => (await row.client.api.GET("/v1/edges")).data));
});

const readTexts = (language) => JSON.parse(readFileSync(`../../crates/languages/texts/${language}.json`, "utf8"));

/** Fails if a page or its row has a part of an English text, also as a label. */
async function assertNoEnglish(page) {
  const shown = await page.locator("bailiwick-row, body:has(#my-data)").ariaSnapshot();
  const parts = Object.values(readTexts("en")).flatMap((text) => text.split(/\{\w+\}/));
  assert.deepEqual(parts.filter((part) => /\w \w/.test(part) && shown.includes(part)), []);
}

/** Opens a row in a language, for a user with this answer of the route for tokens. */
async function openRowFor(t, minted, language) {
  const page = await openShop(t, "/");
  await page.route("**/token", (route) => route.fulfill({ json: minted }));
  const attributes = `lang="${language}" token-url="/token" limit="3" image="${cluster.shop}/shop/covers/{item}"`;
  await setRows(page, `<h1>Velo</h1><bailiwick-row ${attributes}></bailiwick-row>`);
  return page;
}

for (const language of ["de", "ja", "ar"]) {
  test(`in ${language}, the shop asks for consent, and My data repeats the card's reason`, async (t) => {
    const texts = readTexts(language);
    const own = { [language]: { "row.allow": `<b>${texts["row.allow"]}` } };
    const company = { name: "<b>Velo", contact: "+49 30 1234", privacy_notice: `${shop}/privacy` };
    await call("PUT", "/v1/shop", { ...company, logo: `${cluster.shop}/assets/logo.svg`, texts: own });
    const user = { ...ANNA, "X-User": `reader-${language}` };
    const page = await openRowFor(t, await call("POST", "/v1/tokens", {}, user), `${language}_XX`);
    const question = `<b>Velo: ${texts["row.ask"]} ${texts["shop.privacy_notice"]}`;
    assert.equal(await page.locator("[part=question]").textContent(), question);
    await page.getByText(texts["row.why"]).click();
    await page.locator("[part=parameter]").first().waitFor();
    const checkPage = async (name, selector) => {
      await assertNoEnglish(page);
      assert.equal(await page.locator(selector).evaluate((part) => part.matches(":dir(rtl)")), language === "ar");
      if (language === "ar" || process.env.SCREENSHOTS) await auditPage(page, `${name}-${language}`, true);
    };
    await checkPage("row", "[part=list]");
    const files = (await page.requests()).flatMap((sent) => sent.url().match(/\w+\.json$/) ?? []);
    assert.deepEqual(files, [`${language}.json`]);

    await reloadBy(page, () => page.getByRole("button", { name: own[language]["row.allow"] }).click());
    const [title] = await readTitles(page);
    const reason = await page.locator("[part=reason]").first().textContent();
    await page.locator("[part=link]").first().click();
    await flush(page);
    await page.getByText(texts["row.why"]).click();
    await page.getByRole("link", { name: texts["row.my_data"] }).click();
    assert.equal(await page.locator("#shown li", { hasText: title }).locator("p").first().textContent(), reason);
    assert.equal(await page.title(), `${texts["data.title"]} · <b>Velo`);
    assert.ok(await page.locator("header img").evaluate((logo) => logo.decode().then(() => true)));
    await checkPage("my-data", "main");
  });
}

test("a person whose consent can't be stored is not asked, and a malformed language is English", async (t) => {
  const token = runDev(folder, "token", "--sub", "yuki", "--home", "JP").stdout.trim();
  const page = await openRowFor(t, { token }, "../<b>");
  assert.equal((await readList(page)).can_store_consent, false);
  assert.equal(await page.locator("[part=heading]").textContent(), "Recommended for you");
  assert.equal(await page.locator("[part=controls] *").count(), 0);
  assert.deepEqual(await page.evaluate(() => window.errors), []);
  await page.goto(`${cluster.edge}/me?lang=ja#${token}`);
  await page.locator("#lead", { hasText: readTexts("ja")["data.nothing"] }).waitFor();
  assert.equal(await page.getByRole("button").count(), 0);
});

test("My data offers a switch for advertising once the shop has asked for such a list", async (t) => {
  const user = { ...ANNA, "X-User": "paula" };
  await call("PUT", "/v1/me/consent", { consent: "granted" }, user);
  const isOff = async (purpose) =>
    (await call("POST", "/v1/recommendations", { purpose }, user)).decision.reason_codes.includes("USER_OFF");
  const page = await createPage(t, { locale: "en-GB" });
  await page.goto((await call("POST", "/v1/tokens", {}, user)).data_page);
  await page.locator("#choices li").first().waitFor();
  const switches = page.getByRole("button", { name: /advertising|notifications/ });
  assert.equal(await switches.count(), 0);

  assert.equal(await isOff("advertising"), false);
  await waitUntil(
    () => call("GET", "/v1/me/export", undefined, user),
    ({ decisions }) => decisions.some(({ purpose }) => purpose === "advertising"),
  );
  await page.reload();
  await page.getByRole("button", { name: "Switch off: Personalized advertising" }).click();
  await page.getByText("Personalized advertising is off.").waitFor();
  assert.equal(await switches.count(), 1);
  assert.deepEqual([await isOff("advertising"), await isOff("feed")], [true, false]);
  await page.getByRole("button", { name: "Switch on: Personalized advertising" }).click();
  await page.getByText("You have not switched personalized advertising off.").waitFor();
  assert.equal(await isOff("advertising"), false);
});

test("My data offers only refusals to a person whose home has lost its domain", async (t) => {
  const consent = { consent: "none", toggle: "off", purposes: { notification: "off" }, refusals_only: true };
  const json = { ...(await exportAnna()), consent, guests: [], blocked: [] };
  const page = await createPage(t, { locale: "en-GB" });
  await page.route("**/v1/me/export", (route) => route.fulfill({ json }));
  await page.goto((await call("POST", "/v1/tokens", {}, ANNA)).data_page);
  await page.locator("#choices li").first().waitFor();
  assert.deepEqual(await page.locator("#choices button").allTextContents(), [readTexts("en")["data.refuse"]]);
  assert.equal(await page.getByText(readTexts("en")["row.ask"]).count(), 0);
  assert.equal(await page.getByText(readTexts("en")["data.notification_is_off"]).count(), 1);
});

test("a row whose texts don't load shows its cards, and asks nothing in another language", async (t) => {
  const page = await openRowFor(t, await call("POST", "/v1/tokens", {}, { ...ANNA, "X-User": "fleur" }), "en");
  assert.equal(await countQuestions(page), 1);
  await page.route("**/fr.json", (route) => route.abort());
  await reloadBy(page, () => page.locator("bailiwick-row").evaluate((row) => (row.lang = "fr")));
  assert.equal((await readTitles(page)).length, 3);
  assert.equal(await page.locator("[part=question]").count(), 0);
});

test("My data counts 100,000 impressions without their repeats, and says what is missing of an item or a reason", async (t) => {
  const texts = readTexts("pl");
  const impression = { kind: "impression", item: "gone", at: "2026-01-01T12:00:00Z" };
  const events = Array.from({ length: 100_000 }, (_, number) => ({ ...impression, item: `gone-${number}` }));
  events.push(...events.slice(0, 500));
  events.unshift(...["sea-3", "gone"].map((reason_item) => ({ ...impression, reason: "you_liked", reason_item })));
  const json = { ...(await exportAnna()), events };
  const { title } = await call("GET", "/v1/items/sea-3");
  const page = await createPage(t, { locale: "pl-PL" });
  await page.route("**/v1/me/export", (route) => route.fulfill({ json }));
  await page.goto((await call("POST", "/v1/tokens", {}, ANNA)).data_page);
  await page.getByText(texts["data.shown"]).click();
  await page.getByText(texts["data.more_few"].replace("{count}", "99 982")).waitFor();
  const reasons = [texts["reason.you_liked"].replace("{title}", title), texts["reason.your_history"], texts["data.no_reason"]];
  assert.deepEqual((await page.locator("#shown p").allTextContents()).slice(0, 3), reasons);
  assert.equal(await page.locator("#shown bdi").first().textContent(), `gone (${texts["data.deleted_item"]})`);
});

test("My data does not tell a choice as the person's that a node only assumed", async (t) => {
  const texts = readTexts("en");
  const events = [{ kind: "impression", item: "sea-1", at: "2026-01-01T12:00:00Z", log_id: "1" }];
  const decisions = [{ log_id: "1", reason_codes: ["CONSENT_MISSING", "HOME_UNREACHABLE", "USER_OFF"] }];
  const json = { ...(await exportAnna()), events, decisions, guests: [] };
  const page = await createPage(t, { locale: "en-GB" });
  await page.route("**/v1/me/export", (route) => route.fulfill({ json }));
  await page.goto((await call("POST", "/v1/tokens", {}, ANNA)).data_page);
  assert.equal(await page.locator("#shown small").textContent(), `January 1, 2026 · ${texts["code.HOME_UNREACHABLE"]}`);
});

test("a drawn result asks whether it was useful, in the page's language, and takes one answer", async (t) => {
  const { revision } = await call("PUT", "/v1/rows/asking", { kind: "popular", ask: 1 });
  const page = await visit(t, "/", { row: "asking", lang: "de", request: JSON.stringify({ revision }) });
  const question = page.getByRole("group", { name: "Waren diese Vorschläge hilfreich?" });
  await question.waitFor();
  await auditPage(page, "row-feedback", true);

  const answered = page.waitForResponse((response) => response.request().method() === "POST" && response.url().endsWith("/v1/feedback"));
  await question.getByRole("button", { name: "Nein" }).press("Enter");
  const response = await answered;
  assert.deepEqual(response.request().postDataJSON(), { log_id: (await readList(page)).decision.log_id, useful: false });
  assert.deepEqual(await response.json(), { counted: true });
  await question.getByText("Vielen Dank.").waitFor();
  assert.deepEqual([await question.getByRole("button").count(), await readFocus(page)], [0, "feedback-outcome"]);
});

test("a crawler sends no event, and a prerendered page only once it is opened", async (t) => {
  const trackView = async (page) => {
    const sent = [];
    await page.route("**/v1/events", (route) => {
      sent.push(...(route.request().postDataJSON()?.events ?? []).filter(({ kind }) => kind === "view"));
      return route.continue();
    });
    await page.locator("bailiwick-row").evaluate(({ client, list }) => {
      client.track({ item: list.items[0].item, kind: "view", log_id: list.decision.log_id });
    });
    await flush(page);
    return sent;
  };
  const userAgent = "Mozilla/5.0 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)";
  assert.deepEqual(await trackView(await visit(t, "/", {}, { userAgent })), []);

  const page = await visit(t, "/");
  await page.evaluate(() => Object.defineProperty(document, "prerendering", { value: true, writable: true }));
  const sent = await trackView(page);
  assert.deepEqual(sent, []);
  await page.evaluate(() => {
    document.prerendering = false;
    document.dispatchEvent(new Event("prerenderingchange"));
  });
  await flush(page);
  assert.equal(sent.length, 1);
});

test("a price keeps its own currency", async (t) => {
  const prices = { yen: { price: 3200, currency: "JPY" }, euro: { price: 5 }, crown: { price: 7, currency: "kr" } };
  let revision;
  for (const [item, attributes] of Object.entries(prices)) {
    ({ revision } = await call("PUT", "/v1/items", { item, title: item, attributes }));
  }
  const request = JSON.stringify({ candidates: Object.keys(prices), candidates_weight: 100, revision });
  const page = await visit(t, "/", { currency: "EUR", lang: "en", request });
  assert.deepEqual(await page.locator("[part=price]").allTextContents(), ["¥3,200", "€5.00", "7.00 kr"]);
});
