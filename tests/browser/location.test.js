// The demo's people click on the web component in every place, and no router has GeoIP. Each click must be stored
// where `policy decide` says.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { launchBrowser } from "./browser.js";
import { createFolder, startCluster } from "./cluster.js";

const LOCATIONS = { eu: "EU-DE", us: "US-CA", in: "IN" };
const DOMAINS = Object.keys(LOCATIONS);
/** The homes and ages of the demo's people. */
const PEOPLE = [
  { home: "EU-DE", age: "18+" },
  { home: "EU-DE", age: "15" },
  { home: "EU-DE", age: "16-17" },
  { home: "US-CA", age: "18+" },
  { home: "US-NY", age: "18+" },
  { home: "IN", age: "18+" },
];

const folder = createFolder();
const edges = {};
let cluster, browser;
before(async () => {
  cluster = await startCluster(folder, "--data", "none");
  for (const { domain, url } of (await (await fetch(`${cluster.edge}/v1/edges`)).json()).edges) edges[domain] = url;
  const key = run("key", "create", "shop", "--scope", "items:write").split("\n").at(-1);
  const items = Array.from({ length: 4 }, (_, at) => JSON.stringify({ item: `poster-${at}`, title: `Poster ${at}` }));
  await call({ token: key }, "eu", "PUT", "/v1/items", items.join("\n"));
  browser = await launchBrowser();
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

const pressSwitch = (fields) => fetch(cluster.shop, { method: "POST", body: new URLSearchParams(fields) });
const run = (...words) => execFileSync(process.env.BAILIWICK, words, { cwd: folder, encoding: "utf8", stdio: "pipe" }).trim();

async function call({ token }, domain, method, path, body) {
  const headers = { Authorization: `Bearer ${token}` };
  const response = await fetch(edges[domain] + path, { method, headers, body });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

/** Repeats a step while the cluster notices that a region has gone or come back. */
async function eventually(step) {
  for (const end = Date.now() + 30_000; ; await sleep(200)) {
    try {
      return await step();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Returns a new user for each person, each place and each answer to the consent question. */
function createVisitors() {
  const visitors = [];
  for (const { home, age } of PEOPLE) {
    const homeDomain = home.slice(0, 2).toLowerCase();
    for (const place of DOMAINS) {
      for (const consent of ["none", "granted"]) {
        const id = `${home}-${parseInt(age)}-in-${place}-${consent}`;
        const token = run("dev", "token", "--sub", id, "--home", home, "--age", age);
        visitors.push({ id, home, homeDomain, age, place, consent, token, clicks: new Map() });
      }
    }
  }
  return visitors;
}

/** Returns the domains in which each visitor's views must be linked. */
function decideStores(visitors) {
  const today = new Date().toISOString().slice(0, 10);
  const lines = visitors.map(
    ({ id, home, place, age, consent }) => `${id},${today},${home},${LOCATIONS[place]},general,${age},${consent},unset,0,na,1`,
  );
  const columns = "case_id,as_of,home,location,service,age_band,consent,toggle,gpc,sensitive_consent,home_reachable";
  writeFileSync(join(folder, "cases.csv"), [columns, ...lines].join("\n"));
  const decisions = run("policy", "decide", "--cases", "cases.csv").split("\n");
  return decisions.slice(1).map((line) => line.match(/linked@(\w+)/)?.slice(1) ?? []);
}

/** Opens a page with a row for each visitor of a place. It knows only the router that has served the script. */
async function openPlace(t, place, visitors) {
  const rows = visitors.map(({ id }) => `<bailiwick-row token-url="/token/${id}" user="${id}" limit="4"></bailiwick-row>`);
  const body = `<script src="${edges[place]}/assets/row.js" defer></script>${rows.join("")}`;
  const site = createServer(({ url }, response) => {
    const visitor = visitors.find(({ id }) => url === `/token/${id}`);
    if (!visitor) return response.setHeader("content-type", "text/html; charset=utf-8").end(body);
    response.end(JSON.stringify({ token: visitor.token, home_edge: edges[visitor.homeDomain] }));
  });
  await once(site.listen(0, "127.0.0.1"), "listening");
  const page = await browser.newPage();
  t.after(() => page.close().then(() => site.close()));
  await page.goto(`http://127.0.0.1:${site.address().port}/`);
  const waitForRows = () => page.locator("bailiwick-row[data-state=ready]").nth(visitors.length - 1).waitFor();
  await waitForRows();

  // Visitors consent on the page. It then holds their receipt, without which a consent is unknown while home is down.
  for (const { id, consent } of visitors.filter((visitor) => visitor.consent !== "none")) {
    const row = page.locator(`bailiwick-row[user="${id}"]`);
    await eventually(() => row.evaluate(({ client }, consent) => client.setConsent({ consent }), consent));
  }
  await waitForRows();
  return page;
}

/** Clicks an item's card in each row, and waits for the delivery or its failure. */
function clickCards(page, item) {
  return page.locator("bailiwick-row").evaluateAll(
    (rows, item) =>
      Promise.all(
        rows.map(async (row) => {
          const position = row.list.items.findIndex((card) => card.item === item);
          row.shadowRoot.querySelectorAll("[part=link]")[position].click();
          await row.client.flush().catch(() => undefined);
        }),
      ),
    item,
  );
}

/** Asks for a new list as each row's user, and as a user whose token route fails. Returns the packs of each decision. */
function listPacks(page) {
  return page.locator("bailiwick-row").evaluateAll(async (rows) => {
    const packs = [];
    for (const client of [...rows.map((row) => row.client), rows[0].client.guest]) {
      const { data, error } = await client.api.POST("/v1/recommendations");
      if (error) throw new Error(JSON.stringify(error));
      packs.push(data.decision.packs.map(({ pack }) => pack));
    }
    return packs;
  });
}

/** Reads in which domains each click is linked. */
async function assertStores(visitors, stores) {
  const [found, expected] = [{}, {}];
  for (const [at, visitor] of visitors.entries()) {
    const exports = await Promise.all(DOMAINS.map((domain) => call(visitor, domain, "GET", "/v1/me/export/local")));
    for (const [item, outage] of visitor.clicks) {
      const hasClick = ({ events }) => events.some((event) => event.item === item && event.kind === "view");
      found[`${visitor.id}, ${outage}`] = DOMAINS.filter((_, index) => hasClick(exports[index]));
      expected[`${visitor.id}, ${outage}`] = stores[at];
    }
  }
  assert.equal(Object.keys(found).length, visitors.length * 4);
  assert.deepEqual(found, expected);
}

test("every click is stored where the policy says, also while a region is down", async (t) => {
  const visitors = createVisitors();
  const places = [];
  for (const place of DOMAINS) {
    const present = visitors.filter((visitor) => visitor.place === place);
    places.push({ place, present, page: await openPlace(t, place, present) });
  }

  for (const [position, down] of [undefined, ...DOMAINS].entries()) {
    const item = `poster-${position}`;
    const isDown = (url) => url.origin === edges[down];
    if (down) await pressSwitch({ cut: down });
    const visit = async ({ place, present, page }) => {
      if (down) await page.route(isDown, (route) => route.abort());
      await clickCards(page, item);
      for (const { clicks } of present) clicks.set(item, `${down ?? "no region"} down`);
      const packs = await eventually(() => listPacks(page));
      const lost = packs.filter((own) => !own.includes(LOCATIONS[place]) && !own.includes("STRICT"));
      assert.deepEqual(lost, [], `with ${down} down, lists have left ${place}`);
    };
    await Promise.all(places.map(visit));

    if (down) await pressSwitch({ restore: down });
    for (const { page } of places) {
      await page.unroute(isDown);
      const flushAll = (rows) => Promise.all(rows.map(({ client }) => client.flush()));
      await eventually(() => page.locator("bailiwick-row").evaluateAll(flushAll));
    }
  }

  const stores = decideStores(visitors);
  await eventually(() => assertStores(visitors, stores));
});
