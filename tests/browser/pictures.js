// Makes the README's picture: the poster shop for one person in two places. `pictures` runs this file.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

import { launchBrowser } from "./browser.js";
import { createFolder, startCluster } from "./cluster.js";
import { press } from "./shop.js";

const PICTURE = fileURLToPath(new URL("../../docs/pictures/two-places.png", import.meta.url));
const HALF = { width: 500, height: 900 };
const SCALE = 1.5;

/** The statements of the README's caption. The script fails if the shop says something else. */
const PLACES = [
  { name: "California", law: /Yes, without asking/, reason: /because you|along with/ },
  { name: "Germany", law: /Not without your consent/, reason: /popular/ },
];

/** Leaves the regions, three items and three steps of the law, so that the text is legible in a README. It changes no word. */
const EXCERPT_STYLE = `
  .masthead, .intro, #fold, .controls, .switches, .aisles, .liked, .actions, .badge, .narrow-only, .card .label, .card:nth-child(n + 4),
  .law h2, .law details, .steps cite, .steps p + p, .steps > li:nth-child(n + 4) { display: none; }
  body { padding: 0; }
  #shop { padding: 1.25rem; }
  #regions { margin: 0; }
  #regions li { min-height: 5rem; gap: 0.2rem; font-size: 0.875rem; }
  .stops { font-size: 0.8125rem; }
  .window { gap: 0.4rem; }
  .cards { grid-template-columns: repeat(3, 1fr); gap: 0.8rem; }
  .cover { box-shadow: none; }
  .reason { min-height: 2.8em; font-size: 0.875rem; }
  .law { padding: 1rem 1rem 0.3rem; }
  .steps > li { padding-bottom: 0.6rem; font-size: 0.875rem; }
  .steps > li:nth-child(3) { border-color: transparent; }
`;

/** Returns a picture of Maya's list in one place. It changes none of her choices, so a new demo shows the same. */
async function capturePlace(browser, shop, place) {
  const page = await browser.newPage({ viewport: HALF, deviceScaleFactor: SCALE, bypassCSP: true });
  await page.goto(shop);
  await page.locator("#fold summary").click();
  for (const name of [/^Maya/, place.name]) await press(page, name);
  await page.reload();
  assert.match(await page.locator(".steps").textContent(), place.law);
  assert.match(await page.locator(".reason").first().textContent(), place.reason);
  await page.addStyleTag({ content: EXCERPT_STYLE });
  return page.locator("#shop").screenshot();
}

async function saveSideBySide(browser, halves) {
  const page = await browser.newPage({ viewport: { ...HALF, width: 2 * HALF.width }, deviceScaleFactor: SCALE });
  const toImage = (png) => `<img width="${HALF.width}" src="data:image/png;base64,${png.toString("base64")}">`;
  const style = "display: flex; align-items: start; background: #f8f6f1";
  await page.setContent(`<body style="margin: 0"><main style="${style}">${halves.map(toImage).join("")}</main>`);
  await page.locator("main").screenshot({ path: PICTURE });
}

const cluster = await startCluster(createFolder(), "--data", "posters");
let browser;
try {
  browser = await launchBrowser();
  const halves = [];
  for (const place of PLACES) halves.push(await capturePlace(browser, cluster.shop, place));
  await saveSideBySide(browser, halves);
  console.log(`wrote ${PICTURE}`);
} finally {
  await Promise.all([browser?.close(), cluster.stop()]);
}
