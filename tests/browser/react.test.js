// Builds tests/react as a shop would: outside the checkout, with the packed client.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { launchBrowser } from "./browser.js";
import { createFolder, startCluster } from "./cluster.js";

const CLIENT = "../../clients/typescript";

async function runNpm(cwd, ...words) {
  const { stdout } = await promisify(execFile)("npm", words, { cwd }).catch((error) => {
    throw new Error(error.message + error.stdout);
  });
  return stdout.trim().split("\n").at(-1);
}

/** Returns the folder of the built app. */
async function buildApp() {
  const app = createFolder();
  cpSync("../react", app, { recursive: true });
  await runNpm(CLIENT, "ls").catch(() => runNpm(CLIENT, "ci"));
  const client = await runNpm(CLIENT, "pack", "--silent", "--pack-destination", app);
  await runNpm(app, "install", "--prefer-offline", `./${client}`);
  await runNpm(app, "run", "build");
  return app;
}

/** Renders the page in this process, which has no DOM, and serves it until the test ends. */
async function serveApp(t, app, edge) {
  const { render } = await import(join(app, "server/server.js"));
  const html = readFileSync(join(app, "dist/index.html"), "utf8").replace("<!--app-->", render(edge));
  const server = createServer(({ url }, response) => {
    const script = join(app, "dist", url);
    if (!url.endsWith(".js") || !existsSync(script)) response.writeHead(200, { "Content-Type": "text/html" }).end(html);
    else response.writeHead(200, { "Content-Type": "text/javascript" }).end(readFileSync(script));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { html, url: `http://127.0.0.1:${server.address().port}/` };
}

test("a Vite and React app builds, renders on the server, and shows the row with its own cards", async (t) => {
  const app = await buildApp();
  const cluster = await startCluster(createFolder());
  t.after(cluster.stop);
  const { html, url } = await serveApp(t, app, cluster.edge);
  assert.match(html, /<bailiwick-row [^>]*item="sea-1"/);

  const browser = await launchBrowser();
  t.after(() => browser.close());
  const [page, faults] = [await browser.newPage(), []];
  page.on("pageerror", (error) => faults.push(error.message));
  page.setDefaultTimeout(120_000);
  await page.goto(url);
  await page.locator(".own[href^='#sea']").first().waitFor();
  await page.getByRole("button", { name: "Next product" }).click();
  const card = page.locator(".own[href^='#desert']").first();
  const [report] = await Promise.all([page.waitForRequest((sent) => sent.postData()?.includes('"view"')), card.click()]);

  const { items, decision } = await page.locator("bailiwick-row").evaluate((row) => row.list);
  assert.equal(report.postDataJSON().events.find(({ kind }) => kind === "view").log_id, decision.log_id);
  assert.deepEqual(
    await page.getByRole("link").allTextContents(),
    items.map(({ title }) => title),
  );
  assert.deepEqual(faults, []);
});
