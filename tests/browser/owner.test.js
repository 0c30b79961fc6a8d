// A new owner goes from two exports to a row on her own page, after `bailiwick serve`. Then her files go wrong.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";

import { auditPage, launchBrowser } from "./browser.js";
import { createFolder, startServe } from "./cluster.js";

const TITLES = ["Trekkingrad Elbe", "Bügelschloss", "Helm Größe M", "Gepäckträgertasche", "Klingel", "Luftpumpe"];
const PRODUCTS = [
  "Artikelnummer;Name;Regal;Preis;Währung",
  ...TITLES.map((title, index) => `R${index};${title};${index ? "Zubehör" : "Räder"};${index ? `${index}9,90` : "1.099,00"};EUR`),
].join("\r\n");
const DAY = new Date(Date.now() - 2 * 86_400_000).toISOString().slice(0, 10);
const folder = createFolder();
const faults = [];
let serve, browser, context, uploadUrl;

before(async () => {
  serve = await startServe(folder);
  browser = await launchBrowser();
  context = await browser.newContext({ permissions: ["clipboard-read", "clipboard-write"] });
  context.on("weberror", (fault) => faults.push(fault.error().message));
  context.on("console", (line) => /Content.Security.Policy/i.test(line.text()) && faults.push(line.text()));
});
after(async () => {
  const [, log] = await Promise.all([browser?.close(), serve?.stop()]);
  assert.deepEqual(faults, []);
  assert.doesNotMatch(log, /kunde-|panicked/);
});

/** Returns orders of a bicycle and one accessory each. */
function writeOrders(first, count, country = "DE") {
  const numbers = Array.from({ length: count }, (_, index) => first + index);
  const writeLines = (number) => [0, 1 + (number % 2)].map((item) => `${number};kunde-${number};${DAY};R${item};1;${country}`);
  return ["Bestellnummer;Kundennummer;Datum;Artikelnummer;Menge;Land", ...numbers.flatMap(writeLines)].join("\n");
}

async function openForm(kind) {
  const page = await context.newPage();
  await page.goto(uploadUrl);
  return page.locator(`#upload-${kind}`);
}

/** Waits for the end of a step, and returns its outcome or its problem. */
async function readAnswer(form) {
  await form.locator(".running").waitFor({ state: "hidden" });
  return form.locator(".outcome, .problem, output:not(:empty)").innerText();
}

async function chooseFile(form, name, content) {
  await form.locator("[type=file]").setInputFiles({ name, mimeType: "text/csv", buffer: Buffer.from(content) });
  return readAnswer(form);
}

async function storeFile(form) {
  await form.getByRole("button", { name: "Store the" }).click();
  return readAnswer(form);
}

/** Opens a page of another origin that has only the pasted HTML. */
async function openOwnPage(t, snippet) {
  assert.match(snippet, /src="http:\/\/(127\.0\.0\.1|localhost):\d+\//);
  const html = `<!doctype html><html lang="de"><meta charset="utf-8"><title>Radladen</title><main><h1>Radladen</h1>${snippet}</main>`;
  const server = createServer((_, response) => response.setHeader("content-type", "text/html").end(html));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const page = await context.newPage();
  await page.goto(`http://127.0.0.1:${server.address().port}/`);
  return page;
}

test("an owner gets from two files to a pinned row on her page in fifteen clicks", { timeout: 300_000 }, async (t) => {
  const page = await context.newPage();
  // The link is the first click. A file or an entry of a list takes two, and a text field one.
  let clicks = 1;
  await page.exposeFunction("countClicks", (count) => (clicks += count));
  await page.addInitScript(() => {
    addEventListener("click", () => window.countClicks(1), true);
    addEventListener("change", ({ target }) => window.countClicks(target.type === "text" ? 1 : 2), true);
  });
  await page.goto(execFileSync(process.env.BAILIWICK, ["console"], { cwd: folder, encoding: "utf8" }).trim());
  uploadUrl = page.url();
  assert.match(await page.locator("#destination").innerText(), /in the domain eu,/);

  const products = page.locator("#upload-products");
  assert.match(await chooseFile(products, "artikel.csv", PRODUCTS), /6 items.*Nothing is stored yet/s);
  await products.getByText("More roles").click();
  await products.locator("[data-role=category]").selectOption("Regal: Räder");
  await readAnswer(products);
  assert.match(await products.locator("tbody").innerText(), /R0\s+Trekkingrad Elbe\s+Räder\s+1099/);
  assert.deepEqual((await page.evaluate(async () => (await fetch("/console/v1/items")).json())).items ?? [], []);
  await auditPage(page, "upload-check", true);
  assert.match(await storeFile(products), /6 stored/);

  const orders = page.locator("#upload-orders");
  assert.match(await chooseFile(orders, "bestellungen.csv", writeOrders(1, 60)), /120 events, 3 items, 60 people/);
  assert.match(await storeFile(orders), /120 counted, 0 stored before/);
  await page.getByRole("link", { name: "See your rows" }).click();
  await page.locator("#products:not([aria-busy])").waitFor();
  await page.getByLabel("Product to pin").fill("R5");
  await page.keyboard.press("Enter");
  await page.locator("#preview li:first-child b", { hasText: "Luftpumpe" }).waitFor();
  await page.getByRole("button", { name: "Copy the HTML" }).click();
  await page.getByText("Copied.").waitFor();

  const own = await openOwnPage(t, await page.evaluate(() => navigator.clipboard.readText()));
  // The node learns from the orders in the background.
  while (!(await own.locator("[part=title]").allInnerTexts()).includes("Bügelschloss")) {
    await own.reload();
    await own.locator("[part=title]").first().waitFor();
  }
  assert.equal(await own.locator("[part=title]").first().innerText(), "Luftpumpe");
  await auditPage(own, "own-page", true);
  t.diagnostic(`${clicks} clicks`);
  assert.ok(clicks <= 15, `${clicks} clicks`);
});

test("a closed tab and the same file again store nothing twice", async () => {
  const file = writeOrders(100, 40);
  const first = await openForm("orders");
  await chooseFile(first, "bestellungen.csv", file);
  const running = first.page().waitForResponse((answer) => /"total_rows":80/.test(answer.headers()["x-upload-step"]));
  await Promise.all([running, first.locator(".store").click()]);
  await first.page().close();

  const form = await openForm("orders");
  await chooseFile(form, "bestellungen.csv", file);
  const [, counted, known] = (await storeFile(form)).match(/(\d+) counted, (\d+) stored before/);
  assert.equal(Number(counted) + Number(known), 80);
  await chooseFile(form, "kopie.csv", file);
  assert.match(await storeFile(form), /0 linked to their person, 0 counted, 80 stored before/);

  await chooseFile(form, "usa.csv", writeOrders(200, 2, "US"));
  assert.match(await form.locator(".foreign").innerText(), /domain us: 4\. They are dropped/);
  assert.match(await storeFile(form), /No row can be stored: 4 rows/);
});

test("a wrong file gets a clear answer, and a title stays text", async () => {
  const form = await openForm("products");
  const page = form.page();
  assert.match(await chooseFile(form, "foto.csv", await page.screenshot()), /is a PDF or a picture/);
  assert.match(await chooseFile(form, "bestellungen.csv", writeOrders(1, 2)), /seems to hold events.*step 2/);
  const gigabytes = Buffer.concat(Array(2048).fill(gzipSync(Buffer.alloc(1 << 20, "a"))));
  assert.match(await chooseFile(form, "artikel.csv.gz", gigabytes), /unpacks to more than/);
  const zip = readFileSync(new URL("../../crates/import/tests/files/orders.xlsx", import.meta.url));
  zip.writeUInt32LE(4e9, zip.indexOf("PK\x01\x02") + 24); // the unpacked size of its first part
  assert.match(await chooseFile(form, "artikel.zip", zip), /too large to read/);
  const large = join(createFolder(), "gross.csv");
  writeFileSync(large, PRODUCTS);
  truncateSync(large, 101 << 20);
  await form.locator("[type=file]").setInputFiles(large);
  assert.match(await readAnswer(form), /larger than 100 MiB.*Nothing was stored/);
  assert.ok(await form.locator(".store").isHidden());

  await chooseFile(form, "<i>.csv", "id,title,<img src=x>\nX1,&lt;img src=x&gt; Korb,<b>\nX1,=CMD(),\n,<img src=x>,\n");
  assert.equal(await form.locator(".report img").count(), 0);
  const [download] = await Promise.all([page.waitForEvent("download"), form.getByText("Download the rejected").click()]);
  assert.match(readFileSync(await download.path(), "utf8"), /^"3",".*","X1","'=CMD\(\)",""\n"4",".*","","<img src=x>"/m);
  await auditPage(page, "upload-rejected", true);
});
