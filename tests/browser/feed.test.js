// A video site keeps `bailiwick serve` below the path /recs/ of its own host.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { request as browserRequest } from "playwright-core";

import { auditPage, launchBrowser, openPage } from "./browser.js";
import { createFolder, startServe } from "./cluster.js";

const TITLES = ["A Year of Bees", "Night of Owls", "The Cellar", "Harbor", "Salt Roads", "The Long Thaw"];
const PAGE = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Films</title><link rel="icon" href="data:,">
  <main><h1>Films</h1><script src="/recs/assets/row.js" defer></script><bailiwick-row token-url="/token"></bailiwick-row></main>`;

const folder = createFolder();
const run = (...words) => execFileSync(process.env.BAILIWICK, words, { cwd: folder, encoding: "utf8", stdio: "pipe" }).trim();
let proxy, site, serve, router, browser, key;

function callAs(user, method, path, body) {
  const headers = { Authorization: `Bearer ${key}`, "X-User": user, "X-User-Home": "DE", "X-User-Age-Band": "18+" };
  return fetch(`${site}/recs${path}`, { method, headers, body: JSON.stringify(body) });
}

async function playFirstFilm(user, progress) {
  const { decision } = await (await callAs(user, "POST", "/v1/recommendations", {})).json();
  const events = [{ id: "1", item: "f0", kind: "play", progress, log_id: decision.log_id }];
  assert.equal((await (await callAs(user, "POST", "/v1/events", { events })).json()).stored, "linked@eu");
}

async function answer(asked, response) {
  if (asked.url === "/") return response.setHeader("content-type", "text/html").end(PAGE);
  if (asked.url === "/token") return response.end(await (await callAs("anna", "POST", "/v1/tokens", {})).text());
  if (!asked.url.startsWith("/recs/")) return response.writeHead(404).end();
  const passed = request(router + asked.url.slice("/recs".length), { method: asked.method, headers: asked.headers });
  passed.on("response", (got) => got.pipe(response.writeHead(got.statusCode, got.headers)));
  asked.pipe(passed.on("error", () => response.destroy()));
}

before(async () => {
  proxy = createServer(answer);
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  site = `http://127.0.0.1:${proxy.address().port}`;
  serve = await startServe(folder, "--service", "vod", "--edge", `${site}/recs/`);
  router = serve.output.match(/ready at (\S+),/)[1];
  const rows = TITLES.map((title, index) => `f${index},${title},Pia Lund,SE,${index + 1}`);
  writeFileSync(join(folder, "films.csv"), ["id,title,director,origin,editorial_rank", ...rows].join("\n"));
  run("import", "items", "films.csv");
  key = run("key", "create", "site");
  browser = await launchBrowser();
});
after(() => Promise.all([browser?.close(), serve?.stop(), proxy?.close().closeAllConnections()]));

test("a row, its consent question and My data keep the proxy's path", async (t) => {
  const page = await openPage(t, browser, `${site}/`);
  await page.locator("bailiwick-row[data-state=ready]").waitFor();
  assert.equal(await page.locator("[part=title]").count(), TITLES.length);
  const allow = page.getByRole("button", { name: "Allow" });
  const question = await page.locator("[part=controls]").innerText();
  assert.ok(/play/.test(question) && !/buy/.test(question), question);
  await auditPage(page, "feed-consent", true);
  await Promise.all([page.waitForResponse(`${site}/recs/v1/me/consent`), allow.click()]);

  await playFirstFilm("anna", 0.95);
  await page.reload();
  await page.getByText("A Year of Bees").first().waitFor();
  await auditPage(page, "feed-row", true);

  await page.getByText("Why these?").click();
  const link = await page.locator(`a[href^="${site}/recs/me"]`).getAttribute("href");
  const data = await openPage(t, browser, link);
  await data.getByText("A Year of Bees").first().waitFor();
  assert.match(await data.locator("#where").innerText(), /European Union/);
});

test("the reference and the links of answers keep it too", async (t) => {
  const page = await openPage(t, browser, `${site}/recs/docs`);
  const form = page.locator('form[data-path="/v1/edges"]');
  await form.evaluate((own) => own.requestSubmit());
  await form.locator("output.success").waitFor({ state: "attached" });
  assert.equal((await fetch(`${site}/recs/docs/`)).url, `${site}/recs/docs`);
  const erased = await callAs("anna", "DELETE", "/v1/me");
  assert.match(erased.headers.get("location"), /^\/recs\/v1\/erasures\//);
});

test("the console counts a feed's plays, and keeps a column as an attribute", { timeout: 180_000 }, async (t) => {
  for (let number = 0; number < 40; number++) {
    await callAs(`viewer-${number}`, "PUT", "/v1/me/consent", { consent: "granted" });
    await playFirstFilm(`viewer-${number}`, number % 4 ? 1 : 0.5);
  }
  const login = await browserRequest.newContext();
  const url = (await login.get(run("console"))).url();
  const page = await openPage(t, browser, url, { storageState: await login.storageState() });
  // The node adds up its counts in the background.
  do await page.goto(new URL("/console/report", page.url()).href);
  while (!/finished/i.test(await page.locator("main").innerText()));
  assert.doesNotMatch(await page.locator("body").innerText(), /purchase|selling/i);
  await auditPage(page, "feed-report", true);

  await page.goto(new URL("/console/upload", page.url()).href);
  const form = page.locator("#upload-products");
  const buffer = Buffer.from("id,title,Studio\nf9,Thaw,Nord");
  await form.locator("[type=file]").setInputFiles({ name: "films.csv", mimeType: "text/csv", buffer });
  await form.locator("summary", { hasText: "Attributes" }).click();
  await form.getByRole("checkbox", { name: "Studio" }).check();
  await form.getByText("hold texts: Studio").waitFor();
  await auditPage(page, "upload-attributes", true);
  await form.getByRole("button", { name: "Store the" }).click();
  await form.getByText("1 stored").waitFor();
  assert.equal((await (await callAs("ben", "GET", "/v1/items/f9")).json()).attributes.Studio, "Nord");
});
