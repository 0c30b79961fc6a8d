// A seller uses the console's pages Products and Shop, against a real cluster with a small catalog.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { request } from "playwright-core";

import { auditPage, launchBrowser, openPage } from "./browser.js";
import { createFolder, runDev, startCluster } from "./cluster.js";

const MARKUP = '<img src="x"> & <b>Mug</b>';
const KINDS = { tent: "Tents", bag: "Sleeping Bags", pad: "Sleeping Pads", stove: "Stoves, Gas" };
const ITEMS = Object.entries(KINDS).flatMap(([kind, category]) =>
  ["Alpine", "Birch", "Crème"].map((model, index) => ({
    item: `${kind}-${index + 1}`,
    title: `${model} ${kind}`,
    category: [category],
    skus: [`${kind}/${index + 1} XL`],
    attributes: { price: 40 * (index + 1), currency: "EUR", color: "green" },
  })),
);
const folder = createFolder();
let cluster, browser, token, revision;

before(async () => {
  cluster = await startCluster(folder, "--data", "none");
  browser = await launchBrowser();
  token = mintToken("items:write recommend");
  await callApi("PUT", "items", ...ITEMS, { item: "mug", title: MARKUP });
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

const mintToken = (scope) => runDev(folder, "token", "--sub", "seller", "--scope", scope).stdout.trim();
const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const settle = (page) => page.locator("#products:not([aria-busy])").waitFor();
const readPreview = (page) => page.locator("#preview li b").allTextContents();
const createLink = () => runDev(folder, "console").stdout.trim();

async function callApi(method, path, ...lines) {
  const headers = { authorization: `Bearer ${token}`, "x-request-timeout-ms": "30000" };
  const body = lines.map((line) => JSON.stringify(line)).join("\n") || undefined;
  const answer = await (await fetch(`${cluster.edge}/v1/${path}`, { method, headers, body })).json();
  assert.equal(answer.error, undefined);
  revision = answer.revision ?? revision;
  return answer;
}

/** Logs in by a one-time link, and opens the page. */
async function visit(t, query, link = createLink()) {
  const client = await request.newContext();
  const url = new URL(`/console/products?${query}`, (await client.get(link)).url());
  return openPage(t, browser, url.href, { storageState: await client.storageState() });
}

async function createLinkWithScope(scope) {
  const options = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(mintToken(scope)) };
  return (await fetch(new URL("/console/dev/links", createLink()), options)).json();
}

async function visitRow(t, name, row) {
  await callApi("PUT", `rows/${name}`, row);
  const page = await visit(t, `row=${name}&item=tent-1`);
  await settle(page);
  return page;
}

async function press(page, name) {
  await page.getByRole("button", { name, exact: true }).click();
  await settle(page);
}

async function choose(page, words, title) {
  await page.getByRole("searchbox").fill(words);
  await page.locator("#matches:not(:has(li + li)) button", { hasText: title }).click();
  await settle(page);
}

async function pin(page, product, position) {
  await page.getByLabel("Product to pin").fill(product);
  await page.getByLabel("Position").fill(String(position));
  await press(page, "Pin");
}

test("a product is found by its words or a SKU, and its rows have reasons", async (t) => {
  const page = await visit(t, "");
  await see(page, "#preview li", "EUR");
  await choose(page, "pad/2 XL", "Birch pad");
  await choose(page, "tents creme", "Crème tent");
  await see(page, "#product", "120.00 EUR");
  await page.getByRole("combobox", { name: "Row" }).selectOption("Similar");
  await page.waitForURL(/row=similar/);
  await page.reload();
  await settle(page);
  assert.match((await readPreview(page))[0], /tent/);
  await see(page, "#preview .reason", "Crème tent");
  await auditPage(page, "console-products", true);
  await page.getByRole("searchbox").fill("kayak");
  await see(page, "#search-note", "No product matches “kayak”.");
});

test("a seller defines a row, pins, unpins and deletes it", async (t) => {
  const page = await visit(t, "item=tent-1");
  await settle(page);
  await press(page, "New row");
  await page.getByLabel("Name", { exact: true }).fill("cheap");
  await page.getByLabel("Price up to").fill("80");
  await page.getByLabel("Only these categories").fill("Stoves, Gas\nSleeping Pads");
  await press(page, "Save the row");
  assert.deepEqual((await readPreview(page)).sort(), ["Alpine pad", "Alpine stove", "Birch pad", "Birch stove"]);
  await page.getByLabel("Only with").uncheck();
  await pin(page, "kayak", 1);
  await see(page, "#pin output", "The catalog has no product “kayak”.");
  await pin(page, "birch stove", 2);
  assert.equal((await readPreview(page))[1], "Birch stove");
  await press(page, "Pin: Alpine pad");
  assert.deepEqual((await callApi("GET", "rows/cheap")).pins.map(({ item }) => item), ["stove-2", "pad-1"]);
  await auditPage(page, "console-products-row", true);
  await press(page, "Unpin: Birch stove");
  assert.equal(await page.locator("#pins li").count(), 1);
  await press(page, "New row");
  await page.getByLabel("Name", { exact: true }).fill("cheap");
  await press(page, "Save the row");
  await see(page, "#definition output", "There is a row “cheap” already.");
  await page.getByRole("combobox", { name: "Row" }).selectOption("cheap");
  page.once("dialog", (dialog) => dialog.accept());
  await press(page, "Delete the row");
  assert.ok(!(await callApi("GET", "rows")).rows.some(({ name }) => name === "cheap"));
});

test("a built-in row takes pins and a filter, has pictures and HTML, and can be reset", async (t) => {
  const page = await visit(t, "row=cart&item=tent-1");
  await settle(page);
  await callApi("PATCH", "items/stove-1", { attributes: { image: new URL("/assets/logo.svg", page.url()).href } });
  await page.getByLabel("Price up to").fill("40");
  await press(page, "Save the row");
  await press(page, "Pin: Alpine pad");
  await press(page, "Pin: Alpine stove");
  await page.waitForFunction(() => document.querySelector("#preview li:first-child img")?.naturalWidth);
  await callApi("PATCH", "items/stove-1", { attributes: { image: "" } });
  const { items } = await callApi("POST", "recommendations", { context: { items: ["tent-1"] }, revision });
  assert.deepEqual(items.map(({ item }) => item), ["stove-1", "pad-1", "bag-1"]);
  await pin(page, "Birch bag", 3);
  await see(page, "#preview .alert", "“Birch bag” is pinned, but can't show here.");
  const [script, tag] = (await page.locator("#snippet").inputValue()).split("\n");
  assert.equal(script, `<script src="${cluster.edge}/assets/row.js" defer></script>`);
  assert.match(tag, /^<bailiwick-row row="cart" request=".*tent-1.*" currency="EUR">/);
  page.once("dialog", (dialog) => dialog.accept());
  await press(page, "Reset the row");
  assert.deepEqual([await page.locator("#pins li").count(), (await readPreview(page)).length], [0, 8]);
});

test("an admin makes a key, sees it once, and revokes it", async (t) => {
  const page = await visit(t, "");
  await page.getByRole("group", { name: "System" }).getByRole("link", { name: "API keys" }).click();
  await page.locator("#key-list li").first().waitFor();
  await page.getByLabel("Name").fill("my-shop");
  await page.getByRole("button", { name: "Make the key" }).click();
  await page.locator("#made-key").waitFor();
  assert.match(await page.getByLabel("Your new key").inputValue(), /eu_[\w-]{43}$/);
  await auditPage(page, "server-keys", true);
  await page.reload();
  page.once("dialog", (dialog) => dialog.accept());
  await page.getByRole("button", { name: "Revoke: my-shop" }).click();
  await see(page, "#key-list .state", "revoked");
  assert.equal(await page.locator("#secret").inputValue(), "");
});

test("a hidden product stays out after a change of its stock and its end, until it is shown again", async (t) => {
  const page = await visit(t, "row=similar&item=bag-1");
  await press(page, "Hide: Birch bag");
  assert.ok(!(await readPreview(page)).includes("Birch bag"));
  await callApi("PATCH", "items/bag-2", { available: true, expires_at: "2999-01-01T00:00:00Z" });
  assert.deepEqual((await callApi("POST", "recommendations", { candidates: ["bag-2"], revision })).items, []);
  await choose(page, "birch bag", "hidden");
  await press(page, "Show again: Birch bag");
  await choose(page, "alpine bag", "Alpine bag");
  assert.ok((await readPreview(page)).includes("Birch bag"));
});

test("an edit and an experiment keep the fields that the page does not show", async (t) => {
  const page = await visitRow(t, "home", {
    kind: "for_you",
    hide: [],
    filter: { attributes: { color: { not: ["red"] }, price: { min: 5 } } },
    pins: [{ item: "pad-3", position: 3, when: { from_hour: 6, until_hour: 11 } }],
    boosts: [{ item: "stove-1", weight: 2 }],
  });
  const expected = await callApi("GET", "rows/home");
  await page.getByLabel("Share of users").fill("10");
  await press(page, "Start the A/B test");
  await see(page, "#arms", "10 % of the users get “Popular” instead.");
  const { experiment } = await callApi("GET", "rows/home");
  assert.deepEqual([experiment.kind, experiment.share], ["popular", 0.1]);
  await page.getByLabel("Price up to").fill("200");
  page.once("dialog", (dialog) => dialog.dismiss());
  await press(page, "Save the row");
  assert.deepEqual(await callApi("GET", "rows/home"), { ...expected, experiment });
  page.once("dialog", (dialog) => dialog.accept());
  await press(page, "Save the row");
  expected.filter.attributes.price.max = 200;
  assert.deepEqual(await callApi("GET", "rows/home"), { ...expected, experiment });
  await press(page, "End the A/B test");
  assert.deepEqual(await callApi("GET", "rows/home"), expected);
});

test("a test with a goal moves its traffic, shows that in the report, and restarts", async (t) => {
  const page = await visitRow(t, "bandit", { kind: "for_you", ask: 0.5 });
  await page.getByLabel("Move users to the winner").selectOption("Clicks");
  await press(page, "Start the A/B test");
  await see(page, "#arms", "They move to the row with more clicks.");
  await callApi("POST", "recommendations", { row: "bandit", revision: (await callApi("GET", "rows/bandit")).revision });

  // Visitors click each result of the row, and each third one of the control.
  const post = async (path, body) => (await fetch(`${cluster.edge}/v1/${path}`, { method: "POST", body: JSON.stringify(body) })).json();
  const events = [];
  for (let visitor = 0; visitor < 500; visitor++) {
    const { arm, ask, items, decision: { log_id } } = await post("recommendations", { row: "bandit", limit: 1 });
    if (arm === "main" || visitor % 3 === 0) events.push({ id: `${visitor}`, item: items[0].item, kind: "view", log_id });
    if (ask && visitor < 200) await post("feedback", { log_id, useful: visitor % 4 > 0 });
  }
  const report = await visit(t, "");
  const waitForReport = async (text) => {
    for (const end = Date.now() + 30_000; Date.now() < end; await report.waitForTimeout(500)) {
      await report.goto(new URL("/console/report?row=bandit", page.url()).href);
      if (await report.getByText(text).count()) return;
    }
    assert.fail(`the report lacks: ${text}`);
  };
  await waitForReport("The control gets 50 % of the users now.");
  await post("events", { events });
  await waitForReport("The control's share went from 50 % to 0 %.");
  await see(report, "#report", "Your row has won");
  await see(report, "#report", "Found useful");
  await auditPage(report, "report-goal", true);

  page.once("dialog", (dialog) => dialog.accept());
  await press(page, "Restart");
  assert.equal((await callApi("GET", "rows/bandit")).experiment.run, 1);
  await auditPage(page, "products-goal", true);
  await waitForReport("The control gets 50 % of the users now.");
});

test("a pin holds for one product, and a row without fill ends where the data end", async (t) => {
  const page = await visitRow(t, "with-tent", { kind: "together" });
  await page.getByLabel("Fill the row").uncheck();
  await press(page, "Save the row");
  await see(page, "#preview", "This row is empty.");
  await pin(page, "pad-3", 1);
  assert.deepEqual(await readPreview(page), ["Crème pad"]);
  await see(page, "#pins", "only with Alpine tent");
  const { fill, pins } = await callApi("GET", "rows/with-tent");
  assert.deepEqual([fill, pins[0].with], [false, ["tent-1"]]);
  await choose(page, "birch tent", "Birch tent");
  assert.deepEqual(await readPreview(page), []);
});

test("markup in a title stays text", async (t) => {
  const page = await visitRow(t, "mugs", { kind: "new", pins: [{ item: "mug" }] });
  assert.equal((await readPreview(page))[0], MARKUP);
  await choose(page, "mug", MARKUP);
  for (const part of ["#product", "#pins"]) await see(page, part, MARKUP);
  assert.equal(await page.locator("main img").count(), 0);
});

test("a missing scope is named, and the console passes on no other route", async (t) => {
  const reader = await visit(t, "", await createLinkWithScope("policy:read"));
  await see(reader, "#refusal", "lacks the scope `catalog:write` or `items:write`");
  const editor = await visit(t, "row=new", await createLinkWithScope("policy:read items:write"));
  await see(editor, "#preview", "lacks the scope `recommend`");
  const origin = new URL(editor.url()).origin;
  assert.equal((await editor.request.get(`${origin}/console/v1/policies`)).status(), 404);
  assert.equal((await editor.request.put(`${origin}/console/v1/rows/forged`, { data: { kind: "new" } })).status(), 403);
});

test("the form Shop saves the company and a text, and keeps a colleague's change", async (t) => {
  const page = await visit(t, "");
  await page.getByRole("link", { name: "Shop", exact: true }).click();
  await page.getByRole("link", { name: "Deutsch" }).click();
  await page.waitForURL(/language=de/);
  const fr = { "reason.popular": "Meilleure vente" };
  await callApi("PUT", "shop", { name: "Velo", contact: "privacy@velo.example", texts: { fr } });
  const saveShop = async (answer) => {
    await page.getByRole("button", { name: "Save" }).click();
    await see(page, "#shop-form output", answer);
  };
  await page.getByLabel("Name of the company").fill(MARKUP);
  await page.getByLabel("Logo", { exact: true }).fill("javascript:alert(1)");
  await saveShop("logo must be an https or http URL");
  await page.getByLabel("Logo", { exact: true }).fill("");
  await page.locator("summary", { hasText: "Reasons" }).click();
  const de = { "reason.popular": `</textarea>${MARKUP}` };
  await page.getByLabel(/reason\.popular\b/).fill(de["reason.popular"]);
  await saveShop("Saved.");
  assert.deepEqual(await callApi("GET", "shop"), { name: MARKUP, contact: "privacy@velo.example", texts: { de, fr } });
  await page.reload();
  const changes = page.getByLabel("Changes of the shop").locator("tbody tr");
  assert.match(await changes.first().innerText(), /\d\d:\d\d UTC\s+\S.*name, texts\.de/s);
  await page.locator("summary", { hasText: "1 replaced" }).click();
  assert.equal(await page.getByLabel(/reason\.popular\b/).inputValue(), de["reason.popular"]);
  assert.equal(await page.locator("main img").count(), 0);
  await auditPage(page, "shop-form", true);
});

test("the form Shop keeps an attribute from visitors, and shows a misspelled one as public", async (t) => {
  const page = await visit(t, "");
  await page.goto(new URL("/console/shop", page.url()).href);
  await page.getByLabel("Name of the company").fill("Velo");
  const field = page.getByLabel("Attributes that visitors must not see");
  await field.fill("colour");
  await see(page, "#public-attributes", "color, currency");
  for (const [names, attributes] of [[" color\n", {}], ["", { color: "green" }]]) {
    await field.fill(names);
    await page.getByRole("button", { name: "Save" }).click();
    await see(page, "#shop-form output", "Saved.");
    await callApi("PATCH", "items/stove-3", { available: true });
    const body = JSON.stringify({ candidates: ["stove-3"], include: ["color"], revision });
    const { items } = await (await fetch(`${cluster.edge}/v1/recommendations`, { method: "POST", body })).json();
    assert.deepEqual(items[0].attributes, attributes);
  }

  // An import adds a name while the form is open. Only a form that has shown that name can publish it.
  const save = async (names) => {
    await field.fill(names);
    await page.getByRole("button", { name: "Save" }).click();
    await see(page, "#shop-form output", "Saved.");
    return (await callApi("GET", "attributes")).private_attributes;
  };
  await callApi("PATCH", "attributes", { private_if_new: ["margin"] });
  assert.deepEqual(await save("depot"), ["depot", "margin"]);
  await page.reload();
  assert.equal(await save(""), undefined);
});

test("an officer sees the title and the reason of a contested card", async (t) => {
  const bearer = runDev(folder, "token", "--sub", "carla", "--home", "DE", "--age", "18+").stdout.trim();
  const callAsShopper = async (method, path, message) => {
    const headers = { authorization: `Bearer ${bearer}`, "x-request-timeout-ms": "30000" };
    assert.equal((await fetch(`${cluster.edge}/v1/${path}`, { method, headers, body: JSON.stringify(message) })).status, 200);
  };
  await callAsShopper("PUT", "me/consent", { consent: "granted" });
  const impression = { id: "2", kind: "impression", item: "pad-1", reason: "you_viewed", reason_item: "mug" };
  await callAsShopper("POST", "events", { events: [{ id: "1", kind: "view", item: "mug" }, impression] });
  for (const item of ["pad-1", "pad-2"]) await callAsShopper("POST", "me/complaints", { text: "Why?", item });
  const page = await visit(t, "");
  await see(page, "#open-requests", "2 open");
  await page.getByRole("link", { name: "Requests" }).click();
  await see(page, "#cases", `Alpine pad (pad-1). The reason on its card: “Because you viewed ${MARKUP}”`);
  await see(page, "#cases", "Birch pad (pad-2). No reason was recorded.");
  await auditPage(page, "complaint", true);
});

test("orders without consent test the rows, which have seen only the earlier ones", async (t) => {
  const writeOrder = (_, number) => {
    const day = new Date(Date.now() - (number < 150 ? 5 : 2) * 86_400_000).toISOString().slice(0, 10);
    // Ten of the fifty later orders are the first of their products.
    const pair = number < 190 ? number % 20 : 20;
    return [`a${pair}`, `b${pair}`].map((item) => `${number},customer-${number},${day},${item},DE`);
  };
  await callApi("PUT", "items", ...Array.from({ length: 21 }, (_, pair) => [{ item: `a${pair}` }, { item: `b${pair}` }]).flat());
  writeFileSync(join(folder, "orders.csv"), ["order,customer,date,sku,country", ...Array.from({ length: 200 }, writeOrder).flat()].join("\n"));
  execFileSync(process.env.BAILIWICK, ["import", "events", "orders.csv"], { cwd: folder, stdio: "pipe" });
  const page = await visit(t, "");
  await see(page, "#quality li", /Bought together better.*50 orders.This row80 %/);
  await see(page, "#quality li", /For youNot tested/);
  await auditPage(page, "console-quality", true);
});

test("the page Upload names the console of another domain's orders", async (t) => {
  const page = await visit(t, "");
  await page.goto(new URL("/console/upload", page.url()).href);
  const buffer = Buffer.from("order_id,customer_id,product_id,country\n1,anna,tent-1,DE\n2,joe,tent-1,US\n");
  await page.getByLabel("File of orders").setInputFiles({ name: "orders.csv", mimeType: "text/csv", buffer });
  await see(page, ".foreign", "domain us: 1.");
  const other = new URL(await page.locator(".foreign a").getAttribute("href"));
  assert.notEqual(other.origin, new URL(page.url()).origin);
  assert.equal((await fetch(other)).status, 401, "that console asks for its own login");
});
