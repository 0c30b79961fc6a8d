// Compares an upload in Chromium with `bailiwick import`, and prints the router's peak memory. It needs Linux.
//
//   BAILIWICK=… CHROMIUM=… node measure-upload.js PRODUCTS ORDERS.csv.gz [COPIES…]
//
// The orders' first two columns are the order and the customer. Each number of copies, 1 and 10 by default, gets a new
// cluster.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { gunzipSync } from "node:zlib";

import { launchBrowser } from "./browser.js";
import { createFolder, runDev, startCluster } from "./cluster.js";

const [products, orders, ...copyCounts] = process.argv.slice(2);
const findCounts = (text) => text.match(/^\d+ (items?;|events?,|stored|linked).*/gm);

/** Writes the orders as CSV. Each copy has orders and customers of its own. */
function writeOrders(copies) {
  const [header, ...lines] = gunzipSync(readFileSync(orders)).toString().trimEnd().split("\n");
  const file = join(createFolder(), "orders.csv");
  appendFileSync(file, `${header}\n`);
  for (let copy = 0; copy < copies; copy++) {
    const renameIds = (ids) => ids.replace(/(^\D*|,)(?=\d)/g, (start) => `${start}${copy || ""}`);
    appendFileSync(file, lines.map((line) => `${line.replace(/^[^,]*,[^,]*/, renameIds)}\n`).join(""));
  }
  return file;
}

/** Returns the highest peak of resident memory among the routers, in MiB. */
function readPeakMib({ pid }) {
  const readProc = (path) => readFileSync(`/proc/${path}`, "utf8");
  const children = readdirSync(`/proc/${pid}/task`).flatMap((task) => readProc(`${pid}/task/${task}/children`).match(/\d+/g) ?? []);
  const routers = children.filter((child) => readProc(`${child}/cmdline`).split("\0").includes("router"));
  return Math.max(...routers.map((router) => readProc(`${router}/status`).match(/VmHWM:\s+(\d+)/)[1] >> 10));
}

async function measureRun(label, importFiles) {
  const folder = createFolder();
  const cluster = await startCluster(folder, "--data", "none", "--processes");
  try {
    const idleMib = readPeakMib(cluster);
    const began = Date.now();
    const counts = findCounts(await importFiles(folder));
    const seconds = Math.round((Date.now() - began) / 1000);
    console.log(`${label}: ${seconds} s, router ${idleMib} MiB before and ${readPeakMib(cluster)} MiB at most`, counts);
    return counts;
  } finally {
    await cluster.stop();
  }
}

function importByCommand(cwd, file) {
  const runImport = (...words) => execFileSync(process.env.BAILIWICK, ["import", ...words], { cwd, encoding: "utf8" });
  return runImport("items", resolve(products)) + runImport("events", file, "--home", "DE", "--age", "18+", "--currency", "GBP");
}

async function uploadFile(form, file) {
  await form.locator("[type=file]").setInputFiles(file);
  await form.locator(".running").waitFor({ state: "hidden", timeout: 0 });
  await form.locator(".store").click();
  await form.locator(".running").waitFor({ state: "hidden", timeout: 0 });
  assert.ok(await form.locator(".outcome").isVisible(), await form.innerText());
  return `${await form.locator(".outcome").innerText()}\n`;
}

async function importByBrowser(folder, file) {
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage();
    await page.goto(runDev(folder, "console").stdout.trim());
    await page.goto(new URL("/console/upload", page.url()).href);
    await page.getByLabel("Users' country").fill("DE");
    await page.getByLabel("Users' age").selectOption("18+");
    await page.getByLabel("Currency").fill("GBP");
    return (await uploadFile(page.locator("#upload-products"), products)) + (await uploadFile(page.locator("#upload-orders"), file));
  } finally {
    await browser.close();
  }
}

process.env.CLUSTER_TIMEOUT_MS = "7200000";
for (const copies of copyCounts.length ? copyCounts.map(Number) : [1, 10]) {
  const file = writeOrders(copies);
  const label = `browser, ${copies} × (${(statSync(file).size / 2 ** 20).toFixed(1)} MiB)`;
  const counts = await measureRun(label, (folder) => importByBrowser(folder, file));
  if (copies === 1) assert.deepEqual(counts, await measureRun("import, 1 ×", (folder) => importByCommand(folder, file)));
}
