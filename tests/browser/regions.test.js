// Cuts the demo's regions off and brings them back, and checks that the shop's explanations say what happened.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, afterEach, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { auditPage, launchBrowser, openPage } from "./browser.js";
import { createFolder, runDev, startCluster } from "./cluster.js";
import { press, readPage } from "./shop.js";

const REGIONS = { eu: "Europe", us: "United States", in: "India" };
const PLACES = { eu: "Germany", us: "California", in: "India" };
const PERSONAL_REASON = /because (you|of your)|along with|in common with/;

const folder = createFolder();
let cluster, browser;
before(async () => {
  cluster = await startCluster(folder);
  browser = await launchBrowser();
});
afterEach(() => Promise.all(Object.keys(REGIONS).map((domain) => post({ restore: domain }))));
after(() => Promise.all([browser?.close(), cluster?.stop()]));

const visit = (t, path = "/", options = {}) => openPage(t, browser, cluster.shop + path, options);
const post = (fields, headers) => fetch(cluster.shop, { method: "POST", headers, body: new URLSearchParams(fields) });
const flipSwitch = (page, domain) => press(page, `Cut off ${REGIONS[domain]}`);
const readNotice = (page) => page.locator("#notice").textContent();

/** Checks a page with axe-core, and on a laptop and a phone. */
async function auditScreens(page, name) {
  await auditPage(page, name, true);
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 1000 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png` });
  }
}

/** Fails if the heading, the reasons, the steps, the regions and the node's decision contradict each other. */
function assertConsistent(told, person, place) {
  const { heading, summary, path, reasons, likedLabel, steps, cut, home, rankedIn, decision } = told;
  const label = JSON.stringify({ ...told, reasons: [...new Set(reasons)] }, null, 1);
  const assertSame = (claim, fact) => assert.equal(claim, fact, label);
  const has = (code) => decision.reason_codes.includes(code);
  const isPersonal = reasons.some((reason) => PERSONAL_REASON.test(reason));
  const source = decision.profile_source;

  assertSame(heading, `For ${person.name}, in ${PLACES[place]}`);
  assertSame(reasons.filter(Boolean).length, 12);
  assertSame(/Ranked by (what you|your own)/.test(summary), isPersonal);
  assertSame(isPersonal && source === "none", false);
  assertSame(/Only your visit counts here/.test(summary), source === "visitor_slice");
  assertSame(/of your visit only/.test(steps.signals), source === "visitor_slice");
  assertSame(/does not answer/.test(summary), has("HOME_UNREACHABLE"));
  assertSame(has("HOME_UNREACHABLE") && !cut.includes(home), false);
  assertSame(/without .* (profile|history)/.test(path), source !== "home");
  assertSame(likedLabel === "Liked" && source !== "home", false);

  // The page tells a choice only if the person has made it.
  assertSame(/you switched it off/.test(steps.basis) && !person.isSwitchedOff, false);
  assertSame(/you consented/.test(steps.basis) && person.consent !== "granted", false);
  assertSame(/you refused/.test(steps.basis) && person.consent !== "refused", false);
  assertSame(/without your consent/.test(steps.basis) && person.consent !== "none", false);
  assertSame(/^Yes/.test(steps.basis) && (person.isSwitchedOff || person.consent === "refused"), false);
  assertSame(!/^Yes/.test(steps.basis) && source !== "none", false);

  assertSame(/strictest/.test(steps.law), has("JUR_UNKNOWN"));
  assertSame(cut.includes(rankedIn), false);
  assertSame(steps.ranking.endsWith(REGIONS[rankedIn]), true);
  assertSame(steps.ranking.startsWith("At home"), rankedIn === home);
  assertSame(source === "home" && rankedIn !== home, false);
  assertSame(cut.some((domain) => /^Stored/.test(steps.storage) && steps.storage.includes(REGIONS[domain])), false);
}

/** Returns the demo's people, with their choices and the consent receipts that their pages carry. */
async function listPeople(page) {
  const people = [];
  for (const name of await page.locator(".people b").allTextContents()) {
    await press(page, new RegExp(`^${name}`));
    const readChosen = (field) => page.locator(`button[name=${field}][aria-pressed=true]`).getAttribute("value");
    people.push({
      name,
      id: await readChosen("person"),
      home: (await readPage(page)).home,
      consent: await readChosen("consent"),
      isSwitchedOff: (await page.locator("[name=toggle]").getAttribute("aria-pressed")) === "false",
      receipt: await page.locator("[name=receipt]").inputValue(),
    });
  }
  return people;
}

/** Takes each person to each place. Returns the summaries that were seen. */
async function walk(page, people, { hasReceipt = false } = {}) {
  const summaries = [];
  for (const person of people) {
    for (const place of Object.keys(PLACES)) {
      const form = hasReceipt ? { receipt: person.receipt } : {};
      const response = await page.request.post(`${cluster.shop}/?person=${person.id}&place=${place}`, { form });
      await page.locator("main").evaluate((main, html) => {
        main.replaceWith(new DOMParser().parseFromString(html, "text/html").querySelector("main"));
      }, await response.text());
      const told = await readPage(page);
      assertConsistent(told, person, place);
      summaries.push(told.summary);
    }
  }
  return summaries;
}

test("the regions show the path of a request and the home of the data", async (t) => {
  const page = await visit(t);
  await press(page, "California");
  const stops = await page.locator("#regions .stops").allInnerTexts();
  const expected = ["2 Ranked Lena’s data", "1 Edge", ""];
  assert.deepEqual(stops.map((text) => text.replace(/\s+/g, " ").trim()), expected);
  assert.match((await readPage(page)).path, /edge in the United States.*node in Europe.*only the result came back/);
});

test("every person is told what happened in every place, with home up and down", async (t) => {
  const page = await visit(t);
  const people = await listPeople(page);
  assert.equal(people.length, 7);
  const summaries = await walk(page, people);
  for (const domain of Object.keys(REGIONS)) {
    await post({ cut: domain });
    summaries.push(...(await walk(page, people)));
    const residents = people.filter(({ home }) => home === domain);
    summaries.push(...(await walk(page, residents, { hasReceipt: true })));
    await post({ restore: domain });
  }
  for (const kind of [/what you liked/, /without your profile/, /Only your visit/, /does not answer/]) {
    assert.ok(summaries.some((summary) => kind.test(summary)), `no page said ${kind}`);
  }
});

test("with Europe cut off, a German and a Californian get results that say why, and Europe comes back", async (t) => {
  const page = await visit(t);
  const people = await listPeople(page);
  await press(page, /^Lena/);
  const healthy = await readPage(page);
  await flipSwitch(page, "eu");
  const german = await readPage(page);
  assert.deepEqual([german.cut, german.rankedIn], [["eu"], "us"]);
  assert.equal(german.summary, "Your home region does not answer, so your profile was not used.");
  assert.match(german.path, /Europe reached no node.*asked the edge in the United States/);
  await auditScreens(page, "cut-german");
  await press(page, `Like ${await page.locator(".card h3").first().textContent()}`);
  assert.equal(await readNotice(page), "Nothing was stored, because this belongs in Europe, which is cut off.");
  await press(page, "Run the residency audit");
  assert.match(await page.locator("#audit-result").textContent(), /not proven.*bring Europe back/);

  await press(page, /^Maya/);
  assert.equal((await readPage(page)).summary, "Ranked by what you liked and did.");
  await auditScreens(page, "cut-californian");

  // Within a minute, the lease on Europe's law ends at every node.
  await press(page, "Germany");
  const ofIndia = `${cluster.shop}/?person=${people.find(({ home }) => home === "in").id}&place=eu`;
  for (const end = Date.now() + 120_000; !(await (await fetch(ofIndia)).text()).includes("JUR_UNKNOWN"); await sleep(1000)) {
    assert.ok(Date.now() < end, "Europe's law is still in force");
  }
  await walk(page, people);

  await page.goto(`${cluster.shop}/?place=us`);
  await flipSwitch(page, "eu");
  assert.match(await readNotice(page), /^You brought Europe back/);
  const back = await readPage(page);
  assert.deepEqual([back.cut, back.rankedIn, back.summary], [[], "eu", healthy.summary]);
});

test("a Californian who consents in Germany is ranked by her visit alone", async (t) => {
  const page = await visit(t);
  for (const name of [/^Maya/, "Germany", "Consent"]) await press(page, name);
  assert.match((await readPage(page)).summary, /history stays in your home region.*Only your visit.*none of these/);
  await press(page, `Like ${await page.locator(".card h3").first().textContent()}`);
  assert.match(await readNotice(page), /is stored in Europe/);
  const told = await readPage(page);
  assertConsistent(told, { name: "Maya", consent: "granted", isSwitchedOff: false }, "eu");
  assert.match(told.summary, /Ranked by what you did here/);
  assert.equal(await page.locator(".liked [role=img]").count(), 1);
  await auditScreens(page, "visitor");
  await press(page, "No answer");
});

test("the residency audit searches all nodes", async (t) => {
  const page = await visit(t);
  await press(page, "Run the residency audit");
  assert.match(await page.locator("#audit-result").textContent(), /residency holds.* 9 nodes .* no leak/);
  await auditScreens(page, "audit");
});

test("the web component tells of a silent home, and shows no switch that the user did not set", async (t) => {
  const token = runDev(folder, "token", "--sub", "carla", "--home", "US-CA").stdout.trim();
  await post({ cut: "us" });

  // The row reports to its home edge, which the demo's own pages may not call.
  const body = '<script src="/assets/row.js" defer></script><bailiwick-row token-url="/token" user="carla"></bailiwick-row>';
  const page = await browser.newPage();
  t.after(() => page.close());
  await page.route("**/account", (route) => route.fulfill({ contentType: "text/html; charset=utf-8", body }));
  await page.route("**/token", (route) => route.fulfill({ json: { token } }));
  await page.goto(`${cluster.shop}/account`);
  await page.locator("bailiwick-row[data-state=ready]").waitFor();
  assert.equal(await page.locator("[part=note]").textContent(), "Your home region does not answer, so your profile was not used.");
  assert.equal(await page.locator("[part=controls] > *").count(), 0);
});

test("with all regions cut off, the shop says so, and one region alone serves again", async (t) => {
  const page = await visit(t);
  for (const domain of Object.keys(REGIONS)) await flipSwitch(page, domain);
  await page.reload();
  const told = await readPage(page);
  assert.deepEqual([told.cut, told.reasons], [Object.keys(REGIONS), []]);
  assert.match(told.summary, /All regions are cut off.*Switch a region back on/);
  await auditScreens(page, "all-cut");
  await flipSwitch(page, "eu");
  assert.equal((await readPage(page)).summary, "Ranked by what you liked and did.");
});

test("a switch that is pressed twice acts once", async (t) => {
  const [page, stalePage] = [await visit(t), await visit(t)];
  await page.getByRole("button", { name: "Cut off India" }).dblclick();
  await Promise.all([page.locator("#shop:not([aria-busy])").waitFor(), flipSwitch(stalePage, "in")]);
  for (const own of [page, stalePage]) assert.deepEqual((await readPage(own)).cut, ["in"]);
  await Promise.all([flipSwitch(page, "in"), flipSwitch(stalePage, "in")]);
  for (const own of [page, stalePage]) assert.deepEqual((await readPage(own)).cut, []);
  assert.equal((await post({ cut: "mars" })).status, 404);
});

test("another site's page can't use a switch or the audit", async (t) => {
  const form = `<form method="post" action="${cluster.shop}/"><button name="cut" value="eu">Cut</button></form>`;
  const site = createServer((_, response) => response.setHeader("content-type", "text/html").end(form));
  await once(site.listen(0, "127.0.0.1"), "listening");
  const page = await browser.newPage();
  t.after(() => page.close().then(() => site.close()));
  await page.goto(`http://localhost:${site.address().port}/`);
  await page.evaluate((shop) => fetch(shop, { method: "POST", mode: "no-cors", body: "cut=us" }), cluster.shop);
  await page.getByRole("button").click();
  await page.getByText("The shop answers only its own page.").waitFor();
  assert.equal((await post({ audit: "residency" }, { origin: "http://other.example" })).status, 403);

  // A link may open the shop, but it can't press anything.
  await page.goto(`${cluster.shop}/?cut=eu&audit=residency`);
  assert.deepEqual((await readPage(page)).cut, []);
  assert.equal(await page.locator("#audit-result").count(), 0);
});

test("a restart during a cut brings all regions back, and the switches also stop processes", async (t) => {
  const page = await visit(t);
  await flipSwitch(page, "eu");
  await cluster.stop();
  await flipSwitch(page, "eu");
  assert.match(await readNotice(page), /Start bailiwick dev again/);

  cluster = await startCluster(folder, "--processes");
  const next = await visit(t);
  const told = await readPage(next);
  assert.deepEqual([told.cut, told.summary], [[], "Ranked by what you liked and did."]);
  assert.equal((await post({ restore: "eu" })).status, 200);
  await flipSwitch(next, "eu");
  assert.match((await readPage(next)).summary, /does not answer/);
  await flipSwitch(next, "eu");
  assert.equal((await readPage(next)).summary, told.summary);
});
